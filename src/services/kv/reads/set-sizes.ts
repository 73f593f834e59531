import QuickLRU from 'quick-lru';
import type { BucketName } from '../../../model/base/ids.ts';
import { hasPermanent } from '../../../model/cell.ts';
import { splitSetMemberKey } from '../../../model/policies/set.ts';
import { andThen, type MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.ts';

/** The cache has at least this many of the sets that were counted last, and at most twice as many. */
const MIN_CACHED_SETS = 512;

interface TrackedSize {
  /** The size at the start of the count. It is `undefined` until the count has ended. */
  counted: number | undefined;
  /** The members that were added since that start, minus those that were removed. */
  growth: number;
}

/**
 * The sizes of recently counted sets whose members are store keys. It follows their writes, so that only the first
 * count of a set visits its members. Call `recordChanges` after each commit.
 */
export class SetSizes {
  /** By `<bucket> <key>`. */
  readonly #sizes = new QuickLRU<string, TrackedSize>({ maxSize: MIN_CACHED_SETS });
  readonly #buckets = new Set<BucketName>();

  /** @param count returns the size that the set has at the moment of its call */
  get(bucket: BucketName, key: string, count: () => MaybePromise<number>): MaybePromise<number> {
    const id = `${bucket} ${key}`;
    const known = this.#sizes.get(id);
    if (known?.counted !== undefined) return known.counted + known.growth;
    const size: TrackedSize = { counted: undefined, growth: 0 };
    this.#sizes.set(id, size);
    this.#buckets.add(bucket);
    return andThen(count(), (counted) => {
      size.counted = counted;
      return counted;
    });
  }

  recordChanges(list: ChangeList): void {
    if (!this.#buckets.has(list.bucket)) return;
    for (const { entry, before, cell } of list.changes) {
      const size = this.#sizes.peek(`${list.bucket} ${splitSetMemberKey(entry.key).key}`);
      if (size) size.growth += Number(hasPermanent(cell)) - Number(hasPermanent(before));
    }
  }

  /** Call it when a copy is dropped, which reports no changes. */
  clear(): void {
    this.#sizes.clear();
    this.#buckets.clear();
  }
}
