import { describe, expect, test } from '@jest/globals';
import { runLogMutant, LOG_MUTANTS } from './mutants/mutants.ts';

/** Each mutant must be detected within this many seeds. */
const SEEDS = 5000;

describe('the log simulation detects each mutant', () => {
  test.each(LOG_MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
    '%s',
    (_, mutant) => {
      const { kind, message } = runLogMutant(mutant, SEEDS);
      expect(`${kind}: ${message}`).toMatch(mutant.expected);
    },
    240_000,
  );
});
