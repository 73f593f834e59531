import { toHex } from '../../model/base/bytes.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { hashShard, type Shard } from '../../model/vector/sharded-rows.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';

/** The list of shards of a large vector takes about as much memory as this many intervals. */
const SHARD_LIST_INTERVALS = 16;

interface Pooled<T> {
  readonly value: T;
  readonly intervals: number;
  references: number;
}

/**
 * Stores and counts the rows that member records have in common only once. Members differ in the rows of
 * active writers, but all announce the same rows for past writers.
 *
 * The unit of sharing is a small vector, or one shard of a large vector. Each unit has a reference count.
 */
export class RowPool {
  readonly #vectors = new Map<string, Pooled<VersionVector>>();
  readonly #shards = new Map<string, Pooled<Shard>>();
  #intervalCount = 0;

  /** The number of intervals in memory. */
  get intervalCount(): number {
    return this.#intervalCount;
  }

  /** Returns an equal record that uses the pooled rows. The caller must never modify its vectors. */
  add(record: MemberRecord): MemberRecord {
    let { vectors } = record;
    for (const [i, [bucket, vector]] of record.vectors.entries()) {
      const pooled = this.#countVector(1, vector);
      if (pooled !== vector) vectors = vectors.with(i, [bucket, pooled]);
    }
    return vectors === record.vectors ? record : { ...record, vectors };
  }

  /** Reverts one `add` of an equal record. */
  remove({ vectors }: MemberRecord): void {
    for (const [, vector] of vectors) this.#countVector(-1, vector);
  }

  /** Returns by how much `intervalCount` would grow if `next` replaced `previous`. */
  measureGrowth(previous: MemberRecord | undefined, next: MemberRecord): number {
    const before = this.#intervalCount;
    this.add(next);
    if (previous) this.remove(previous);
    const growth = this.#intervalCount - before;
    if (previous) this.add(previous);
    this.remove(next);
    return growth;
  }

  #countVector(by: 1 | -1, vector: VersionVector): VersionVector {
    if (vector.isShort) {
      this.#intervalCount += by * vector.intervalCount();
      return vector;
    }
    if (!vector.isLarge) {
      return this.#count(by, this.#vectors, toHex(vector.hash()), () => poolVector(vector));
    }
    this.#intervalCount += by * SHARD_LIST_INTERVALS;
    vector.internShards((shard) => this.#count(by, this.#shards, hashShard(shard), () => poolShard(shard)));
    return vector;
  }

  #count<T>(by: 1 | -1, pool: Map<string, Pooled<T>>, hash: string, create: () => Pooled<T>): T {
    const pooled = getOrCreate(pool, hash, create);
    if (pooled.references === 0) this.#intervalCount += pooled.intervals;
    pooled.references += by;
    if (pooled.references === 0) {
      this.#intervalCount -= pooled.intervals;
      pool.delete(hash);
    }
    return pooled.value;
  }
}

function poolVector(value: VersionVector): Pooled<VersionVector> {
  return { value, intervals: value.intervalCount(), references: 0 };
}

function poolShard(value: Shard): Pooled<Shard> {
  let intervals = 0;
  for (const set of value.rows.values()) intervals += set.length / 2;
  return { value, intervals, references: 0 };
}
