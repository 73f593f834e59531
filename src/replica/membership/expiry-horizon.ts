import { MAX_RETENTION_MS, MIN_RETENTION_MS } from '../../model/ttl.js';
import { getClockOffset, listClockOffsets, type ClockReading } from '../core/clock-offset.js';
import type { ReplicaCore } from '../core/core.js';

/**
 * Decides which expired values may be garbage-collected.
 *
 * A clock that is ahead only hides values, but collecting them would lose them. A value is therefore kept
 * until it has been expired for `MIN_RETENTION_MS` by the slowest clock that this peer can see, or for
 * `MAX_RETENTION_MS` by the clock that the cluster agrees on.
 */
export class ExpiryHorizon {
  readonly #core: ReplicaCore;
  /**
   * The smallest recent difference between the wall clock and the monotonic clock, and when it was last seen.
   */
  #baseline = { gap: Infinity, seenAt: 0 };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Records the clocks. Call it regularly, so that a forward jump of the wall clock is noticed. */
  observe({ now, wall }: ClockReading): void {
    const gap = wall - now;
    if (gap <= this.#baseline.gap || now - this.#baseline.seenAt > MAX_RETENTION_MS)
      this.#baseline = { gap, seenAt: now };
  }

  /**
   * Returns the time up to which expired values may be collected, in milliseconds since 1970.
   * @param hasOtherMembers whether other peers exist whose clocks could contradict ours
   */
  read(times: ClockReading, hasOtherMembers: boolean): number {
    const offset = getClockOffset(this.#core, times);
    if (Math.abs(offset) > this.#core.options.maxClockDriftMs) return -Infinity;
    const latest = times.wall + offset - MAX_RETENTION_MS;
    const leads = listClockOffsets(this.#core, times);
    if (leads.length === 0 && hasOtherMembers) return latest;
    const slowest = Math.min(times.wall + Math.min(0, ...leads), times.now + this.#baseline.gap);
    return Math.max(latest, slowest - MIN_RETENTION_MS);
  }
}
