import { startStopwatch } from './stopwatch.ts';

const CHECK_INTERVAL_MS = 250;
/** A timer that is later than this may have stood still. */
const MAX_LATENESS_MS = 50;

const listeners = new Set<() => void>();
let timer: ReturnType<typeof setTimeout> | undefined;

/**
 * Calls `listener` after the clocks have moved further than the timers, as they do while the machine sleeps. One timer
 * serves all listeners.
 * @returns a function that removes the listener
 */
export function onLateTimers(listener: () => void): () => void {
  if (listeners.size === 0) scheduleCheck();
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) clearTimeout(timer);
  };
}

function scheduleCheck(): void {
  const elapsed = startStopwatch();
  timer = setTimeout(() => {
    scheduleCheck();
    if (elapsed() <= CHECK_INTERVAL_MS + MAX_LATENESS_MS) return;
    for (const listener of listeners) listener();
  }, CHECK_INTERVAL_MS);
}
