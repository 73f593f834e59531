/** Virtual time, as far as one process has to do with it. */
export interface VirtualTime {
  readonly now: number;
  at(at: number, run: () => void): void;
}

/** Wakes one process. Nearly every step puts off the wake: an alarm that comes too early is set anew, instead of one alarm a step. */
export class SimTimer {
  readonly #time: VirtualTime;
  readonly #onWake: () => void;
  /** When the process is to wake; `Infinity`: not by itself. */
  #wakeAt = Infinity;
  /** The earliest moment to which the world has been asked to look after it. */
  #alarmAt = Infinity;

  constructor(time: VirtualTime, ring: () => void) {
    this.#time = time;
    this.#onWake = ring;
  }

  /** @param lateMs how much later than that the process gets its turn */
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
      if (this.#wakeAt > at) this.#setAlarm();
      else {
        this.#wakeAt = Infinity;
        this.#onWake();
      }
    });
  }

  /** The process has ended. */
  stop(): void {
    this.#wakeAt = this.#alarmAt = Infinity;
  }
}
