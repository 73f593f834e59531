import { type Stamp, stampMillis } from '../../model/timestamp.ts';
import type { LatencyStats, Percentiles } from '../../contract/schemas/status.ts';
import { type ErrorCode, toRumeurError } from '../../model/base/errors.ts';
import { ERROR_STATUSES } from '../../model/base/error-table.ts';
import { MINUTE_MS } from '../../model/base/time-units.ts';

const MIN_SERVER_ERROR_STATUS = 500;

/** Whether an error counts as a failure in the success rate. The errors of a caller do not. */
function isPeerFault(code: ErrorCode): boolean {
  // A healthy follower redirects the caller with this code.
  if (code === 'NOT_LEADER') return false;
  return ERROR_STATUSES[code].httpStatus >= MIN_SERVER_ERROR_STATUS;
}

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

  /**
   * Records the latency and the outcome of a write that has just been submitted. Under load, only a sample of
   * the writes is timed.
   */
  track<T>(write: Promise<T>): Promise<T> {
    const count = this.#writes.nextWeight();
    if (count === 0) return write;
    const startedAt = performance.now();
    const record = (): void => this.#writes.add(performance.now() - startedAt, count);
    write.then(record, (error: unknown) => {
      const { code } = toRumeurError(error);
      if (isPeerFault(code)) this.#writes.fail(count);
      else record();
    });
    return write;
  }

  /**
   * Records the replication delay of writes that were made together, in whole milliseconds. Writes made
   * before this peer started are ignored, because their age includes the time that this peer was down.
   * @returns the delay, if the writes were sampled
   */
  recordArrivals(writes: number, stamp: Stamp, now: number): number | undefined {
    const count = writes * this.#arrivals.nextWeight();
    if (count === 0) return undefined;
    const writtenAt = stampMillis(stamp);
    if (writtenAt < this.#since) return undefined;
    const ms = Math.max(1, now - writtenAt);
    this.#arrivals.add(ms, count);
    return ms;
  }

  read(): LatencyStats {
    const writes = this.#writes.read();
    const replication = this.#arrivals.read();
    const stats = replication ? { replication: replication.times } : {};
    if (!writes) return stats;
    const successRate = 1 - writes.failed / writes.times.count;
    return { writes: { ...writes.times, successRate }, ...stats };
  }
}

/** The length of the sliding window in minutes, including the current minute. */
const MINUTES = 5;
/**
 * The first 1,024 events of each minute are all timed. After that, one event in 16 is timed, with a weight of
 * 16.
 */
const UNSAMPLED_EVENTS = 1024;
const SAMPLE_RATE = 16;
/**
 * The histogram bins are logarithmic, and each is about 12% wide. There are 20 bins per power of ten,
 * covering durations from one microsecond to three years.
 */
const BINS_PER_DECADE = 20;
const DECADES = 14;
const MIN_MS = 0.001;

interface Minute {
  readonly number: number;
  /** The number of events in each bin. */
  readonly times: Float64Array;
  failed: number;
}

/** A sliding window with one small histogram per minute. Frequent events are sampled. */
export class WindowedHistogram {
  readonly #clock: () => number;
  #minutes: Minute[] = [];
  #seen = 0;

  /** @param clock milliseconds since any fixed time */
  constructor(clock: () => number) {
    this.#clock = clock;
  }

  /** Returns the weight of the next event, or 0 if the event is not sampled. */
  nextWeight(): number {
    const seen = this.#seen++;
    if (seen < UNSAMPLED_EVENTS) return 1;
    return seen % SAMPLE_RATE === 0 ? SAMPLE_RATE : 0;
  }

  add(ms: number, count: number): void {
    const { times } = this.#currentMinute();
    const powersOfTen = Math.log10(Math.max(ms, MIN_MS) / MIN_MS);
    const step = Math.ceil(BINS_PER_DECADE * powersOfTen);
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
    const minute = { number, times: new Float64Array(BINS_PER_DECADE * DECADES), failed: 0 };
    this.#minutes = [...this.#minutes, minute].slice(-MINUTES);
    this.#seen = 0;
    return minute;
  }

  #minuteNumber(): number {
    return Math.floor(this.#clock() / MINUTE_MS);
  }

  /** Returns the percentiles and the number of failures, or `undefined` if the window is empty. */
  read(): { readonly times: Percentiles; readonly failed: number } | undefined {
    const now = this.#minuteNumber();
    // Also skip minutes in the future, which exist if the clock was set back.
    const recent = this.#minutes.filter(({ number }) => number <= now && number > now - MINUTES);
    const failed = recent.reduce((sum, minute) => sum + minute.failed, 0);
    const bins = Array.from({ length: BINS_PER_DECADE * DECADES }, (_, step) =>
      recent.reduce((sum, { times }) => sum + (times[step] ?? 0), 0),
    );
    const succeeded = bins.reduce((sum, count) => sum + count, 0);
    if (succeeded + failed === 0) return undefined;
    const quantile = (share: number): number | null => {
      if (succeeded === 0) return null;
      const step = findBin(bins, share * succeeded);
      const upperBoundMs = MIN_MS * 10 ** (step / BINS_PER_DECADE);
      return Number(upperBoundMs.toPrecision(2));
    };
    const times = {
      count: succeeded + failed,
      p50Ms: quantile(0.5),
      p95Ms: quantile(0.95),
      p99Ms: quantile(0.99),
    };
    return { times, failed };
  }
}

/** Returns the index of the first bin at which the cumulative count reaches `rank`. */
function findBin(bins: readonly number[], rank: number): number {
  let cumulative = 0;
  for (const [index, count] of bins.entries()) {
    cumulative += count;
    if (cumulative >= rank) return index;
  }
  return bins.length - 1;
}
