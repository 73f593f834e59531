/** Records the history of one seed, its violations, and the pairs of feature and action that it covers. */
import { RumeurError } from '../../../src/index.ts';

/** The errors that promise that the call changed nothing. */
const WITHOUT_EFFECT = new Set([
  'BUCKET_UNAVAILABLE',
  'BUCKET_UNKNOWN',
  'CATCHING_UP',
  'KEY_LOCKED',
  'NOT_LEADER',
  'READ_ONLY',
  'SESSION_BEHIND',
  'TRANSACTION_ABORTED',
]);

const MAX_LINE_LENGTH = 4000;

export type CallOutcome<T> =
  { readonly status: 'acknowledged'; readonly value: T } | { readonly status: 'rejected' | 'unknown' };

export interface CallDescription {
  readonly text: string;
  readonly features: readonly string[];
  /** Whether even a healthy cluster may answer the call with this error. */
  readonly mayFailWith: (code: string) => boolean;
  /** Names the promise that this error breaks even in a cluster that is not healthy. */
  readonly findBrokenPromise?: (code: string) => string | undefined;
}

export function describeError(error: unknown): string {
  if (!(error instanceof RumeurError)) return String(error);
  return `${error.code}: ${error.message}`;
}

export class HistoryRecorder {
  readonly history: string[] = [];
  readonly violations: string[] = [];
  /** Each item is `<feature> <action or fault>`. */
  readonly coveredPairs = new Set<string>();
  /** The actions, faults and takeovers of the passed steps, without those that were impossible. */
  readonly performed = new Set<string>();
  readonly #stepFeatures = new Set<string>();
  calls = 0;
  /** The number of steps that have begun. */
  steps = 0;
  /** True from a checkpoint until the next fault, or the next action that takes a peer out of service. */
  isHealthy = false;
  /** True once a data directory was moved. A leader bucket with one or two voters then recovers its quorum. */
  hasMovedDirectory = false;

  log(text: string): void {
    this.history.push(`${new Date().toISOString()} ${text.slice(0, MAX_LINE_LENGTH)}`);
  }

  fail(violation: string): void {
    this.log(`VIOLATION ${violation}`);
    this.violations.push(violation);
  }

  /** Notes that these features have worked during the current step. */
  use(features: readonly string[]): void {
    for (const feature of features) this.#stepFeatures.add(feature);
  }

  /** Pairs the features that have worked during the step with the action and the fault that took place. */
  endStep(events: readonly string[]): void {
    for (const event of events) this.performed.add(event);
    for (const feature of this.#stepFeatures) {
      for (const event of events) this.coveredPairs.add(`${feature} ${event}`);
    }
    this.#stepFeatures.clear();
  }

  /** Makes a call, which must succeed if the cluster is healthy. No call spans a checkpoint. */
  async call<T>(call: CallDescription, send: () => Promise<T>): Promise<CallOutcome<T>> {
    const startedAt = Date.now();
    this.calls++;
    try {
      const value = await send();
      this.log(`${call.text} (${Date.now() - startedAt} ms) = ${JSON.stringify(value)}`);
      this.use(call.features);
      return { status: 'acknowledged', value };
    } catch (error) {
      const code = error instanceof RumeurError ? error.code : 'INTERNAL';
      const failure = `${call.text} (${Date.now() - startedAt} ms) failed with ${describeError(error)}`;
      const violation = this.#classifyFailure(call, code);
      if (violation) this.fail(`${violation}: ${failure}`);
      else this.log(failure);
      return { status: WITHOUT_EFFECT.has(code) ? 'rejected' : 'unknown' };
    }
  }

  #classifyFailure(call: CallDescription, code: string): string | undefined {
    if (code === 'INTERNAL') return 'internal error';
    if (call.mayFailWith(code)) return undefined;
    if (this.isHealthy) return 'failure in a healthy cluster';
    return call.findBrokenPromise?.(code);
  }
}
