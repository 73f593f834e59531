import { fnv1a } from './hashes.ts';

/** A map is split into shards when it reaches this number of entries. */
const MAX_UNSHARDED = 2 ** 13;
const SHARD_COUNT = 256;
/**
 * Sets the pace at which deletes trigger shard rebuilds: on average, this many entries are copied for each
 * delete. At this rate, every shard is rebuilt once by the time an eighth of the entries have been deleted.
 */
const COPIES_PER_DELETE = 8;

/**
 * A map with string keys that can hold any number of entries, and that grows in small steps.
 *
 * A plain `Map` throws at 2^24 entries. It also grows by doubling its table in a single allocation (58 MB at
 * a million entries), which can crash a process whose heap is nearly full.
 *
 * The iteration order is deterministic but unspecified. If the map changes during an iteration, the iterator
 * still yields each key that was neither added nor deleted exactly once.
 */
export class ShardedMap<V> {
  #shards = [new Map<string, V>()];
  #size = 0;
  /** The deletes since a shard was last rebuilt whose room no new key has taken. */
  #deletes = 0;
  #nextRebuilt = 0;

  get size(): number {
    return this.#size;
  }

  get(key: string): V | undefined {
    return this.#findShard(key).get(key);
  }

  set(key: string, value: V): void {
    const shard = this.#findShard(key);
    const before = shard.size;
    shard.set(key, value);
    const added = shard.size - before;
    this.#size += added;
    this.#deletes = Math.max(0, this.#deletes - added);
    const mustSplit = this.#shards.length === 1 && shard.size >= MAX_UNSHARDED;
    if (!mustSplit) return;
    this.#shards = Array.from({ length: SHARD_COUNT }, () => new Map<string, V>());
    for (const [oldKey, oldValue] of shard) this.#findShard(oldKey).set(oldKey, oldValue);
  }

  delete(key: string): boolean {
    const isDeleted = this.#findShard(key).delete(key);
    if (!isDeleted) return false;
    this.#size--;
    if (this.#shards.length > 1) this.#shrink();
    return true;
  }

  /**
   * Rebuilds the shards one at a time, to free memory after deletes. A `Map` does not shrink by itself until
   * it is only a quarter full.
   */
  #shrink(): void {
    const shard = this.#shards[this.#nextRebuilt] as Map<string, V>;
    this.#deletes++;
    if (this.#deletes * COPIES_PER_DELETE < shard.size) return;
    this.#shards[this.#nextRebuilt] = new Map(shard);
    this.#nextRebuilt = (this.#nextRebuilt + 1) % SHARD_COUNT;
    this.#deletes = 0;
  }

  *[Symbol.iterator](): Iterator<[string, V]> {
    for (const shard of this.#shards) yield* shard;
  }

  #findShard(key: string): Map<string, V> {
    const shards = this.#shards;
    const index = shards.length === 1 ? 0 : chooseShard(key);
    return shards[index] as Map<string, V>;
  }
}

/**
 * Picks the shard for a key by its FNV-1a hash. The hash ignores the key's last UTF-16 code unit, so that
 * consecutive keys map to the same shard. That shard is then likely to be in the CPU cache.
 */
function chooseShard(key: string): number {
  // Multiplicative hashing: a prime near 2^32 divided by the golden ratio spreads the hashes evenly.
  const goldenPrime = 0x9e3779b1;
  const uint32Range = 2 ** 32;
  const hash = fnv1a(key, key.length - 1);
  const unsignedHash = Math.imul(hash, goldenPrime) >>> 0;
  const uniform = unsignedHash / uint32Range;
  // Skew the distribution, so that the first shard gets twice as many keys as the last. If the shards were
  // equally large, they would all double their hash tables at the same time.
  // The curve x * (x + 2) maps [0, 1) to [0, 3), and is twice as steep at its end as at its start.
  const skewed = uniform * (uniform + 2);
  const skewedRange = 3;
  return Math.floor((SHARD_COUNT * skewed) / skewedRange);
}
