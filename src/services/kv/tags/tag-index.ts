import { setImmediate as nextTurn } from 'node:timers/promises';
import { withoutShadowed } from '../../../model/renewals-and-invalidations.ts';
import { copyString } from '../../../model/base/bytes.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { type Cell, getCellKey } from '../../../model/cell.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import { processHeap } from '../../../runtime/js-heap.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';

/** The number of keys to index before yielding to the event loop. */
const KEYS_PER_TURN = 1_000;
/** Estimated heap bytes of one pair of tag and key, apart from their text. */
const PAIR_OVERHEAD_BYTES = 200;

/** The limit for the index of one bucket: a sixteenth of the heap. */
export const MAX_TAG_INDEX_BYTES = Math.floor(processHeap.maxBytes / 16);

export function getTags(cell: Cell): readonly string[] {
  const current = withoutShadowed(cell)[0];
  return current?.meta?.tags ?? [];
}

/**
 * Maps the tags of one bucket to the keys that have them.
 *
 * Call `load` once, and then `update` for every change. If the index exceeds its memory limit, it discards
 * its contents and `findKeys` returns `undefined`. The caller must then scan the bucket instead.
 */
export class TagIndex {
  /** Estimated heap usage. */
  bytes = 0;
  readonly #maxBytes: number;
  #keysByTag: Map<string, Set<string>> | undefined = new Map();

  constructor(maxBytes = MAX_TAG_INDEX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  get hasOverflowed(): boolean {
    return this.#keysByTag === undefined;
  }

  /**
   * Indexes the stored keys, yielding to the event loop between batches.
   * @throws if the store cannot be read
   */
  async load(view: () => StoreView, bucket: BucketName): Promise<void> {
    let range: IndexRange = {};
    while (!this.hasOverflowed) {
      const after = this.#loadBatch(view().cells(bucket, range));
      await nextTurn();
      if (after === undefined) return;
      range = { after };
    }
  }

  /** Returns the key to resume after, or `undefined` if no cells remain. */
  #loadBatch(cells: Iterable<Cell>): string | undefined {
    let count = 0;
    for (const cell of cells) {
      const key = getCellKey(cell);
      this.update(key, [], cell);
      count++;
      if (count === KEYS_PER_TURN) return key;
    }
    return undefined;
  }

  update(key: string, before: Cell, after: Cell): void {
    if (this.hasOverflowed) return;
    const tags = getTags(after);
    for (const tag of getTags(before)) {
      // A key that keeps its tag also keeps its position, on which a running invalidation relies.
      if (!tags.includes(tag)) this.#remove(tag, key);
    }
    for (const tag of tags) this.#add(tag, key);
    if (this.bytes <= this.#maxBytes) return;
    this.#keysByTag = undefined;
    this.bytes = 0;
  }

  /**
   * Returns the keys that have the tag, or `undefined` if the index has overflowed. The set is not a copy:
   * later updates remove keys from it, and add keys at its end.
   */
  findKeys(tag: string): ReadonlySet<string> | undefined {
    if (!this.#keysByTag) return undefined;
    return this.#keysByTag.get(tag) ?? new Set();
  }

  #add(tag: string, key: string): void {
    let keys = this.#keysByTag?.get(tag);
    if (keys?.has(key)) return;
    // Copy the strings: a substring would keep its whole source text in memory.
    if (!keys) {
      keys = new Set();
      this.#keysByTag?.set(copyString(tag), keys);
    }
    keys.add(copyString(key));
    this.bytes += measurePair(tag, key);
  }

  #remove(tag: string, key: string): void {
    const keys = this.#keysByTag?.get(tag);
    if (!keys?.has(key)) return;
    keys.delete(key);
    if (keys.size === 0) this.#keysByTag?.delete(tag);
    this.bytes -= measurePair(tag, key);
  }
}

const measurePair = (tag: string, key: string): number => PAIR_OVERHEAD_BYTES + tag.length + key.length;
