import { expect, test } from '@jest/globals';
import { patchSources } from '../source-patches.ts';
import { ALL_SCENARIOS } from './find-failures.ts';
import { MUTANTS } from './mutants.ts';

test.each(Object.entries(ALL_SCENARIOS))('%s', (_name, run) => {
  expect(run).not.toThrow();
});

test('each mutant matches the source', () => {
  for (const { patch } of MUTANTS) expect(patchSources([patch]).size).toBe(1);
});
