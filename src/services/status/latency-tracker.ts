import { type Stamp, stampMillis } from '../../model/timestamp.js';
import { RecentTimes } from './windowed-histogram.js';
import type { LatencyStats } from '../../contract/types/latency.js';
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

/** Takes note of writes that are made here, and of those that come. */
export class LevelBook {
  readonly #writes: RecentTimes;
  readonly #arrivals: RecentTimes;
  readonly #since: number;

  /** @param clock milliseconds since 1970 */
  constructor(clock: () => number) {
    this.#writes = new RecentTimes(clock);
    this.#arrivals = new RecentTimes(clock);
    this.#since = clock();
  }

  /** Records the latency and the outcome of a write that has just been submitted. Most writes are only counted. */
  track<T>(write: Promise<T>): Promise<T> {
    const count = this.#writes.next();
    if (count === 0) return write;
    const startedAt = performance.now();
    const record = (): void => this.#writes.add(performance.now() - startedAt, count);
    write.then(record, (error: unknown) =>
      PEER_FAULTS.has(toRumeurError(error).code) ? this.#writes.fail(count) : record(),
    );
    return write;
  }

  /** What was written before this peer was there was not on its way for so long. Stamps tell whole milliseconds. @returns how long it took, if it was timed */
  arrived(stamp: Stamp, now: number): number | undefined {
    const count = this.#arrivals.next();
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
