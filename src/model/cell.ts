import { isPermanentChecksum } from './entry-checksum.ts';
import type { Entry } from './entry.ts';

/**
 * A cell is the list of current writes of one key, including tombstones, in ascending `compareEntries` order.
 * Under the `fww` policy, a cell has at most one entry. Under `lww`, readers see at most one of its entries
 * (see `renewals-and-invalidations.ts`). A cell is empty only if the key was never written or its entries
 * were garbage-collected.
 */
export type Cell = readonly Entry[];

export const EMPTY_CELL: Cell = [];

/** A cell with more entries is large, such as a counter with a total of each past writer. */
export const LARGE_CELL_ENTRIES = 64;

/** Returns the key that the entries in `cell` belong to. There must be at least one entry. */
export const getCellKey = (cell: Cell): string => (cell[0] as Entry).key;

/**
 * Whether the entry is a value without a TTL. Every other entry is *collectable*: a tombstone, or a value with
 * a TTL (see `ttl.ts`).
 */
export const isPermanent = ({ check }: Entry): boolean => isPermanentChecksum(check);

/** Whether the key stores a value without a TTL. */
export const hasPermanent = (cell: Cell): boolean => cell.some(isPermanent);

/** For fewer entries, a linear search is cheaper than building a `Set`. */
const MIN_ENTRIES_FOR_SET = 16;

/** Returns the entries of `cell` that are not in `other`. Entries are compared by object identity. */
export function without(cell: Cell, other: Cell): Cell {
  // Most keys have at most one stored entry.
  if (cell.length === 0 || other.length === 0) return cell;
  if (cell.length === 1) return other.includes(cell[0] as Entry) ? EMPTY_CELL : cell;
  // A write changes few entries and keeps the order, so one pass over both cells finds most common entries.
  const unmatched: Entry[] = [];
  let next = 0;
  for (const entry of cell) {
    if (other[next] === entry) next++;
    else if (other[next + 1] === entry) next += 2;
    else unmatched.push(entry);
  }
  if (unmatched.length < MIN_ENTRIES_FOR_SET) return unmatched.filter((entry) => !other.includes(entry));
  const others = new Set(other);
  return unmatched.filter((entry) => !others.has(entry));
}

/** Returns the entry with this writer id and sequence number. */
export const findByDot = (cell: Cell, dot: { writerId: string; seq: number }): Entry | undefined =>
  cell.find(({ writerId, seq }) => writerId === dot.writerId && seq === dot.seq);
