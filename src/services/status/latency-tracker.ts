import { type Stamp, stampMillis } from '../../model/timestamp.js';
import { STATUSES } from '../../server/http/errors.js';
import { timed } from '../meter.js';
import { RecentTimes } from './windowed-histogram.js';
import type { LatencyStats } from '../../contract/types/latency.js';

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

  /** Lets a write be made. Who has asked for what cannot be, or a follower, was served all the same. */
  write<T>(act: () => Promise<T>): Promise<T> {
    const count = this.#writes.next();
    if (count === 0) return act();
    return timed(act, (outcome, seconds) => {
      if (outcome !== 'ok' && outcome !== 'NOT_LEADER' && STATUSES[outcome] >= 500) this.#writes.fail(count);
      else this.#writes.add(1000 * seconds, count);
    });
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
