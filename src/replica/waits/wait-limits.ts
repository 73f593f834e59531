import type { WaitLimits } from '../core/inputs-and-effects.ts';

/**
 * A wait wakes the replica at this interval. `PauseDetector` sees only the pauses that delay a wake-up, so a
 * pause would otherwise use up the time until the next one.
 */
export const CHECK_INTERVAL_MS = 100;

/** Returns when a wait runs out. All times are in awake time. */
export const getDeadline = (
  { withinMs = Infinity, idleMs = Infinity }: WaitLimits,
  startedAt: number,
  progressAt: number,
): number => Math.min(startedAt + withinMs, Math.max(startedAt, progressAt) + idleMs);
