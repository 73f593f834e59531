import * as intervals from './intervals.js';
import { digest128, utf8 } from '../base/bytes.js';
import type { OriginId } from '../base/ids.js';
import type { Dot } from './dot.js';
import { type Intervals, NO_INTERVALS } from './intervals.js';
import { rowsToText, ShardedRows } from './sharded-rows.js';

/** A vector with more origins than this is large: it is sharded, and stored and sent as a patch. */
export const MAX_SMALL_ORIGINS = 256;
let maxSmallOrigins = MAX_SMALL_ORIGINS;

/** Only for the simulator, which needs large vectors with few writers. Call it before any vector exists. */
export function setMaxSmallOrigins(origins: number): void {
  maxSmallOrigins = origins;
}

/** Turns one vector into another. */
export interface VectorPatch {
  /** Rows that are new, or that replace the row of the same origin. */
  readonly rows: VersionVector;
  /** Origins whose rows are removed. */
  readonly removed: readonly OriginId[];
}

/**
 * What a replica covers: for each origin the exact intervals of seqs (Parker et al. 1983; with exceptions as
 * in Malkhi and Terry, "Concise version vectors in WinFS", 2005). It is also the seen-set of messages.
 */
export class VersionVector {
  #origins: Map<OriginId, Intervals> | ShardedRows;
  #hash: Uint8Array | undefined;
  /** The lengths of all interval lists together: two for each interval. Every push asks for it. */
  #bounds = 0;

  constructor(rows: Iterable<readonly [OriginId, Intervals]> = []) {
    this.#origins = new Map();
    for (const [origin, set] of rows) this.#set(origin, set);
  }

  /** Exactly these dots; within an origin their seqs strictly fall or strictly rise. Linear time. */
  static fromDots(dots: Iterable<Dot>): VersionVector {
    const lists = new Map<OriginId, number[]>();
    for (const { origin, seq } of dots) {
      const list = lists.get(origin);
      if (list) list.push(seq);
      else lists.set(origin, [seq]);
    }
    return new VersionVector(
      [...lists].map(([origin, list]) => [origin, intervals.fromAscending(ascending(list))] as const),
    );
  }

  /** A copy; interval lists are shared, as they never change. */
  clone(): VersionVector {
    const copy = new VersionVector();
    copy.#origins = this.#origins instanceof Map ? new Map(this.#origins) : this.#origins.clone();
    copy.#bounds = this.#bounds;
    copy.#hash = this.#hash;
    return copy;
  }

  get isLarge(): boolean {
    return this.size > maxSmallOrigins;
  }

  /** At least the rows that differ from those of `other`. Between large vectors, only those. */
  #rowsToCompare(other: VersionVector): Iterable<[OriginId, Intervals]> {
    const [ours, theirs] = [this.#origins, other.#origins];
    return ours instanceof Map || theirs instanceof Map ? ours.entries() : ours.differingFrom(theirs);
  }

  /** The patch that turns `base` into this vector. */
  diff(base: VersionVector): VectorPatch {
    const rows = new VersionVector();
    let added = 0;
    for (const [origin, set] of this.#rowsToCompare(base)) {
      const before = base.get(origin);
      if (before.length === 0) added++;
      if (!intervals.equal(set, before)) rows.#set(origin, set);
    }
    const removed: OriginId[] = [];
    if (base.size + added > this.size)
      for (const [origin] of base.#rowsToCompare(this))
        if (this.get(origin).length === 0) removed.push(origin);
    return { rows, removed };
  }

  /** `diff`, if this vector is large and the patch has fewer than half as many rows. */
  compactDiff(base: VersionVector): VectorPatch | undefined {
    const patch = this.isLarge ? this.diff(base) : undefined;
    return patch && 2 * (patch.rows.size + patch.removed.length) < this.size ? patch : undefined;
  }

  /** A copy of this vector with the patch applied. */
  patched({ rows, removed }: VectorPatch): VersionVector {
    const copy = this.clone();
    for (const origin of removed) copy.removeAll(origin, copy.get(origin));
    copy.replaceRows(rows);
    return copy;
  }

  /** The rows that differ from `former`, an earlier copy of this vector; `undefined` if one was removed. */
  changedSince(former: VersionVector): VersionVector | undefined {
    const { rows, removed } = this.diff(former);
    return removed.length === 0 ? rows : undefined;
  }

  /** Puts these rows in the place of those of the same origins, be they more or less. */
  replaceRows(rows: VersionVector): void {
    for (const [origin, set] of rows.entries()) this.#set(origin, set);
  }

  get size(): number {
    return this.#origins.size;
  }

  get(origin: OriginId): Intervals {
    return this.#origins.get(origin) ?? NO_INTERVALS;
  }

  entries(): IterableIterator<[OriginId, Intervals]> {
    return this.#origins.entries();
  }

  covers(dot: Dot): boolean {
    const set = this.#origins.get(dot.origin);
    return set !== undefined && intervals.has(set, dot.seq);
  }

  add(origin: OriginId, lo: number, hi: number): void {
    this.#set(origin, intervals.add(this.get(origin), lo, hi));
  }

  addAll(origin: OriginId, set: Intervals): void {
    this.#set(origin, intervals.union(this.get(origin), set));
  }

  merge(other: VersionVector): void {
    for (const [origin, set] of other.#rowsToCompare(this)) this.addAll(origin, set);
  }

  #set(origin: OriginId, set: Intervals): void {
    const former = this.get(origin);
    if (set.length === 0 || set === former) return;
    this.#bounds += set.length - former.length;
    this.#origins.set(origin, set);
    this.#hash = undefined;
    if (former.length === 0 && this.isLarge && this.#origins instanceof Map)
      this.#origins = new ShardedRows(this.#origins);
  }

  /** Takes dots out again, which only a store that no longer holds them may do. */
  removeAll(origin: OriginId, set: Intervals): void {
    const former = this.get(origin);
    const rest = intervals.subtract(former, set);
    if (rest.length > 0) return this.#set(origin, rest);
    if (!this.#origins.delete(origin)) return;
    this.#bounds -= former.length;
    this.#hash = undefined;
  }

  /** What this vector covers and `other` does not. */
  minus(other: VersionVector): VersionVector {
    if (this.isLarge && !other.isLarge) {
      const rest = this.clone();
      for (const [origin, set] of other.entries()) rest.removeAll(origin, set);
      return rest;
    }
    const rest = new VersionVector();
    for (const [origin, set] of this.#rowsToCompare(other))
      rest.#set(origin, intervals.subtract(set, other.get(origin)));
    return rest;
  }

  /** What this vector and `other` both cover. */
  intersect(other: VersionVector): VersionVector {
    return this.minus(this.minus(other));
  }

  /** Whether everything covered here is covered by `other`. */
  within(other: VersionVector): boolean {
    if (this.size > other.size) return false;
    for (const [origin, set] of this.#rowsToCompare(other)) {
      if (intervals.subtract(set, other.get(origin)).length > 0) return false;
    }
    return true;
  }

  /** Whether both cover the same. It ends at the first row that differs, and lists that clones share cost nothing. */
  equals(other: VersionVector): boolean {
    if (this.size !== other.size || this.#bounds !== other.#bounds) return false;
    for (const [origin, set] of this.#rowsToCompare(other))
      if (!intervals.equal(set, other.get(origin))) return false;
    return true;
  }

  /** How many dots are covered. */
  count(): number {
    let total = 0;
    for (const [, set] of this.entries()) total += intervals.count(set);
    return total;
  }

  /** How many intervals there are, over all origins: the vector's size in memory and on the wire. */
  intervalCount(): number {
    return this.#bounds / 2;
  }

  /** 16 bytes over the canonical text; for a large vector, over the hashes of its shards. */
  hash(): Uint8Array {
    const rows = this.#origins;
    return (this.#hash ??=
      this.isLarge && rows instanceof ShardedRows ? rows.hash() : digest128(utf8(this.toText())));
  }

  /** The canonical text: `origin:lo-hi,lo-hi;` for each origin, sorted by origin. */
  toText(): string {
    return rowsToText(this.#origins instanceof Map ? this.#origins : new Map(this.entries()));
  }
}

const ascending = (list: number[]): number[] =>
  (list[0] as number) > (list[list.length - 1] as number) ? list.reverse() : list;

/** At least this many writers are remembered, and at most twice as many. */
const MAX_WRITERS = 2048;

/** The writers whose rows of a version vector changed last. Only a hint: no guarantee depends on it. */
export class RecentWriters {
  /** Oldest first. */
  #writers: Set<OriginId>;
  #last: OriginId | undefined;

  /** @param writers newest first */
  constructor(writers: readonly OriginId[] = []) {
    this.#writers = new Set(writers.toReversed());
  }

  add(writer: OriginId): void {
    if (writer === this.#last) return;
    this.#last = writer;
    this.#writers.delete(writer);
    this.#writers.add(writer);
    if (this.#writers.size > 2 * MAX_WRITERS) this.#writers = new Set([...this.#writers].slice(-MAX_WRITERS));
  }

  /** Up to `count` writers, newest first. */
  newest(count: number): OriginId[] {
    return [...this.#writers].slice(-count).reverse();
  }
}
