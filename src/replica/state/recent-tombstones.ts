import { copyOf } from '../../model/base/bytes.js';
import type { Entry } from '../../model/entry.js';
import { atMost } from '../../model/vector/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';

/** Deletes that are remembered at least, and no more than twice as many. */
const LEAST = 5_000;
export const MAX_FORGOTTEN = 2 * LEAST;

/**
 * The tombstones of a bucket that were dropped lately, for those who ask what has changed: a floor says that there were some,
 * not of which keys. Peers do without: they compare. It is in memory only, so a restart leaves what the floor says.
 */
export class Forgotten {
  /** Among these dots are deletes of which nobody knows here any more what they deleted. */
  readonly unknown: VersionVector;
  #list: Entry[] = [];
  /** How many were taken off the list. */
  #former = 0;

  /** @param floor of the bucket, as it was stored */
  constructor(floor: VersionVector) {
    this.unknown = floor.clone();
  }

  /** The number of tombstones in the list. */
  get size(): number {
    return this.#list.length;
  }

  /** How many there ever were. */
  get count(): number {
    return this.#former + this.#list.length;
  }

  /** Whether all but the first `count` are remembered. */
  remembersAfter(count: number): boolean {
    return count >= this.#former;
  }

  /** Those that are remembered, without the first `count` that there were. */
  after(count: number): readonly Entry[] {
    return this.#list.slice(Math.max(0, count - this.#former));
  }

  /** @param floor of the bucket: it names what was dropped before */
  add({ key, origin, seq, stamp, check }: Entry, floor: VersionVector): void {
    this.#list.push({ key: copyOf(key), origin, seq, stamp, check, value: null });
    if (this.#list.length < MAX_FORGOTTEN) return;
    // One by one they would leave gaps without end.
    for (const old of this.#list.splice(0, LEAST))
      this.unknown.addAll(old.origin, atMost(floor.get(old.origin), old.seq));
    this.#former += LEAST;
  }
}
