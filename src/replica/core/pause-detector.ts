/** Delays up to this length are normal for an event loop and do not count as pauses. */
export const MIN_PAUSE_MS = 50;
/** A pause of this length noticeably changes the age of a contact. */
const LONG_PAUSE_MS = 2_000;
/** A message that is read this soon after a pause may have arrived at any time during it. */
const BACKLOG_MS = 1_000;

/**
 * Measures how long this process has been paused (stopped, starved of CPU or blocked). Timeouts for other
 * peers use *awake time*, which excludes these pauses, so that a local pause does not make healthy peers look
 * dead. The idea comes from Lifeguard's local health (Dadgar, Phillips and Currey, 2018), although Lifeguard
 * multiplies the timeouts instead.
 */
export class PauseDetector {
  #pausedMs = 0;
  #handledAt = 0;
  #wakeAt = Infinity;
  /** In awake time. */
  #longPauseAt = -Infinity;

  /**
   * Call at the start of each `Replica.handle` call. If the call comes well after the requested wake time,
   * the delay counts as a pause.
   */
  beforeInput(now: number): void {
    const late = now - Math.max(this.#wakeAt, this.#handledAt);
    if (late > MIN_PAUSE_MS) this.#pausedMs += late;
    if (late > LONG_PAUSE_MS) this.#longPauseAt = this.toAwakeTime(now);
    this.#handledAt = now;
  }

  /** Call at the end of each `Replica.handle` call, with the next wake time. */
  afterInput(wakeAt: number): void {
    this.#wakeAt = wakeAt;
  }

  /** Converts monotonic time to awake time, in milliseconds. */
  toAwakeTime(now: number): number {
    return now - this.#pausedMs;
  }

  /** Whether no long pause has distorted the age of a message that was read at this awake time. */
  canDate(heardAt: number): boolean {
    return heardAt > this.#longPauseAt + BACKLOG_MS;
  }

  /** Converts awake time to monotonic time, assuming no further pause. */
  toMonotonicTime(awake: number): number {
    return awake + this.#pausedMs;
  }
}
