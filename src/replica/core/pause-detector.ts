/** The ordinary course of an event loop, milliseconds: gaps up to this are not held against it. */
const MIN_PAUSE_MS = 50;

/**
 * Measures how long this process was paused: stopped, starved of CPU or blocked. A local pause says nothing
 * about other peers, so their timeouts use an *awake time* that excludes pauses. The idea is Lifeguard's
 * local health (Dadgar, Phillips and Currey, 2018), which multiplies timeouts instead.
 */
export class PauseDetector {
  #pausedMs = 0;
  #handledAt = 0;
  #wakeAt = Infinity;

  /** An input is about to be handled: it should have been no later than the wake that was asked for. */
  beforeInput(now: number): void {
    const late = now - Math.max(this.#wakeAt, this.#handledAt);
    if (late > MIN_PAUSE_MS) this.#pausedMs += late;
    this.#handledAt = now;
  }

  /** The input was handled, and the replica is to be woken then. */
  afterInput(wakeAt: number): void {
    this.#wakeAt = wakeAt;
  }

  /** What the clock of this process's own waking hours shows at `now`, milliseconds. */
  toAwakeTime(now: number): number {
    return now - this.#pausedMs;
  }

  /** When, if it is not held up again, that clock shows `awake`. */
  toMonotonicTime(awake: number): number {
    return awake + this.#pausedMs;
  }
}
