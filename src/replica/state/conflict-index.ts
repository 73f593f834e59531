import { copyString } from '../../model/base/bytes.js';
import { type Cell, EMPTY_CELL, isLive, getCellKey } from '../../model/cell.js';
import { SortedKeys } from './sorted-keys.js';
import type { IndexRange } from '../../model/key-range.js';

const isConflict = (cell: Cell): boolean => cell.length > 1 && cell.filter(isLive).length > 1;

/**
 * Indexes the keys of a bucket that have several concurrent values, to count and list them without a scan.
 */
export class ConflictIndex {
  readonly #keys = new SortedKeys();
  #count = 0;

  /** @param stored at least those cells in which several writes stand */
  constructor(stored: Iterable<Cell> = []) {
    for (const cell of stored) this.changed(EMPTY_CELL, cell);
  }

  get count(): number {
    return this.#count;
  }

  /** What stands under a key has changed. */
  changed(before: Cell, after: Cell): void {
    const change = Number(isConflict(after)) - Number(isConflict(before));
    if (change > 0) this.#keys.add(copyString(getCellKey(after)));
    if (change < 0) this.#keys.remove(getCellKey(before));
    this.#count += change;
  }

  /** To be used up before anything is written. */
  *cells(range: IndexRange, getCell: (key: string) => Cell): Iterable<Cell> {
    for (const key of this.#keys.within(range)) {
      const cell = getCell(key);
      // A store that has failed did not take the last change.
      if (isConflict(cell)) yield cell;
    }
  }
}
