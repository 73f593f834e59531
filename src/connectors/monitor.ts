import type { ConnectorStatus } from '../contract/schemas/connectors.ts';
import { isSink, type ParsedConnector } from '../contract/connectors/definition.ts';
import { SecretFilter } from './secret-filter.ts';

const RATE_WINDOW_MS = 60_000;

type TimedError = NonNullable<ConnectorStatus['lastError']>;
export type ConnectorLog = (level: 'info' | 'warn', message: string) => void;

/** Keeps a runner's counters and errors across its attempts. It logs the errors, and builds the status. */
export class ConnectorMonitor {
  readonly secrets: SecretFilter;
  readonly log: ConnectorLog;
  /** The source buckets that cannot be read, with the time of the first failure. */
  readonly waiting = new Map<string, TimedError>();
  /**
   * When each bucket was first found behind its cursor. Unlike `waiting`, an entry lasts until the feed is up
   * to date, because the other shards of the bucket still respond.
   */
  readonly missingWritesSince = new Map<string, number>();
  readonly counts = { delivered: 0, copies: 0, deadLetters: 0, successes: 0, failures: 0 };
  state: 'starting' | 'copying' | 'streaming' | 'paused' | 'stopped' = 'starting';
  /** The error of the last attempt, until a later attempt makes progress. */
  failure: TimedError | undefined;
  /** The time since which the target has lagged behind the feeds, or `undefined` if it is up to date. */
  behindSince: number | undefined = Date.now();
  readonly #connector: ParsedConnector;
  readonly #runner: string;
  #samples = [{ ...this.counts, at: Date.now() }];

  constructor(connector: ParsedConnector, runner: string, log: ConnectorLog | undefined) {
    this.secrets = new SecretFilter(connector.to);
    this.log = (level, message) => {
      try {
        log?.(level, `connector '${connector.name}' ${message}`);
      } catch {
        // Background tasks log too, so the error would end the process. The status still shows the failures.
      }
    };
    this.#connector = connector;
    this.#runner = runner;
  }

  /** Logs an error unless it repeats `previous`. */
  report(what: string, error: Error, previous?: TimedError): TimedError {
    const described = this.secrets.describe(error);
    const { code, message, hint } = described;
    if (message !== previous?.message) {
      const advice = hint ? ` (${hint})` : '';
      this.log('warn', `${what}: ${code}: ${message}${advice}`);
    }
    return { ...described, at: Date.now() };
  }

  recordFailure(error: Error): void {
    this.failure = this.report('will retry', error, this.failure);
    this.counts.failures++;
    this.behindSince ??= Date.now();
  }

  recordRecovery(): void {
    if (this.failure) this.log('info', 'has recovered');
    this.failure = undefined;
  }

  recordWait(bucket: string, error: Error): void {
    const previous = this.waiting.get(bucket);
    const current = this.report(`waits for bucket '${bucket}'`, error, previous);
    const firstFailedAt = previous?.at ?? current.at;
    this.waiting.set(bucket, { ...current, at: firstFailedAt });
  }

  /** Returns for how many milliseconds the bucket has been behind its cursor. */
  recordMissingWrites(bucket: string, error: Error): number {
    this.recordWait(bucket, error);
    const now = performance.now();
    const since = this.missingWritesSince.get(bucket) ?? now;
    this.missingWritesSince.set(bucket, since);
    return now - since;
  }

  #describeState(): Pick<ConnectorStatus, 'state' | 'lastError'> {
    const { state, failure } = this;
    if (state === 'paused' || state === 'stopped') return { state, lastError: null };
    if (failure) return { state: 'retrying', lastError: failure };
    const [wait] = this.waiting.values();
    if (wait) return { state: 'waiting', lastError: wait };
    return { state, lastError: null };
  }

  #measureLagMs(now: number): number {
    const [wait] = this.waiting.values();
    const waitingSince = wait?.at ?? now;
    const behindSince = this.behindSince ?? now;
    return now - Math.min(now, waitingSince, behindSince);
  }

  buildStatus(): ConnectorStatus {
    const { name, from, to } = this.#connector;
    const now = Date.now();
    const latest = { ...this.counts, at: now };
    // A sample is in the future if the clock has gone back.
    const pastSamples = this.#samples.filter(({ at }) => at <= now);
    const recent = pastSamples.filter(({ at }) => now - at < RATE_WINDOW_MS);
    this.#samples = [...recent, latest];
    const oldest = recent[0] ?? latest;
    const successes = latest.successes - oldest.successes;
    const failures = latest.failures - oldest.failures;
    const attempts = successes + failures;
    const seconds = Math.max(1, (now - oldest.at) / 1000);
    const recordsPerSecond = (latest.delivered - oldest.delivered) / seconds;
    const { state, lastError } = this.#describeState();
    return {
      name,
      state,
      runner: this.#runner,
      from: from.bucket,
      to: isSink(to) ? 'module' : to.type,
      lagMs: this.#measureLagMs(now),
      delivered: latest.delivered,
      copies: latest.copies,
      recordsPerSecond: Math.round(100 * recordsPerSecond) / 100,
      successRate: attempts > 0 ? successes / attempts : null,
      deadLetters: latest.deadLetters,
      lastError,
      updatedAt: now,
    };
  }
}
