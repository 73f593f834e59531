import { withoutShadowed } from '../../../model/renewals-and-invalidations.ts';
import { copyString } from '../../../model/base/bytes.ts';
import { type IndexRange, isInRange } from '../../../model/base/key-range.ts';
import { ShardedMap } from '../../../model/base/sharded-map.ts';
import { SortedKeys } from '../../../model/base/sorted-keys.ts';
import type { Cell } from '../../../model/cell.ts';
import type { Policy } from '../../../model/policies/policy.ts';

/** Estimated heap bytes, apart from text: of a key, of a tag, of a tag's list, and of one key in such a list. */
const KEY_BYTES = 24;
const TAG_BYTES = 72;
const LIST_BYTES = 320;
const PAIR_BYTES = 12;

export function getTags(cell: Cell): readonly string[] {
  const current = withoutShadowed(cell)[0];
  return current?.meta?.tags ?? [];
}

/** Every key passes the test for no tag. */
export const hasTag = (policy: Policy, cell: Cell, tag: string | undefined): boolean =>
  tag === undefined || getTags(policy.resolve(cell)).includes(tag);

/**
 * Maps the tags of one bucket to the keys that have them, including expired keys. Call `add` for each stored key,
 * and `update` for each change. The two may overlap in any order.
 *
 * A key is indexed under all of its tags or under none, and its tags share one copy of its text.
 */
export class TagIndex {
  /** Estimated heap usage. */
  bytes = 0;
  /** Many tags have only one key, which is stored without a list to save memory. */
  readonly #keysByTag = new ShardedMap<string | SortedKeys>();

  /** Indexes the current entries of a key, unless the key is indexed already. */
  add(key: string, cell: Cell): void {
    const tags = getTags(cell);
    if (tags.length === 0) return;
    // Copy the strings: a substring would keep its whole source text in memory.
    const copy = copyString(key);
    let isNew = false;
    for (const tag of tags) {
      if (this.#addPair(tag, copy)) isNew = true;
    }
    if (isNew) this.bytes += KEY_BYTES + key.length;
  }

  update(key: string, before: Cell, after: Cell): void {
    const oldTags = getTags(before);
    const tags = getTags(after);
    const areSame = oldTags.length === tags.length && oldTags.every((tag, i) => tag === tags[i]);
    if (!areSame) this.#remove(key, oldTags);
    this.add(key, after);
  }

  /** Yields the keys of a range that have the tag, in order. The index must not change meanwhile. */
  findKeys(tag: string, range: IndexRange): Iterable<string> {
    const keys = this.#keysByTag.get(tag);
    if (keys instanceof SortedKeys) return keys.within(range);
    return keys !== undefined && isInRange(range, keys) ? [keys] : [];
  }

  #remove(key: string, tags: readonly string[]): void {
    let wasIndexed = false;
    for (const tag of tags) {
      if (this.#removePair(tag, key)) wasIndexed = true;
    }
    if (wasIndexed) this.bytes -= KEY_BYTES + key.length;
  }

  /** Returns whether the pair is new. */
  #addPair(tag: string, key: string): boolean {
    const stored = this.#keysByTag.get(tag);
    if (stored === key) return false;
    if (stored === undefined) {
      this.#keysByTag.set(copyString(tag), key);
      this.bytes += TAG_BYTES + tag.length + PAIR_BYTES;
      return true;
    }
    const keys = stored instanceof SortedKeys ? stored : this.#createList(tag, stored);
    const isNew = keys.insert(key);
    if (isNew) this.bytes += PAIR_BYTES;
    return isNew;
  }

  #createList(tag: string, firstKey: string): SortedKeys {
    const keys = new SortedKeys();
    keys.insert(firstKey);
    this.#keysByTag.set(tag, keys);
    this.bytes += LIST_BYTES;
    return keys;
  }

  /** Returns whether the pair was indexed. */
  #removePair(tag: string, key: string): boolean {
    const stored = this.#keysByTag.get(tag);
    const isList = stored instanceof SortedKeys;
    const wasIndexed = isList ? stored.remove(key) : stored === key;
    if (!wasIndexed) return false;
    this.bytes -= PAIR_BYTES;
    if (isList && stored.size > 0) return true;
    this.#keysByTag.delete(tag);
    this.bytes -= TAG_BYTES + tag.length + (isList ? LIST_BYTES : 0);
    return true;
  }
}
