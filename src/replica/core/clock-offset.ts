import { RumeurError } from '../../model/base/errors.ts';
import { createStamp } from '../../model/timestamp.ts';
import { isExhausted } from './hybrid-clock.ts';
import { activeLinks, type ReplicaCore } from './replica-core.ts';
import type { Turn } from './turn.ts';

/** The monotonic clock and the wall clock, read at the same moment. */
export type ClockReading = Pick<Turn, 'now' | 'wall'>;

/**
 * If the wall clock moves by more than this relative to the monotonic clock, then either the wall clock was
 * set or the machine slept.
 */
export const CLOCK_JUMP_MS = 1_000;
/** The longest time for which `readClusterTime` stands still. Healthy clocks differ by less. */
const MAX_CLOCK_HOLD_MS = 2_000;

/**
 * Returns how far each neighbour's clock is ahead of the local clock, in milliseconds.
 *
 * Measurements taken before a forward jump of the local wall clock are ignored. Such a jump may mean that the
 * machine slept, in which case the measurements are wrong. A backward jump can only mean that the clock was
 * adjusted, which leaves the measurements valid.
 */
export function listClockOffsets(core: ReplicaCore, { now, wall }: ClockReading): number[] {
  const offsets: number[] = [];
  for (const { clock } of activeLinks(core)) {
    // `clock.gap` is the value that `wall - now` had at the measurement.
    const jumpMs = wall - now - clock.gap;
    if (jumpMs >= CLOCK_JUMP_MS) continue;
    const remoteWall = now + clock.lead;
    offsets.push(remoteWall - wall);
  }
  return offsets;
}

/** Returns the cluster's time minus the local time, in milliseconds. */
export const getClockOffset = (core: ReplicaCore, times: ClockReading): number =>
  computeMedianOffset(listClockOffsets(core, times));

/**
 * Returns the time by which values expire, in milliseconds since 1970, and stores it in `core.clusterTime`.
 *
 * The estimate of the cluster's time changes with each ping and link. After a small step back, the result
 * stands still until the estimate has caught up, so that an expired value stays expired. A larger step
 * corrects a wrong clock, and applies at once.
 */
export function readClusterTime(core: ReplicaCore, times: ClockReading): number {
  const estimate = times.wall + getClockOffset(core, times);
  const stepBackMs = core.clusterTime - estimate;
  const isSmallStepBack = stepBackMs > 0 && stepBackMs <= MAX_CLOCK_HOLD_MS;
  if (!isSmallStepBack) core.clusterTime = estimate;
  return core.clusterTime;
}

/**
 * Returns the median of the clock offsets (remote minus local), including an offset of 0 for this peer. For
 * an even count, it returns the middle value that is closer to 0. A single neighbour with a wrong clock
 * therefore cannot change the result. Two neighbours with the same clock error can change it.
 */
export function computeMedianOffset(neighbours: readonly number[]): number {
  const sorted = [0, ...neighbours].sort((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  const low = sorted[Math.floor(middle)] ?? 0;
  const high = sorted[Math.ceil(middle)] ?? 0;
  return Math.abs(low) <= Math.abs(high) ? low : high;
}

/**
 * Returns a `CLOCK_DRIFT` error if the local clock is too far off to accept writes, and `undefined`
 * otherwise.
 */
export function findClockError(core: ReplicaCore, times: ClockReading): RumeurError | undefined {
  if (isExhausted(createStamp(times.wall))) {
    return new RumeurError(
      'CLOCK_DRIFT',
      "this machine's clock is outside the supported range of timestamps",
      {
        hint: 'correct the clock (NTP) and retry the write; reads still work',
      },
    );
  }
  const isTolerated = (offsetMs: number): boolean => Math.abs(offsetMs) <= core.options.maxClockDriftMs;
  const offsets = listClockOffsets(core, times);
  // Every write passes here, and the median needs a sort.
  if (offsets.every(isTolerated)) return undefined;
  const offset = computeMedianOffset(offsets);
  if (isTolerated(offset)) return undefined;
  const seconds = Math.round(Math.abs(offset) / 1000);
  const direction = offset > 0 ? 'behind' : 'ahead of';
  return new RumeurError(
    'CLOCK_DRIFT',
    `this machine's clock is ${seconds} s ${direction} the other peers' clocks`,
    { hint: 'correct the clock (NTP) and retry the write; reads still work' },
  );
}
