import { startStopwatch } from './stopwatch.ts';

const CHECK_INTERVAL_MS = 250;
/** If the timer is later than this, the machine may have slept. */
const MAX_LATENESS_MS = 50;

/** Notices when the clocks move further than the timers, as they do while the machine sleeps. One timer serves all listeners. */
export class SleepDetector {
  readonly #listeners = new Set<() => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** @returns a function that removes the listener */
  listen(listener: () => void): () => void {
    if (this.#listeners.size === 0) this.#scheduleCheck();
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) clearTimeout(this.#timer);
    };
  }

  #scheduleCheck(): void {
    const elapsed = startStopwatch();
    this.#timer = setTimeout(() => {
      this.#scheduleCheck();
      if (elapsed() <= CHECK_INTERVAL_MS + MAX_LATENESS_MS) return;
      for (const listener of this.#listeners) listener();
    }, CHECK_INTERVAL_MS);
  }
}
