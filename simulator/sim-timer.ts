/** The part of `World` that provides virtual time. */
export interface VirtualTime {
  readonly now: number;
  at(at: number, run: () => void): void;
}

/**
 * The wake-up timer of one process. Most events that the process handles postpone its wake-up time. To avoid
 * scheduling a new alarm for each postponement, the timer keeps the existing alarm. If that alarm fires
 * before the wake-up time, the timer schedules another alarm.
 */
export class SimTimer {
  readonly #time: VirtualTime;
  readonly #onWake: () => void;
  /** When the process should wake, or `Infinity` for never. */
  #wakeAt = Infinity;
  /** Time of the earliest scheduled alarm. */
  #alarmAt = Infinity;

  constructor(time: VirtualTime, onWake: () => void) {
    this.#time = time;
    this.#onWake = onWake;
  }

  /** @param lateMs simulated scheduling delay, added to `wakeAt` */
  set(wakeAt: number, lateMs: number): void {
    this.#wakeAt = Math.max(this.#time.now, wakeAt) + lateMs;
    this.#setAlarm();
  }

  #setAlarm(): void {
    const at = this.#wakeAt;
    if (at >= this.#alarmAt) return;
    this.#alarmAt = at;
    this.#time.at(at, () => {
      if (this.#alarmAt !== at) return;
      this.#alarmAt = Infinity;
      if (this.#wakeAt > at) {
        this.#setAlarm();
      } else {
        this.#wakeAt = Infinity;
        this.#onWake();
      }
    });
  }

  stop(): void {
    this.#wakeAt = Infinity;
    this.#alarmAt = Infinity;
  }
}
