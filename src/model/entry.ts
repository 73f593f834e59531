import type { BatchRange } from './atomic-batch.ts';
import { computeChecksum } from './entry-checksum.ts';
import type { Dot } from './vector/dot.ts';
import type { EntryMeta } from './entry-metadata.ts';
import type { Stamp } from './timestamp.ts';
import type { VersionVector } from './vector/version-vector.ts';

/**
 * A stored write, which is either a value or a tombstone. `value` is the JSON text exactly as it was written,
 * or `null` for a tombstone.
 *
 * A store may implement the fields as lazy getters, so never copy an entry with `{ ...entry }`.
 */
export interface Entry extends Dot {
  readonly key: string;
  readonly stamp: Stamp;
  readonly value: string | null;
  /** The versions that this write supersedes, directly or transitively. Only causal policies set it. */
  readonly context?: VersionVector | undefined;
  /** The TTL, tags and other metadata of the write. */
  readonly meta?: EntryMeta | undefined;
  /** A store may provide this part of `meta`, if that saves a disk read. Read it with `getReadMeta`. */
  readonly readMeta?: ReadMeta;
  /** The atomic batch that the write belongs to. This field is not included in the checksum. */
  readonly batch?: BatchRange | undefined;
  /**
   * The checksum from `computeChecksum`. It distinguishes two different writes that have the same version. It
   * also encodes whether the entry is a tombstone.
   */
  readonly check: number;
}

/** The metadata that decides whether a read shows a write. */
export type ReadMeta = Pick<EntryMeta, 'expiresAt' | 'owner' | 'renewsBatch'>;

export const getReadMeta = (entry: Pick<Entry, 'readMeta' | 'meta'>): ReadMeta | undefined =>
  entry.readMeta ?? entry.meta;

/** An entry whose checksum has not been computed yet. */
export type UnsealedEntry = Omit<Entry, 'check'>;

export function sealEntry({ key, writerId, seq, stamp, value, context, meta, batch }: UnsealedEntry): Entry {
  const check = computeChecksum(value, context, meta);
  // Most entries lack the optional fields, and an absent property takes no memory.
  if (batch !== undefined) return { key, writerId, seq, stamp, value, context, meta, batch, check };
  if (meta !== undefined) return { key, writerId, seq, stamp, value, context, meta, check };
  if (context === undefined) return { key, writerId, seq, stamp, value, check };
  return { key, writerId, seq, stamp, value, context, check };
}

/** Whether two entries with the same version are the same write. They can differ if a version was reused. */
export const isSameWrite = (a: WriteIdentity, b: WriteIdentity): boolean =>
  a.check === b.check && a.stamp === b.stamp && a.key === b.key;

type WriteIdentity = Pick<Entry, 'key' | 'stamp' | 'check'>;

/**
 * The total order of all writes: by timestamp, writer id, sequence number and checksum. The checksum breaks
 * the tie if two writes have the same version, so that peers still converge. Returns a positive number if `a`
 * is greater than `b`.
 */
export function compareEntries(a: Entry, b: Entry): number {
  return compareWrites(a, b) || a.check - b.check;
}

/**
 * Compares by timestamp, writer id and sequence number only. Anti-entropy sorts the writes that it sends by
 * this order.
 */
export function compareWrites(a: Dot & { stamp: Stamp }, b: Dot & { stamp: Stamp }): number {
  if (a.stamp !== b.stamp) return a.stamp < b.stamp ? -1 : 1;
  if (a.writerId !== b.writerId) return a.writerId < b.writerId ? -1 : 1;
  return a.seq - b.seq;
}
