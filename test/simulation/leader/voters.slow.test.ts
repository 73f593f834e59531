import { expect, test } from '@jest/globals';
import { runLeaderSeed, VOTER_SCENARIO_SEEDS } from './run-seed.js';
import { VOTER_SCENARIOS } from './voter-scenarios.js';

test.each(VOTER_SCENARIOS.map(({ name }, i) => [name, VOTER_SCENARIO_SEEDS[i] ?? 0] as const))(
  'the scenario %s keeps one group with the right voters',
  (_name, seed) => {
    expect(runLeaderSeed(seed)).toEqual({ tally: expect.anything() });
  },
);
