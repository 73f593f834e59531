import { getOrCreate } from '../base/collections.ts';
import * as intervals from '../base/intervals.ts';
import { digest128, utf8 } from '../base/bytes.ts';
import type { WriterId } from '../base/ids.ts';
import type { Dot } from './dot.ts';
import { type Intervals, NO_INTERVALS } from '../base/intervals.ts';
import {
  countVersions,
  type DifferenceVisitor,
  haveCommonVersion,
  rowsToText,
  type Shard,
  ShardedRows,
  visitDifferences,
} from './sharded-rows.ts';

/**
 * Above this many writer ids, a vector counts as large. Large vectors are sharded in memory, and are stored
 * and sent as patches.
 */
export const MAX_SMALL_WRITER_IDS = 256;
let maxSmallWriterIds = MAX_SMALL_WRITER_IDS;

/**
 * Lowers the threshold, in writer ids, above which a vector counts as large. This lets the simulator test
 * large vectors with few writers. Call this function before creating any vector.
 */
export function setMaxSmallWriterIds(writerIds: number): void {
  maxSmallWriterIds = writerIds;
}

/** A vector with at most this many writer ids is too short to be worth sharing, or storing as a patch. */
const MAX_SHORT_WRITER_IDS = 16;

/** The changes that turn one vector into another. */
export interface VectorPatch {
  /** Rows that are new, or that replace the row of the same writer id. */
  readonly rows: VersionVector;
  /** The writer ids whose rows are removed. */
  readonly removed: readonly WriterId[];
}

/**
 * A set of write versions, stored as intervals of sequence numbers per writer id. A replica uses it to record
 * which writes it has received, and to detect duplicates. Based on Parker et al. 1983, extended to allow gaps
 * as in Malkhi and Terry, "Concise version vectors in WinFS", 2005.
 */
export class VersionVector {
  #rows: Map<WriterId, Intervals> | ShardedRows;
  #hash: Uint8Array | undefined;
  /**
   * The total number of interval bounds (two per interval). Cached because it is read for every push message.
   */
  #boundCount = 0;
  #revision = 0;

  constructor(rows: Iterable<readonly [WriterId, Intervals]> = []) {
    this.#rows = new Map();
    for (const [writerId, set] of rows) this.#set(writerId, set);
  }

  /** Builds a vector from dots in any order. It takes linear time if each writer's dots are sorted. */
  static fromDots(dots: Iterable<Dot>): VersionVector {
    const lists = new Map<WriterId, number[]>();
    for (const { writerId, seq } of dots) getOrCreate(lists, writerId, () => []).push(seq);
    const vector = new VersionVector();
    for (const [writerId, seqs] of lists) {
      seqs.sort((a, b) => a - b);
      vector.#set(writerId, intervals.fromAscending(seqs));
    }
    return vector;
  }

  /**
   * Returns a copy of this vector. The interval lists are immutable, so they are shared instead of copied.
   */
  clone(): VersionVector {
    const copy = new VersionVector();
    copy.#rows = this.#rows instanceof Map ? new Map(this.#rows) : this.#rows.clone();
    copy.#boundCount = this.#boundCount;
    copy.#hash = this.#hash;
    return copy;
  }

  /** Rises with every change, so a caller can tell whether an earlier comparison still holds. */
  get revision(): number {
    return this.#revision;
  }

  get isShort(): boolean {
    return this.size <= MAX_SHORT_WRITER_IDS && !this.isLarge;
  }

  get isLarge(): boolean {
    return this.size > maxSmallWriterIds;
  }

  /** Visits each row of this vector that is missing from `other` or differs there. */
  #forEachDifference(other: VersionVector, visit: DifferenceVisitor): void {
    const ours = this.#rows;
    const theirs = other.#rows;
    if (ours instanceof Map || theirs instanceof Map) visitDifferences(ours, theirs, visit);
    else ours.forEachDifference(theirs, visit);
  }

  /** Returns the approximate number of rows that a comparison with `other` visits. */
  measureComparison(other: VersionVector | undefined): number {
    if (!other) return this.size;
    if (this.#rows instanceof Map || other.#rows instanceof Map) return this.size + other.size;
    return this.#rows.measureComparison(other.#rows);
  }

  /** See `ShardedRows.internShards`. Only a large vector is certain to have shards. */
  internShards(intern: (shard: Shard) => Shard): void {
    if (this.#rows instanceof ShardedRows) this.#rows.internShards(intern);
  }

  /** The patch that turns `base` into this vector. */
  diff(base: VersionVector): VectorPatch {
    const rows = new VersionVector();
    let added = 0;
    this.#forEachDifference(base, (writerId, set, before) => {
      if (before.length === 0) added++;
      rows.#set(writerId, set, NO_INTERVALS);
    });
    const removed: WriterId[] = [];
    const hasRemovedRows = base.size + added > this.size;
    if (hasRemovedRows) {
      base.#forEachDifference(this, (writerId, _, after) => {
        if (after.length === 0) removed.push(writerId);
      });
    }
    return { rows, removed };
  }

  /** Returns `diff(base)`, unless this vector is short or the patch is at least half its size. */
  compactDiff(base: VersionVector): VectorPatch | undefined {
    if (this.isShort) return undefined;
    // At least half of the rows would be new.
    if (base.size <= this.size / 2) return undefined;
    const patch = this.diff(base);
    const patchSize = patch.rows.size + patch.removed.length;
    return patchSize < this.size / 2 ? patch : undefined;
  }

  /** A copy of this vector with the patch applied. */
  patched({ rows, removed }: VectorPatch): VersionVector {
    const copy = this.clone();
    for (const writerId of removed) copy.removeAll(writerId, copy.get(writerId));
    copy.replaceRows(rows);
    return copy;
  }

  /** Replaces this vector's row for each writer id in `rows`, even if the new row contains fewer versions. */
  replaceRows(rows: VersionVector): void {
    for (const [writerId, set] of rows.entries()) {
      // An unchanged shard stays shared.
      if (!intervals.equal(set, this.get(writerId))) this.#set(writerId, set);
    }
  }

  get size(): number {
    return this.#rows.size;
  }

  get(writerId: WriterId): Intervals {
    return this.#rows.get(writerId) ?? NO_INTERVALS;
  }

  entries(): IterableIterator<[WriterId, Intervals]> {
    return this.#rows.entries();
  }

  /** Visits each row. That is faster than `entries`. */
  forEach(visit: (set: Intervals, writerId: WriterId) => void): void {
    this.#rows.forEach(visit);
  }

  covers(dot: Dot): boolean {
    const set = this.#rows.get(dot.writerId);
    return set !== undefined && intervals.has(set, dot.seq);
  }

  add(writerId: WriterId, lo: number, hi: number): void {
    this.#set(writerId, intervals.add(this.get(writerId), lo, hi));
  }

  addAll(writerId: WriterId, set: Intervals): void {
    const former = this.get(writerId);
    this.#set(writerId, intervals.union(former, set), former);
  }

  merge(other: VersionVector): void {
    if (other.isLarge && this.#rows instanceof Map) {
      // Share the shards of the large vector, and add the few rows of this one.
      const ownRows = this.#rows;
      this.#copyFrom(other);
      for (const [writerId, set] of ownRows) this.addAll(writerId, set);
      return;
    }
    // Sharing the shards saves updating them now, and comparing and hashing them later.
    const isSuperset = other.isLarge && this.within(other);
    if (isSuperset) return this.#copyFrom(other);
    other.#forEachDifference(this, (writerId, set, former) => {
      this.#set(writerId, intervals.union(former, set), former);
    });
  }

  #copyFrom(other: VersionVector): void {
    this.#rows = other.clone().#rows;
    this.#boundCount = other.#boundCount;
    this.#hash = other.#hash;
    this.#revision++;
  }

  /** @param former the current row, if the caller already has it */
  #set(writerId: WriterId, set: Intervals, former = this.get(writerId)): void {
    if (set.length === 0 || set === former) return;
    this.#boundCount += set.length - former.length;
    this.#rows.set(writerId, set);
    this.#hash = undefined;
    this.#revision++;
    const hasGrownLarge = former.length === 0 && this.isLarge;
    if (hasGrownLarge && this.#rows instanceof Map) {
      this.#rows = new ShardedRows(this.#rows);
    }
  }

  /** Removes versions. A store may remove a version only if it no longer holds that write. */
  removeAll(writerId: WriterId, set: Intervals): void {
    const former = this.get(writerId);
    const rest = intervals.subtract(former, set);
    if (rest.length > 0) {
      this.#set(writerId, rest, former);
      return;
    }
    if (!this.#rows.delete(writerId)) return;
    this.#boundCount -= former.length;
    this.#revision++;
    this.#hash = undefined;
  }

  /** Returns the versions that are in this vector but not in `other`. */
  minus(other: VersionVector): VersionVector {
    if (this.isLarge && !other.isLarge) {
      const rest = this.clone();
      for (const [writerId, set] of other.entries()) rest.removeAll(writerId, set);
      return rest;
    }
    const rest = new VersionVector();
    this.#forEachDifference(other, (writerId, ours, theirs) => {
      rest.#set(writerId, intervals.subtract(ours, theirs), NO_INTERVALS);
    });
    return rest;
  }

  /** Returns the versions that are in both vectors. */
  intersect(other: VersionVector): VersionVector {
    // Start from the small vector, so that the cost does not depend on the large one.
    if (this.isLarge && !other.isLarge) return other.intersect(this);
    const onlyHere = this.minus(other);
    return this.minus(onlyHere);
  }

  /** Whether any version is in both vectors. */
  overlaps(other: VersionVector): boolean {
    if (this.#rows instanceof Map || other.#rows instanceof Map) {
      return haveCommonVersion(this.#rows, other.#rows);
    }
    return this.#rows.overlaps(other.#rows);
  }

  /** Whether `other` contains every version in this vector. */
  within(other: VersionVector): boolean {
    if (this.size > other.size) return false;
    let isWithin = true;
    this.#forEachDifference(other, (_, ours, theirs) => {
      isWithin &&= intervals.within(ours, theirs);
    });
    return isWithin;
  }

  /**
   * Whether both vectors contain the same versions. An interval list is not compared if both vectors refer to
   * the same list object.
   */
  equals(other: VersionVector): boolean {
    if (this.size !== other.size || this.#boundCount !== other.#boundCount) return false;
    let isEqual = true;
    this.#forEachDifference(other, () => {
      isEqual = false;
    });
    return isEqual;
  }

  /** Returns the number of versions in this vector. */
  count(): number {
    return this.#rows instanceof Map ? countVersions(this.#rows) : this.#rows.count();
  }

  /** Returns the number of versions that are in this vector but not in `other`. */
  countMissingFrom(other: VersionVector): number {
    if (other.size === 0) return this.count();
    let total = 0;
    this.#forEachDifference(other, (_, ours, theirs) => {
      total += intervals.count(intervals.subtract(ours, theirs));
    });
    return total;
  }

  /**
   * Returns the total number of intervals across all writer ids. This number determines the vector's size in
   * memory and on the wire.
   */
  intervalCount(): number {
    return this.#boundCount / 2;
  }

  /**
   * Returns a 16-byte hash of the vector's canonical text. For a large vector, the result is computed from
   * the hashes of its shards instead.
   */
  hash(): Uint8Array {
    this.#hash ??= this.#computeHash();
    return this.#hash;
  }

  #computeHash(): Uint8Array {
    const rows = this.#rows;
    if (this.isLarge && rows instanceof ShardedRows) return rows.hash();
    return digest128(utf8(this.toText()));
  }

  /** The canonical text: `writerId:lo-hi,lo-hi;` for each writer id, sorted by writer id. */
  toText(): string {
    const rows = this.#rows instanceof Map ? this.#rows : new Map(this.entries());
    return rowsToText(rows);
  }
}

/**
 * The number of recent writer ids that `RecentWriters` is guaranteed to remember. It may hold up to four times as
 * many.
 */
const MAX_WRITERS = 2048;

/**
 * Tracks the writers whose rows in the version vector changed most recently. Used only as an optimisation, so
 * correctness does not depend on it.
 */
export class RecentWriters {
  /** Oldest first. */
  #writers: Set<WriterId>;
  /** Later writers, oldest first. A join adds thousands, and appending is cheaper than reordering the set. */
  readonly #appended: WriterId[] = [];
  #last: WriterId | undefined;

  /** @param writers newest first */
  constructor(writers: readonly WriterId[] = []) {
    this.#writers = new Set(writers.toReversed());
  }

  add(writer: WriterId): void {
    if (writer === this.#last) return;
    this.#last = writer;
    if (this.#writers.size <= MAX_SMALL_WRITER_IDS) return this.#moveToEnd(writer);
    this.#appended.push(writer);
    if (this.#appended.length > 2 * MAX_WRITERS) this.#applyAppended();
  }

  #moveToEnd(writer: WriterId): void {
    this.#writers.delete(writer);
    this.#writers.add(writer);
  }

  #applyAppended(): void {
    for (const writer of this.#appended.splice(0)) this.#moveToEnd(writer);
    if (this.#writers.size > 2 * MAX_WRITERS) {
      const newest = [...this.#writers].slice(-MAX_WRITERS);
      this.#writers = new Set(newest);
    }
  }

  addAll(dots: VersionVector): void {
    // The rows have no order, so an arbitrary part of them would displace all truly recent writers.
    if (dots.size > MAX_WRITERS) return;
    dots.forEach((_, writer) => this.add(writer));
  }

  /** Up to `count` writers, newest first. */
  newest(count: number): WriterId[] {
    const newest = new Set<WriterId>();
    for (const writer of [...this.#writers, ...this.#appended].reverse()) {
      if (newest.size === count) break;
      newest.add(writer);
    }
    return [...newest];
  }
}

/** Returns the total number of intervals in the vectors of several buckets. */
export function countBucketIntervals(buckets: Iterable<{ readonly vector: VersionVector }>): number {
  let total = 0;
  for (const { vector } of buckets) total += vector.intervalCount();
  return total;
}
