import { AssertionError } from 'node:assert';
import { REPLICA_SCENARIOS } from './replicas.ts';
import { SCENARIOS } from './scenarios.ts';

export const ALL_SCENARIOS = {
  ...SCENARIOS,
  ...REPLICA_SCENARIOS,
};

/** Runs the scenarios whose names contain `filter`, and describes those that fail. */
export function findFailures(filter = ''): string[] {
  const failures: string[] = [];
  for (const [name, run] of Object.entries(ALL_SCENARIOS)) {
    try {
      if (name.includes(filter)) run();
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      failures.push(`${name}: ${error.stack}`);
    }
  }
  return failures;
}
