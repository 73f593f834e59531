/** Returns the milliseconds since the stopwatch was started. */
export type Stopwatch = () => number;

/**
 * Starts a stopwatch that reads both the monotonic clock and the wall clock, and reports the longer elapsed
 * time. Either clock alone could underestimate the elapsed time: the monotonic clock stops while the machine
 * sleeps, and the wall clock can be set back.
 */
export function startStopwatch(): Stopwatch {
  const mono = performance.now();
  const wall = Date.now();
  return () => Math.max(performance.now() - mono, Date.now() - wall);
}
