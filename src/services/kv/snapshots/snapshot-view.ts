import { formatMeta } from '../../../model/entry-metadata.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { copyString } from '../../../model/base/bytes.ts';
import { compareUtf8 } from '../../../model/base/compare-utf8.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { type Cell, getCellKey } from '../../../model/cell.ts';
import { type Entry, sealEntry } from '../../../model/entry.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import type { CellUpdate } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import { SortedKeys } from '../../../model/base/sorted-keys.ts';

/** The size limit for the saved entries of changed keys, in MiB. */
const MAX_SNAPSHOT_MIB = 64;
const MAX_SNAPSHOT_BYTES = MAX_SNAPSHOT_MIB * 2 ** 20;
/** Estimated bytes of an entry, apart from its key and value. */
const ENTRY_BYTES = 256;

/** The keys of one bucket that have changed since the snapshot was taken, with their original entries. */
interface SavedCells {
  readonly cells: Map<string, Cell>;
  readonly order: SortedKeys;
}

/**
 * A copy-on-write view of the store as it was when the view was created. A key's entries are copied only when
 * the key changes, so the view costs nothing while the store is idle.
 */
export class SnapshotView implements StoreView {
  readonly #getLiveView: () => StoreView;
  readonly #saved = new Map<BucketName, SavedCells>();
  #bytes = 0;

  constructor(getLiveView: () => StoreView) {
    this.#getLiveView = getLiveView;
  }

  get #isFull(): boolean {
    return this.#bytes > MAX_SNAPSHOT_BYTES;
  }

  /** Must be called after each commit, while the replaced values can still be read. */
  recordChange({ bucket, entry, before }: CellUpdate): void {
    if (this.#isFull) {
      this.#saved.clear();
      return;
    }
    const saved = this.#saved.getOrInsertComputed(bucket, () => ({
      cells: new Map(),
      order: new SortedKeys(),
    }));
    if (saved.cells.has(entry.key)) return;
    const key = copyString(entry.key);
    const cell = before.map(({ writerId, seq, stamp, value, context, meta }) =>
      sealEntry({ key, writerId, seq, stamp, value, context, meta }),
    );
    saved.cells.set(key, cell);
    saved.order.add(key);
    this.#bytes += ENTRY_BYTES + key.length;
    for (const { value, meta } of cell) {
      this.#bytes += value?.length ?? 0;
      if (meta?.deletedTotals) this.#bytes += formatMeta(meta).length;
    }
  }

  forget(bucket: BucketName): void {
    this.#saved.delete(bucket);
  }

  #getSaved(bucket: BucketName): SavedCells | undefined {
    if (!this.#isFull) return this.#saved.get(bucket);
    throw new RumeurError(
      'LIMIT_REACHED',
      `more than ${MAX_SNAPSHOT_MIB} MiB of data has changed since the snapshot was taken`,
      {
        hint: 'take a new snapshot, and read it faster',
      },
    );
  }

  get(bucket: BucketName, key: string): Cell {
    const original = this.#getSaved(bucket)?.cells.get(key);
    return original ?? this.#getLiveView().get(bucket, key);
  }

  /** @param live the live entries to show. The result also has all keys of the range that have changed. */
  *cells(bucket: BucketName, range: IndexRange, live?: Iterable<Cell>): Iterable<Cell> {
    const saved = this.#getSaved(bucket);
    const savedKeys = saved ? [...saved.order.within(range)] : [];
    let next = 0;
    const isSavedKeyBefore = (key: string): boolean => {
      if (next === savedKeys.length) return false;
      const order = compareUtf8(savedKeys[next] as string, key);
      return range.reverse ? order > 0 : order < 0;
    };
    /** Advances to the next saved key, and returns zero or one cells for the key that it passes. */
    const takeSaved = (): readonly Cell[] => {
      const original = saved?.cells.get(savedKeys[next] as string);
      next++;
      // A key that was created after the snapshot has no original entries.
      return original?.length ? [original] : [];
    };
    // The live store would also count the keys that have changed.
    const liveRange = { ...range, onPlainKeys: undefined };
    for (const cell of live ?? this.#getLiveView().cells(bucket, liveRange)) {
      const key = getCellKey(cell);
      // First yield the saved keys that sort before `key`. They are missing from the live store because they
      // were deleted after the snapshot and their tombstones were garbage-collected.
      while (isSavedKeyBefore(key)) yield* takeSaved();
      if (savedKeys[next] === key) yield* takeSaved();
      else yield cell;
    }
    while (next < savedKeys.length) yield* takeSaved();
  }

  /**
   * The methods `dots` and `collectable` return live data rather than snapshot data. That is safe because
   * reading a key never calls these methods.
   */
  dots(...range: Parameters<StoreView['dots']>): Iterable<Entry> {
    return this.#getLiveView().dots(...range);
  }

  collectable(...range: Parameters<StoreView['collectable']>): Iterable<Entry> {
    return this.#getLiveView().collectable(...range);
  }
}
