import { RumeurError } from '../../model/base/errors.js';
import { createStamp } from '../../model/timestamp.js';
import { isExhausted } from './hybrid-clock.js';
import { activeLinks, type ReplicaCore } from './shared-state.js';
import type { Turn } from './turn-context.js';

/** The two clocks of this machine, read at one moment. */
export type ClockReading = Pick<Turn, 'now' | 'wall'>;

/** A clock that was set, or a machine that slept, shows in the distance of its two clocks: by more than this, milliseconds. */
export const CLOCK_JUMP_MS = 1_000;

/**
 * How far each neighbour's clock is ahead of ours now, milliseconds. What was measured before ours jumped ahead proves nothing: the
 * machine may have slept. One that jumps back was set.
 */
export const listClockOffsets = (core: ReplicaCore, { now, wall }: ClockReading): number[] =>
  activeLinks(core)
    .filter(({ clock }) => wall - now - clock.gap < CLOCK_JUMP_MS)
    .map(({ clock }) => clock.lead + now - wall);

/** How far our clock is off the cluster's now, milliseconds: above 0 when it is behind. */
export const getClockOffset = (core: ReplicaCore, times: ClockReading): number =>
  computeMedianOffset(listClockOffsets(core, times));

/**
 * How far our clock is off the cluster's, from the differences to our neighbours' clocks (theirs minus ours): the
 * median, ourselves counted as one, and of two middles the one nearer to us. So one wrong neighbour never makes us
 * doubt, and two that agree do.
 */
export function computeMedianOffset(neighbours: readonly number[]): number {
  const sorted = [0, ...neighbours].sort((a, b) => a - b);
  const high = sorted[sorted.length >> 1] ?? 0;
  const low = sorted[(sorted.length - 1) >> 1] ?? 0;
  return Math.abs(low) <= Math.abs(high) ? low : high;
}

/** Returns the error with which local writes are rejected while the clock is wrong, or `undefined`. */
export function findClockError(core: ReplicaCore, times: ClockReading): RumeurError | undefined {
  if (isExhausted(createStamp(times.wall))) {
    return new RumeurError('CLOCK_DRIFT', "this machine's clock is beyond the range of timestamps", {
      hint: 'set the clock right (NTP) and write again; reads go on',
    });
  }
  const offset = getClockOffset(core, times);
  if (Math.abs(offset) <= core.options.maxClockDriftMs) return undefined;
  const seconds = Math.round(Math.abs(offset) / 1000);
  return new RumeurError(
    'CLOCK_DRIFT',
    `this machine's clock is ${seconds} s ${offset > 0 ? 'behind' : 'ahead of'} the other peers'`,
    { hint: 'set the clock right (NTP) and write again; reads go on' },
  );
}
