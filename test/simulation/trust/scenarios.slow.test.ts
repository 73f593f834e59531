import { expect, test } from '@jest/globals';
import { patchSources } from '../source-patches.js';
import { CLIENT_SCENARIOS } from './client-scenarios.js';
import { MUTANTS } from './mutants.js';
import { REPLICA_SCENARIOS } from './replicas.js';
import { SCENARIOS } from './scenarios.js';

test.each(Object.entries({ ...SCENARIOS, ...CLIENT_SCENARIOS, ...REPLICA_SCENARIOS }))('%s', (_name, run) => {
  expect(run).not.toThrow();
});

test('each mutant matches the source', () => {
  for (const { patch } of MUTANTS) expect(patchSources(process.cwd(), [patch]).size).toBe(1);
});
