import { setImmediate as nextTurn } from 'node:timers/promises';
import { copyOf } from '../../data/base/bytes.js';
import { getOrMake } from '../../data/base/get-or-make.js';
import type { BucketName } from '../../data/base/ids.js';
import { type Cell, keyOf } from '../../data/cell.js';
import type { View } from '../../replica/view.js';

/** Keys that are looked at in one turn of the event loop. */
const AT_ONCE = 1_000;
/** Entries that may be out of date, at least. */
const MOST_STALE = 10_000;

/**
 * Which keys of a bucket may have which tags. It is made when somebody first asks, and kept up to date from then on: what has been replaced stays in
 * it for a while, so whoever uses it looks at the key.
 */
export class TagIndex {
  readonly #keys = new Map<string, Set<string>>();
  #size = 0;
  #sizeAtFirst = 0;

  /** Looks at all that there is; what changes meanwhile is noted beside that. */
  async load(view: () => View, bucket: BucketName): Promise<void> {
    for (let after: string | undefined, more = true; more;) {
      more = false;
      let left = AT_ONCE;
      for (const cell of view().cells(bucket, after === undefined ? {} : { after })) {
        this.note(cell);
        after = keyOf(cell);
        if (--left > 0) continue;
        more = true;
        break;
      }
      await nextTurn();
    }
    this.#sizeAtFirst = this.#size;
  }

  /** What stands under a key now. */
  note(cell: Cell): void {
    for (const mark of cell.at(-1)?.meta?.tags ?? []) {
      const keys = getOrMake(this.#keys, mark, () => new Set());
      const { size } = keys;
      keys.add(copyOf(keyOf(cell)));
      this.#size += keys.size - size;
    }
  }

  /** Whether more of it is out of date than it is worth. */
  get isStale(): boolean {
    return this.#size > MOST_STALE + 2 * this.#sizeAtFirst;
  }

  /** Those that have the tag, or had it. */
  keysWith(mark: string): string[] {
    return [...(this.#keys.get(mark) ?? [])];
  }

  /** A key has the tag no more. */
  forget(mark: string, key: string): void {
    const keys = this.#keys.get(mark);
    if (keys?.delete(key) !== true) return;
    this.#size--;
    if (keys.size === 0) this.#keys.delete(mark);
  }
}
