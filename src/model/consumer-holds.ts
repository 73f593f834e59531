/*
 * A hold keeps the deletes and expired values that a durable consumer of a change feed has not read yet. It
 * is a value with a TTL in a system bucket, so it replicates, survives restarts and ends without a write. See
 * "Consumer holds" in docs/internals/replication.md.
 */
import { isId, type WriterId } from './base/ids.ts';
import { type Intervals, isIntervals } from './base/intervals.ts';
import type { Cell } from './cell.ts';
import { hashText } from './idempotency-record-keys.ts';
import { filterVisible, getExpiry } from './ttl.ts';
import { VersionVector } from './vector/version-vector.ts';

export interface ConsumerHold {
  readonly key: string;
  /** The writes that the consumer no longer needs. */
  readonly covered: VersionVector;
  /** The consumer needs the values that expire after this time, in milliseconds since 1970. */
  readonly expiredUpTo: number;
}

/** A bucket name contains no colon, so these keys cannot collide with those of writer tables. */
export const toHoldPrefix = (bucket: string): string => `hold:${bucket}:`;

export const toHoldKey = (bucket: string, consumer: string): string =>
  toHoldPrefix(bucket) + hashText(JSON.stringify(consumer));

export const formatHold = (covered: VersionVector, expiredUpTo: number): string =>
  JSON.stringify({ rows: [...covered.entries()], expiredUpTo });

const isRow = (row: unknown): row is [WriterId, Intervals] =>
  Array.isArray(row) && isId(row[0]) && isIntervals(row[1]);

/** Returns the holds that are in effect at `now`. It skips a record that is malformed or has no TTL. */
export function parseHolds(cells: Iterable<Cell>, now: number): ConsumerHold[] {
  const holds: ConsumerHold[] = [];
  for (const cell of cells) {
    const [entry] = filterVisible(cell, () => now);
    if (!entry?.value || getExpiry(entry) === Infinity) continue;
    const record = JSON.parse(entry.value) as Record<string, unknown> | null;
    const { rows, expiredUpTo } = record ?? {};
    if (!Array.isArray(rows) || !rows.every(isRow)) continue;
    if (typeof expiredUpTo !== 'number') continue;
    holds.push({ key: entry.key, covered: new VersionVector(rows), expiredUpTo });
  }
  return holds;
}
