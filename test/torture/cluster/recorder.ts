/** Records the history of one seed, its violations, and the pairs of feature and action that it covers. */
import { RumeurError } from '../../../src/index.ts';
import { wasSlowWithin } from './machine-lag.ts';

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

/** The errors that follow from a missed deadline: of a call, a lock, or the heartbeat of a leader. */
const LATE_ERRORS =
  /\b(TIMEOUT|OUTCOME_UNKNOWN|QUORUM_NOT_REACHED|LOCK_LOST|NOT_LEADER|BUCKET_UNAVAILABLE|CATCHING_UP|SESSION_BEHIND|KEY_LOCKED|TRANSACTION_ABORTED)\b/;
/** A call reports a missed deadline at most this long after its cause. */
const MAX_DEADLINE_MS = 12_000;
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
  /** The failures that a slow machine explains. */
  readonly excused: string[] = [];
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
  /** True once a peer was compacted. After its restart, it no longer knows the earlier deletes. */
  hasCompacted = false;

  log(text: string): void {
    this.history.push(`${new Date().toISOString()} ${text.slice(0, MAX_LINE_LENGTH)}`);
  }

  fail(violation: string): void {
    this.log(`VIOLATION ${violation}`);
    this.violations.push(violation);
  }

  /**
   * Records a missed deadline, and returns whether it is a violation. If the machine was slow, that counts as a fault:
   * the cluster is not healthy until the next checkpoint, which checks the results as usual.
   */
  failUnlessSlow(violation: string): boolean {
    if (!wasSlowWithin(MAX_DEADLINE_MS)) {
      this.fail(violation);
      return true;
    }
    this.log(`SLOW MACHINE ${violation}`);
    this.excused.push(violation);
    this.isHealthy = false;
    return false;
  }

  /** Records a failure whose text includes an error code, and returns whether it is a violation. */
  failWithError(violation: string): boolean {
    if (LATE_ERRORS.test(violation)) return this.failUnlessSlow(violation);
    this.fail(violation);
    return true;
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
      if (violation) this.failWithError(`${violation}: ${failure}`);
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
