import { expect, test } from '@jest/globals';
import { patchSources } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { runScenario, SCENARIO_NAMES } from './scenarios.ts';

test.each(SCENARIO_NAMES)('%s', (name) => {
  expect(runScenario(name, 1)).toBeUndefined();
});

test('every mutant applies to the source', () => {
  for (const { patches } of MUTANTS) expect(patchSources(patches).size).toBe(1);
});
