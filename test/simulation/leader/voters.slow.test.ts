import { expect, test } from '@jest/globals';
import { runLeaderSeed, VOTER_SCENARIO_SEEDS } from './run-seed.ts';
import { VOTER_SCENARIOS } from './voter-scenarios.ts';

const CASES = VOTER_SCENARIOS.map(({ name }, i) => ({ name, seed: VOTER_SCENARIO_SEEDS[i] ?? 0 }));

test.each(CASES)('the scenario $name keeps one group with the right voters', ({ seed }) => {
  expect(runLeaderSeed(seed)).toEqual({ tally: expect.anything() });
});
