import { atMost } from '../../model/base/intervals.ts';
import { type ForgottenRemovals, MAX_REMOVALS, type Removal, type RemovalList } from '../../model/removal.ts';
import { createStamp, type Stamp } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { RemovalChange } from './store-interface.ts';

/** The history is also full if its keys have this many characters. */
const MAX_KEY_CHARACTERS = 10 * 2 ** 20;
/** Limits the keys in one result of `select`, so that it fits in a message beside the largest batch. */
const MAX_SELECTED_CHARACTERS = 2 ** 21;

/**
 * Remembers the keys of a bucket's last collected tombstones and expired values, so that a change feed can
 * still report them. The history is stored with the bucket, and deltas carry it to other copies. It has no
 * effect on replicated data. See "Removal history" in docs/internals/replication.md.
 *
 * Change it only through `Turn.editRemovals`, which stores the change.
 */
export class RemovalHistory {
  readonly #gcWatermark: VersionVector;
  readonly #list: Removal[];
  readonly #adopted = new WeakSet<Removal>();
  #forgotten: ForgottenRemovals;
  #trimmedCount = 0;
  #keyCharacters: number;
  /** No remembered removal has a later timestamp. */
  #latestStamp = createStamp(0);
  /** The values of `count` and `forgotten` when the history was last stored. */
  #storedCount: number;
  #storedForgotten: ForgottenRemovals | undefined;
  /** The first `count` removals stay in memory. For the store and for other peers, they are `forgotten`. */
  #memoryOnly: { readonly count: number; readonly forgotten: ForgottenRemovals } | undefined;

  /** @param gcWatermark the bucket's GC watermark, which the caller keeps up to date */
  constructor(gcWatermark: VersionVector, stored?: RemovalList) {
    this.#gcWatermark = gcWatermark;
    this.#list = stored ? [...stored.removals] : [];
    for (const { stamp } of this.#list) {
      if (stamp > this.#latestStamp) this.#latestStamp = stamp;
    }
    this.#forgotten = stored?.forgotten ?? { dots: gcWatermark.clone(), expiredUpTo: 0 };
    this.#keyCharacters = countKeyCharacters(this.#list);
    this.#storedCount = this.#list.length;
    this.#storedForgotten = stored?.forgotten;
  }

  get forgotten(): ForgottenRemovals {
    return this.#forgotten;
  }

  /** The number of remembered removals. */
  get size(): number {
    return this.#list.length;
  }

  /** The number of remembered removals that the store has too. */
  get storedSize(): number {
    return Math.min(this.size, this.count - this.memoryOnlyCount);
  }

  /** The value of `count` at the last `keepOnlyInMemory`. */
  get memoryOnlyCount(): number {
    return this.#memoryOnly?.count ?? 0;
  }

  /** The number of removals that this object has ever held. */
  get count(): number {
    return this.#trimmedCount + this.#list.length;
  }

  /** Returns whether the history still holds every removal that follows the first `count`. */
  remembersAfter(count: number): boolean {
    return count >= this.#trimmedCount;
  }

  /** Returns the remembered removals that follow the first `count`. */
  after(count: number): readonly Removal[] {
    return this.#list.slice(Math.max(0, count - this.#trimmedCount));
  }

  /** Whether a remembered removal of the key has this timestamp or a later one. */
  hasRemovalSince(key: string, stamp: Stamp): boolean {
    if (stamp > this.#latestStamp) return false;
    return this.#list.some((removal) => removal.key === key && removal.stamp >= stamp);
  }

  add(removal: Removal): void {
    if (removal.stamp > this.#latestStamp) this.#latestStamp = removal.stamp;
    this.#list.push(removal);
    this.#keyCharacters += removal.key.length;
    if (this.#list.length < MAX_REMOVALS && this.#keyCharacters < MAX_KEY_CHARACTERS) return;
    const trimmed = this.#list.splice(0, this.#list.length / 2);
    this.#keyCharacters -= countKeyCharacters(trimmed);
    this.#forgotten = this.#summarize(trimmed, this.#forgotten);
    this.#trimmedCount += trimmed.length;
  }

  /** Records that the bucket covers removals whose keys this peer never knew. */
  addForgotten(added: ForgottenRemovals): void {
    if (added.dots.size > 0) this.#forgotten = mergeForgotten(this.#forgotten, added);
  }

  /**
   * Keeps the keys of the present removals out of the store and out of deltas. The feeds of this peer still report
   * them, until it restarts.
   */
  keepOnlyInMemory(): void {
    const removals = this.after(this.memoryOnlyCount);
    this.#memoryOnly = {
      count: this.count,
      forgotten: this.#summarize(removals, this.#getSharedForgotten()),
    };
    this.#storedForgotten = undefined;
  }

  /** Returns what the store and other peers must treat as forgotten. */
  #getSharedForgotten(): ForgottenRemovals {
    return this.#memoryOnly ? mergeForgotten(this.#forgotten, this.#memoryOnly.forgotten) : this.#forgotten;
  }

  /**
   * Returns the part of the history that belongs to the claims of a delta chunk, unless it is empty.
   * @param known the versions whose removals the receiver does not need
   */
  select(claims: VersionVector, known?: VersionVector): RemovalList | undefined {
    if (!claims.overlaps(this.#gcWatermark)) return undefined;
    const shared = this.after(this.memoryOnlyCount);
    const removals = shared.filter((removal) => claims.covers(removal) && !known?.covers(removal));
    // Keep the newest removals that fit, and report the older ones as forgotten.
    const omitted = removals.splice(0, countExcess(removals));
    const { dots, expiredUpTo } = this.#summarize(omitted, this.#getSharedForgotten());
    const forgotten = { dots: dots.intersect(claims), expiredUpTo };
    return removals.length > 0 || forgotten.dots.size > 0 ? { removals, forgotten } : undefined;
  }

  /**
   * Adds the result of another peer's `select`.
   * @param dots the claims that are new to this peer. Removals of other versions are ignored.
   * @param now caps the expiry times, because a future time would expire every feed cursor
   */
  adopt({ removals, forgotten }: RemovalList, dots: VersionVector, now: number): void {
    this.addForgotten({
      dots: forgotten.dots.intersect(dots),
      expiredUpTo: Math.min(forgotten.expiredUpTo, now),
    });
    for (const removal of removals) {
      if (!dots.covers(removal)) continue;
      const adopted = { ...removal, expiredAt: Math.min(removal.expiredAt, now) };
      this.#adopted.add(adopted);
      this.add(adopted);
    }
  }

  /** Whether `adopt` has added a removal since the store was opened. */
  isAdopted(removal: Removal): boolean {
    return this.#adopted.has(removal);
  }

  /** Returns what has changed since the previous call. The caller must store it. */
  takeChange(): Omit<RemovalChange, 'bucket'> {
    const added = this.after(Math.max(this.#storedCount, this.memoryOnlyCount));
    const forgotten = this.#forgotten === this.#storedForgotten ? undefined : this.#getSharedForgotten();
    this.#storedCount = this.count;
    this.#storedForgotten = this.#forgotten;
    return { added, size: this.storedSize, forgotten };
  }

  /** Returns `forgotten`, extended by `removals`. */
  #summarize(removals: readonly Removal[], forgotten: ForgottenRemovals): ForgottenRemovals {
    const dots = forgotten.dots.clone();
    let { expiredUpTo } = forgotten;
    for (const { writerId, seq, expiredAt } of removals) {
      // Add a whole range, because single versions would leave an unbounded number of gaps.
      dots.addAll(writerId, atMost(this.#gcWatermark.get(writerId), seq));
      expiredUpTo = Math.max(expiredUpTo, expiredAt);
    }
    return { dots, expiredUpTo };
  }
}

const countKeyCharacters = (removals: readonly Removal[]): number =>
  removals.reduce((sum, { key }) => sum + key.length, 0);

function mergeForgotten(a: ForgottenRemovals, b: ForgottenRemovals): ForgottenRemovals {
  const dots = a.dots.clone();
  dots.merge(b.dots);
  return { dots, expiredUpTo: Math.max(a.expiredUpTo, b.expiredUpTo) };
}

/** Counts the oldest removals that must be left out for the keys of the others to fit in a message. */
function countExcess(removals: readonly Removal[]): number {
  let characters = 0;
  for (let i = removals.length - 1; i >= 0; i--) {
    characters += (removals[i] as Removal).key.length;
    if (characters > MAX_SELECTED_CHARACTERS) return i + 1;
  }
  return 0;
}
