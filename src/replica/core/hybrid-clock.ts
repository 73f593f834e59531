import { type Stamp, createStamp, MAX_COUNTER, STAMP_ZERO, stampMillis } from '../../model/timestamp.ts';

/**
 * The amount by which this peer's last timestamp may exceed the clock drift limit. With a larger excess, this
 * peer switches to a new writer id. A small excess is normal, for two reasons: a neighbour can advance the
 * hybrid clock right up to the drift limit, and wall clocks are adjusted constantly. Other peers postpone
 * writes with such timestamps for at most this long.
 */
const RAN_AHEAD_SLACK_MS = 1000;

/**
 * The latest time that a timestamp may carry, in the year 10889. It is set below the 64-bit maximum to leave
 * room for the logical counter, so that a write that has passed validation can always be encoded.
 */
const MAX_STAMP_MS = 2 ** 48 - 2 ** 32;
const MAX_STAMP = createStamp(MAX_STAMP_MS, MAX_COUNTER);

/**
 * Returns whether `stamp` is above the maximum timestamp, in which case no further write can be timestamped.
 */
export const isExhausted = (stamp: Stamp): boolean => stamp > MAX_STAMP;

/**
 * The hybrid logical clock of one writer. Its timestamps strictly increase. It also computes the *horizon*:
 * the local time plus the allowed clock drift, which is the latest timestamp that this peer accepts.
 */
export class HybridClock {
  #last: Stamp;
  readonly #maxDriftMs: number;
  /** A cache of the smallest timestamp for the wall-clock millisecond in `#now`. */
  #earliest = STAMP_ZERO;
  #now = -1;
  /** The greatest acceptable timestamp, cached for the wall-clock time `#horizonComputedAt`. */
  #horizonStamp = STAMP_ZERO;
  #horizonComputedAt = -1;

  constructor(last: Stamp, maxDriftMs: number) {
    this.#last = last;
    this.#maxDriftMs = maxDriftMs;
  }

  get last(): Stamp {
    return this.#last;
  }

  /** Returns the latest physical time that a timestamp may carry, in milliseconds since 1970. */
  horizon(now: number): number {
    return Math.min(now + this.#maxDriftMs, MAX_STAMP_MS);
  }

  isBeyondHorizon(stamp: Stamp, now: number): boolean {
    if (now !== this.#horizonComputedAt) {
      this.#horizonComputedAt = now;
      this.#horizonStamp = createStamp(this.horizon(now), MAX_COUNTER);
    }
    return stamp > this.#horizonStamp;
  }

  /** Returns the wall-clock time at which a timestamp that is too far in the future becomes acceptable. */
  dueAt(stampMs: number): number {
    return stampMs - this.#maxDriftMs;
  }

  /**
   * Advances the clock to a timestamp received from another peer. The caller must have checked that the
   * timestamp is not too far in the future (rule "clock advance" in docs/internals/replication.md).
   */
  observe(stamp: Stamp): void {
    if (stamp > this.#last) this.#last = stamp;
  }

  /**
   * Returns whether the last timestamp is too far in the future. This happens when the wall clock was ahead
   * and has been set back. The timestamps of one writer id must never decrease, so resetting the hybrid clock
   * requires a new writer id.
   */
  ranAhead(now: number): boolean {
    return isExhausted(this.#last) || stampMillis(this.#last) > this.horizon(now) + RAN_AHEAD_SLACK_MS;
  }

  /** Resets the clock to `now`. The caller must switch to a new writer id. */
  restart(now: number): void {
    this.#last = createStamp(Math.min(now, MAX_STAMP_MS));
  }

  /**
   * Returns a timestamp that is greater than `replaced` and greater than every timestamp seen so far. The
   * caller must have checked that none of those timestamps is too far in the future (see `horizon`). If the
   * logical counter overflows, the result can still exceed the clock drift limit by a millisecond. That is
   * tolerated, because the alternative is to fail in the middle of a write.
   */
  next(now: number, replaced: Stamp | undefined): Stamp {
    if (replaced !== undefined) this.observe(replaced);
    // Cache the timestamp for `now`, which is the same for all writes of one `Replica.handle` call.
    if (now !== this.#now) {
      this.#now = now;
      this.#earliest = createStamp(now);
    }
    // Follow the wall clock if it has advanced, and increment the logical counter otherwise.
    if (this.#earliest > this.#last) this.#last = this.#earliest;
    else this.#last = (this.#last + 1n) as Stamp;
    return this.#last;
  }

  /** Takes `count` consecutive timestamps, as if by calling `next` that often, and returns the first. */
  reserve(now: number, count: number): Stamp {
    const first = this.next(now, undefined);
    this.#last = (first + BigInt(count - 1)) as Stamp;
    return first;
  }
}
