import type { BucketName, OriginId } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import type { Entry } from '../../model/entry.js';
import type { IndexRange } from '../../model/key-range.js';

export type DotOrder = 'falling' | 'rising';

/**
 * The replica's synchronous read side of the store. Everything read in one turn comes from one state, which
 * includes every batch handed to `commit` so far. Iterators are used up or closed before the turn ends.
 *
 * A read gives exactly what was written, or throws.
 */
export interface StoreView {
  /** What stands under a key, tombstones included; empty when nothing does. */
  get(bucket: BucketName, key: string): Cell;
  /** The standing entries of an origin with lo <= seq <= hi, by seq. */
  dots(bucket: BucketName, origin: OriginId, lo: number, hi: number, order: DotOrder): Iterable<Entry>;
  /** The tombstones among them, rising by seq. */
  tombstones(bucket: BucketName, origin: OriginId, lo: number, hi: number): Iterable<Entry>;
  /** The cells that are not empty. */
  cells(bucket: BucketName, range: IndexRange): Iterable<Cell>;
}
