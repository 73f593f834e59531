import { getErrorMessage, getViolationKind } from '../violation.ts';
import { COUNTER_SCENARIOS } from './counter-scenarios.ts';
import { ROLLBACK_SCENARIOS } from './rollback-scenarios.ts';
import { runFaults } from './run-faults.ts';
import { SCENARIOS } from './scenarios.ts';

interface Failure {
  readonly run: string;
  readonly kind: string;
  readonly message: string;
}

/** Runs the scenarios and then a range of seeds, and yields each failure. */
export function* findViolations(from: number, seeds: number): Generator<Failure> {
  const runs = Object.entries<() => unknown>({ ...SCENARIOS, ...COUNTER_SCENARIOS, ...ROLLBACK_SCENARIOS });
  for (let seed = from; seed < from + seeds; seed++) runs.push([`seed ${seed}`, () => runFaults(seed)]);
  for (const [run, perform] of runs) {
    try {
      perform();
    } catch (thrown) {
      yield { run, kind: getViolationKind(thrown), message: getErrorMessage(thrown) };
    }
  }
}
