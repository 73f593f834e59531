import { withoutShadowed } from './amendment.js';
import { type Cell, isLive } from './cell.js';
import { isExpiringChecksum } from './checksum.js';
import type { Entry } from './entry.js';

/*
 * A value that ends by itself. To the replica it is a tombstone from the beginning, one that still shows something for a while:
 * so when its time has come nobody has to write, to send or to agree on anything. It counts in no hash of live data, and goes as
 * tombstones go, when every member has it.
 */

/** When a value ends, milliseconds since 1970; infinite where it does not. The value itself is not read. */
export const getExpiry = (entry: Pick<Entry, 'check' | 'meta'>): number =>
  // The check is in memory, while the metadata may have to be read from the disk.
  (isExpiringChecksum(entry.check) ? entry.meta?.expiresAt : undefined) ?? Infinity;

/** Whether a write has a value, even an expired one. */
export const hasValue = (entry: Entry): boolean => isLive(entry) || isExpiringChecksum(entry.check);

/** Tells the time, milliseconds since 1970. It is asked only where a value ends. */
export type WallClock = () => number;

/** The values that a cell shows now, ascending. */
export function filterVisible(stored: Cell, now: WallClock): Cell {
  const cell = withoutShadowed(stored);
  if (cell.every(isLive)) return cell;
  return cell.filter((entry) => isLive(entry) || isUnexpired(getExpiry(entry), now));
}

/**
 * Returns when the last of these values expires, in milliseconds since 1970; infinite if one is permanent.
 */
export const findLastExpiry = (values: Cell): number =>
  values.reduce((latest, value) => Math.max(latest, getExpiry(value)), 0);

const isUnexpired = (end: number, now: WallClock): boolean => end < Infinity && end > now();

/** How long an expired value is kept when all visible clocks agree that it has expired, in milliseconds. */
export const MIN_RETENTION_MS = 60_000;
/** How long it is kept otherwise: a clock that is an hour ahead must not destroy values. */
export const MAX_RETENTION_MS = 2 * 3_600_000;
