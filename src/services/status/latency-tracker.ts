import { type Stamp, stampMillis } from '../../model/timestamp.js';
import type { LatencyStats, Percentiles } from '../../contract/schemas/status.js';
import { type ErrorCode, toRumeurError } from '../../model/base/errors.js';

/** Errors that lower the success rate. Client errors and `NOT_LEADER` do not. */
export const PEER_FAULTS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'PEER_UNREACHABLE',
  'CLOSED',
  'PEER_REFUSED',
  'CLUSTER_MISMATCH',
  'PROTOCOL_MISMATCH',
  'CLOCK_DRIFT',
  'READ_ONLY',
  'DISK_FULL',
  'DISK_FAILED',
  'MEMORY_FULL',
  'OVERLOADED',
  'WATCH_OVERFLOW',
  'OUTCOME_UNKNOWN',
  'CONFIG_CHANGE_IN_PROGRESS',
  'CATCHING_UP',
  'TIMEOUT',
  'CONFIG_INVALID',
  'IN_USE',
  'INTERNAL',
]);

/** Records the latency of local writes and of replication. */
export class LatencyTracker {
  readonly #writes: WindowedHistogram;
  readonly #arrivals: WindowedHistogram;
  readonly #since: number;

  /** @param clock milliseconds since 1970 */
  constructor(clock: () => number) {
    this.#writes = new WindowedHistogram(clock);
    this.#arrivals = new WindowedHistogram(clock);
    this.#since = clock();
  }

  /** Records the latency and the outcome of a write that has just been submitted. Most writes are only counted. */
  track<T>(write: Promise<T>): Promise<T> {
    const count = this.#writes.nextWeight();
    if (count === 0) return write;
    const startedAt = performance.now();
    const record = (): void => this.#writes.add(performance.now() - startedAt, count);
    write.then(record, (error: unknown) =>
      PEER_FAULTS.has(toRumeurError(error).code) ? this.#writes.fail(count) : record(),
    );
    return write;
  }

  /** What was written before this peer was there was not on its way for so long. Stamps tell whole milliseconds. @returns how long it took, if it was timed */
  recordArrival(stamp: Stamp, now: number): number | undefined {
    const count = this.#arrivals.nextWeight();
    if (count === 0) return undefined;
    const madeAt = stampMillis(stamp);
    if (madeAt < this.#since) return undefined;
    const ms = Math.max(1, now - madeAt);
    this.#arrivals.add(ms, count);
    return ms;
  }

  read(): LatencyStats {
    const [writes, replication] = [this.#writes.read(), this.#arrivals.read()];
    return {
      ...(writes ? { writes: { ...writes.times, successRate: 1 - writes.failed / writes.times.count } } : {}),
      ...(replication ? { replication: replication.times } : {}),
    };
  }
}

/** How far is looked back, the present minute included. */
const MINUTES = 5;
const MINUTE_MS = 60_000;
/** Of what happens in a minute so many are timed, and then one in so many, which stands for the others. */
const [UNSAMPLED_EVENTS, SAMPLE_RATE] = [1024, 16];
/** Times within an eighth of each other count as one: 20 steps to each power of ten, from a microsecond to three years. */
const [STEPS, POWERS, MIN_MS] = [20, 14, 0.001];

interface Minute {
  readonly number: number;
  /** How many, by steps of how long they took. */
  readonly times: Float64Array;
  failed: number;
}

/** A small histogram for each of the last minutes. Most of what happens often is only counted. */
export class WindowedHistogram {
  readonly #clock: () => number;
  #minutes: Minute[] = [];
  #seen = 0;

  /** @param clock milliseconds since 1970, or some other moment */
  constructor(clock: () => number) {
    this.#clock = clock;
  }

  /** For how many the next one stands: 0 where it need not be timed. */
  nextWeight(): number {
    const seen = this.#seen++;
    if (seen < UNSAMPLED_EVENTS) return 1;
    return seen % SAMPLE_RATE === 0 ? SAMPLE_RATE : 0;
  }

  add(ms: number, count: number): void {
    const { times } = this.#currentMinute();
    const step = Math.ceil(STEPS * Math.log10(Math.max(ms, MIN_MS) / MIN_MS));
    const index = Math.min(step, times.length - 1);
    times[index] = (times[index] ?? 0) + count;
  }

  fail(count: number): void {
    this.#currentMinute().failed += count;
  }

  #currentMinute(): Minute {
    const number = this.#minuteNumber();
    const last = this.#minutes.at(-1);
    if (last?.number === number) return last;
    const minute = { number, times: new Float64Array(STEPS * POWERS), failed: 0 };
    this.#minutes = [...this.#minutes.slice(1 - MINUTES), minute];
    this.#seen = 0;
    return minute;
  }

  #minuteNumber(): number {
    return Math.floor(this.#clock() / MINUTE_MS);
  }

  /** @returns also how many have failed; `undefined` when there was nothing */
  read(): { readonly times: Percentiles; readonly failed: number } | undefined {
    const now = this.#minuteNumber();
    // A clock that was set back leaves minutes that are yet to come.
    const recent = this.#minutes.filter(({ number }) => number <= now && number > now - MINUTES);
    const failed = recent.reduce((sum, minute) => sum + minute.failed, 0);
    const done = Array.from({ length: STEPS * POWERS }, (_, step) =>
      recent.reduce((sum, { times }) => sum + (times[step] ?? 0), 0),
    );
    const succeeded = done.reduce((sum, count) => sum + count, 0);
    if (succeeded + failed === 0) return undefined;
    const percentile = (share: number): number | null => {
      let left = share * succeeded;
      const step = done.findIndex((count) => (left -= count) <= 0);
      return succeeded === 0 ? null : Number((MIN_MS * 10 ** (step / STEPS)).toPrecision(2));
    };
    const times = {
      count: succeeded + failed,
      p50Ms: percentile(0.5),
      p95Ms: percentile(0.95),
      p99Ms: percentile(0.99),
    };
    return { times, failed };
  }
}
