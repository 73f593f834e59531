import { getOrCreate } from './base/collections.ts';
import { type Cell, EMPTY_CELL } from './cell.ts';
import { isTombstoneChecksum } from './entry-checksum.ts';
import type { Dot } from './vector/dot.ts';
import { compareEntries, compareWrites, type Entry } from './entry.ts';
import type { VersionRef } from './entry-metadata.ts';
import { type Stamp, stampFromText, stampToText } from './timestamp.ts';

/*
 * Renewals and invalidations in `lww` buckets, together called amendments. An amendment is an entry that
 * modifies an earlier version of a key, and refers to that version in its metadata. A renewal repeats the
 * value of the version with a new TTL. An invalidation is a tombstone for the version.
 *
 * Conflict resolution ranks an amendment by the timestamp of the version that it modifies, instead of its own
 * timestamp. Any set or delete that beats that version therefore also beats the amendment. See "Renewals and
 * invalidations" in docs/internals/replication.md.
 */

/** Identifies one write (a value or a delete), and gives its position in the order of writes. */
export type Version = Dot & { readonly stamp: Stamp };

export const toVersionRef = ({ stamp, writerId, seq }: Version): VersionRef => [
  stampToText(stamp),
  writerId,
  seq,
];

export const fromVersionRef = ([stamp, writerId, seq]: VersionRef): Version => ({
  stamp: stampFromText(stamp) as Stamp,
  writerId,
  seq,
});

/** Each comparison of an amendment needs its version, and parsing the timestamp is slow. */
const parsedVersions = new WeakMap<VersionRef, Version>();

/** For a renewal or invalidation, returns the version that it modifies. Otherwise returns the entry. */
export function getVersion(entry: Entry): Version {
  const amends = entry.meta?.amends;
  if (amends === undefined) return entry;
  const version = getOrCreate(parsedVersions, amends, fromVersionRef);
  // Ignore `amends` if it refers to a version that is newer than the entry itself. Such a reference is
  // damaged, and would let the entry win against later writes.
  return compareWrites(version, entry) < 0 ? version : entry;
}

export const isAmendment = (entry: Entry): boolean => getVersion(entry) !== entry;

/** Whether the entry is a TTL renewal, that is, an entry that amends an earlier version and has a value. */
export const isRenewal = (entry: Entry): boolean => !isTombstone(entry) && isAmendment(entry);

const isTombstone = ({ check }: Entry): boolean => isTombstoneChecksum(check);

/**
 * Compares entries by precedence. The entry with the newer version wins. For the same version, an
 * invalidation beats a renewal. Remaining ties are broken by `compareEntries`.
 * @returns a positive number if readers see `a` rather than `b`
 */
export function comparePrecedence(a: Entry, b: Entry): number {
  const byVersion = compareWrites(getVersion(a), getVersion(b));
  if (byVersion !== 0) return byVersion;
  if (isInvalidation(a) !== isInvalidation(b)) return isInvalidation(a) ? 1 : -1;
  return compareEntries(a, b);
}

const isInvalidation = (entry: Entry): boolean => isTombstone(entry) && isAmendment(entry);

/**
 * Whether `later` replaces `earlier` in the store. `later` must have both the higher precedence and the
 * higher timestamp. The timestamp matters because anti-entropy sends the newest entries first, and an entry
 * must arrive before the entries that it replaces.
 *
 * As a result, an amendment (a renewal or an invalidation) stays in the store if it loses to a write with a
 * lower timestamp. Such an amendment is said to be "shadowed". Readers ignore it, and the next write to the
 * key removes it.
 */
export const supersedesByPrecedence = (later: Entry, earlier: Entry): boolean =>
  compareEntries(later, earlier) > 0 && comparePrecedence(later, earlier) > 0;

/**
 * Returns the shadowed amendments of a key: the renewals and invalidations that are stored but hidden from
 * readers. Among the stored entries of an `lww` key, the first has the highest precedence, and all the others
 * are shadowed. Other policies have no amendments.
 */
export const findShadowed = (cell: Cell): Cell => (hasShadowed(cell) ? cell.slice(1) : EMPTY_CELL);

/**
 * Returns a key's stored entries, excluding the renewals and invalidations that are hidden from readers (see
 * `findShadowed`).
 */
export const withoutShadowed = (cell: Cell): Cell => (hasShadowed(cell) ? cell.slice(0, 1) : cell);

const hasShadowed = (cell: Cell): boolean => cell.length > 1 && isAmendment(cell.at(-1) as Entry);
