import { AssertionError } from 'node:assert';
import { CLIENT_SCENARIOS } from './client-scenarios.js';
import { PROBATION_SCENARIOS } from './probation-scenarios.js';
import { REPLICA_SCENARIOS } from './replicas.js';
import { SCENARIOS } from './scenarios.js';
import { VISITOR_SCENARIOS } from './visitor-scenarios.js';

export const ALL_SCENARIOS = {
  ...SCENARIOS,
  ...CLIENT_SCENARIOS,
  ...PROBATION_SCENARIOS,
  ...REPLICA_SCENARIOS,
  ...VISITOR_SCENARIOS,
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
