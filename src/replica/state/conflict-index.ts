import { copyString } from '../../model/base/bytes.ts';
import { type Cell, EMPTY_CELL, isPermanent, getCellKey } from '../../model/cell.ts';
import { withoutRestoredCopies } from '../../model/policies/without-restored-copies.ts';
import { SortedKeys } from '../../model/base/sorted-keys.ts';
import type { IndexRange } from '../../model/base/key-range.ts';

function isConflict(cell: Cell): boolean {
  if (cell.length <= 1) return false;
  const values = withoutRestoredCopies(cell.filter(isPermanent));
  return values.length > 1;
}

/**
 * Indexes the keys of a bucket that have several concurrent values, so that they can be counted and listed
 * without scanning the bucket.
 */
export class ConflictIndex {
  readonly #keys = new SortedKeys();

  /**
   * @param stored the stored versions of each key, as one `Cell` per key. It must include every key that has
   *   more than one entry.
   */
  constructor(stored: Iterable<Cell> = []) {
    for (const cell of stored) this.update(EMPTY_CELL, cell);
  }

  get count(): number {
    return this.#keys.size;
  }

  /** Updates the index after the stored versions of a key have changed. */
  update(before: Cell, after: Cell): void {
    const hadConflict = isConflict(before);
    const hasConflict = isConflict(after);
    if (hasConflict && !hadConflict) this.#keys.add(copyString(getCellKey(after)));
    if (hadConflict && !hasConflict) this.#keys.remove(getCellKey(before));
  }

  /**
   * Yields the stored versions of each conflicting key in the range. The caller must finish iterating
   * before the next write.
   */
  *cells(range: IndexRange, getCell: (key: string) => Cell): Iterable<Cell> {
    for (const key of this.#keys.within(range)) {
      const cell = getCell(key);
      // Check that the key still has a conflict in the store. If the last commit failed, the index contains
      // changes that the store does not.
      if (isConflict(cell)) yield cell;
    }
  }
}
