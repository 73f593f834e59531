import { performance } from 'node:perf_hooks';

/** An operation counts in full if the event loop has waited for at least this share of its duration. */
const MIN_IDLE_SHARE = 1 / 4;
/** The median needs this many flushes, which is more than a start causes. */
const FLUSH_COUNT = 7;
const MAX_AGE_MS = 15_000;

/**
 * Returns a function that returns the milliseconds since this call. A blocked event loop notices the end of a
 * disk operation late. In that case, only the time in which the loop was idle counts against the disk.
 */
export function startDiskTimer(): () => number {
  const startedAt = performance.now();
  const before = performance.eventLoopUtilization();
  return () => {
    const elapsedMs = performance.now() - startedAt;
    const idleMs = elapsedMs - (performance.eventLoopUtilization().active - before.active);
    return idleMs >= MIN_IDLE_SHARE * elapsedMs ? elapsedMs : Math.max(0, idleMs);
  };
}

/** The durations of a store's latest flushes. */
export class FlushTimes {
  readonly #flushes: { readonly ms: number; readonly at: number }[] = [];

  add(ms: number): void {
    this.#flushes.push({ ms, at: performance.now() });
    if (this.#flushes.length > FLUSH_COUNT) this.#flushes.shift();
  }

  /** `undefined` if the store has hardly flushed in the last 15 seconds. */
  get medianMs(): number | undefined {
    const recent = this.#flushes.filter(({ at }) => performance.now() - at < MAX_AGE_MS);
    if (recent.length < FLUSH_COUNT) return undefined;
    const sorted = recent.map(({ ms }) => Math.round(10 * ms) / 10).sort((a, b) => a - b);
    return sorted[Math.floor(FLUSH_COUNT / 2)];
  }
}
