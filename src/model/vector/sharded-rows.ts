/*
 * The rows of a version vector with many writers, split into copy-on-write shards.
 *
 * Most writer ids in a large vector are no longer in use, so their rows never change. Copies of the vector
 * share the shards that hold those rows. Copying, hashing and comparing then only need to process the shards
 * that changed.
 */
import { Buffer } from 'node:buffer';
import { digest128, digestToHex } from '../base/bytes.ts';
import type { WriterId } from '../base/ids.ts';
import { count, equal, type Intervals, NO_INTERVALS, overlaps } from '../base/intervals.ts';

const SHARDS = 128;

export interface Shard {
  readonly rows: Map<WriterId, Intervals>;
  /**
   * The position of this shard in creation order. When two shards are found to be equal, the older shard is
   * kept and shared.
   */
  readonly serial: number;
  /**
   * Whether several vectors may refer to the shard. If so, the shard must be copied before it is modified.
   */
  isShared: boolean;
  /** The hash of the rows, in hex. A string takes less memory than a buffer, and can be the key of a map. */
  hash: string | undefined;
  /** The number of versions in the rows. */
  count: number | undefined;
}

let serials = 0;
const createShard = (rows: Shard['rows']): Shard => ({
  rows,
  serial: serials++,
  isShared: false,
  hash: undefined,
  count: undefined,
});
const EMPTY: Shard = { ...createShard(new Map()), isShared: true };

/** An update looks up one writer id several times in a row. */
const lastLookup = { writerId: '', index: 0 };

function shardIndex(writerId: WriterId): number {
  if (writerId === lastLookup.writerId) return lastLookup.index;
  let sum = 0;
  for (let i = 0; i < writerId.length; i++) sum += writerId.charCodeAt(i);
  lastLookup.writerId = writerId;
  lastLookup.index = sum % SHARDS;
  return lastLookup.index;
}

/** Implements the `Map` methods that `VersionVector` uses. The iteration order is unspecified. */
export class ShardedRows {
  #shards = new Array<Shard>(SHARDS).fill(EMPTY);
  size = 0;

  constructor(rows: Iterable<readonly [WriterId, Intervals]> = []) {
    for (const [writerId, set] of rows) this.set(writerId, set);
  }

  get(writerId: WriterId): Intervals | undefined {
    return (this.#shards[shardIndex(writerId)] as Shard).rows.get(writerId);
  }

  set(writerId: WriterId, set: Intervals): void {
    const rows = this.#writableRows(writerId);
    const sizeBefore = rows.size;
    rows.set(writerId, set);
    this.size += rows.size - sizeBefore;
  }

  delete(writerId: WriterId): boolean {
    if (this.get(writerId) === undefined) return false;
    this.size--;
    return this.#writableRows(writerId).delete(writerId);
  }

  #writableRows(writerId: WriterId): Shard['rows'] {
    const index = shardIndex(writerId);
    let shard = this.#shards[index] as Shard;
    if (shard.isShared) {
      shard = createShard(new Map(shard.rows));
      this.#shards[index] = shard;
    }
    shard.hash = undefined;
    shard.count = undefined;
    return shard.rows;
  }

  *entries(): IterableIterator<[WriterId, Intervals]> {
    for (const { rows } of this.#shards) yield* rows;
  }

  forEach(visit: (set: Intervals, writerId: WriterId) => void): void {
    for (const { rows } of this.#shards) rows.forEach(visit);
  }

  clone(): ShardedRows {
    const copy = new ShardedRows();
    for (const shard of this.#shards) shard.isShared = true;
    copy.#shards = this.#shards.slice();
    copy.size = this.size;
    return copy;
  }

  /**
   * Visits each row of this object that is missing from `other` or differs there. `visit` may replace that row
   * in `other`. As a side effect, equal shards are merged into one shared object, so that the next comparison
   * can skip them.
   */
  forEachDifference(other: ShardedRows, visit: DifferenceVisitor): void {
    for (let i = 0; i < SHARDS; i++) {
      const ours = this.#shards[i] as Shard;
      const theirs = other.#shards[i] as Shard;
      if (ours === theirs) continue;
      const differences = visitDifferences(ours.rows, theirs.rows, visit);
      if (differences > 0 || ours.rows.size !== theirs.rows.size) continue;
      const older = ours.serial < theirs.serial ? ours : theirs;
      older.isShared = true;
      older.hash ??= ours.hash ?? theirs.hash;
      this.#shards[i] = older;
      other.#shards[i] = older;
    }
  }

  /** Whether any version is in both objects. */
  overlaps(other: ShardedRows): boolean {
    return this.#shards.some(({ rows }, i) => haveCommonVersion(rows, (other.#shards[i] as Shard).rows));
  }

  /** Returns the number of shards and rows that a comparison with `other` visits. */
  measureComparison(other: ShardedRows): number {
    let visited = SHARDS;
    for (const [i, ours] of this.#shards.entries()) {
      const theirs = other.#shards[i] as Shard;
      if (ours !== theirs) visited += ours.rows.size + theirs.rows.size;
    }
    return visited;
  }

  /** Replaces each shard with the equal one that `intern` returns. `intern` may keep its argument. */
  internShards(intern: (shard: Shard) => Shard): void {
    for (const shard of this.#shards) shard.isShared = true;
    this.#shards = this.#shards.map(intern);
  }

  /** Returns the number of versions in all rows. */
  count(): number {
    let total = 0;
    for (const shard of this.#shards) {
      shard.count ??= countVersions(shard.rows);
      total += shard.count;
    }
    return total;
  }

  /** Returns a 16-byte hash of the hashes of all shards. */
  hash(): Uint8Array {
    const hashes = this.#shards.map(hashShard);
    return digest128(Buffer.from(hashes.join(''), 'hex'));
  }
}

type Rows = Shard['rows'] | ShardedRows;

export type DifferenceVisitor = (writerId: WriterId, ours: Intervals, theirs: Intervals) => void;

/** Visits each row of `ours` that is missing from `theirs` or differs there. Returns their number. */
export function visitDifferences(ours: Rows, theirs: Rows, visit: DifferenceVisitor): number {
  let differences = 0;
  ours.forEach((set, writerId) => {
    const theirSet = theirs.get(writerId) ?? NO_INTERVALS;
    if (equal(set, theirSet)) return;
    differences++;
    visit(writerId, set, theirSet);
  });
  return differences;
}

export function haveCommonVersion(a: Rows, b: Rows): boolean {
  if (a.size > b.size) return haveCommonVersion(b, a);
  for (const [writerId, set] of a.entries()) {
    const otherSet = b.get(writerId);
    if (otherSet && overlaps(set, otherSet)) return true;
  }
  return false;
}

export function hashShard(shard: Shard): string {
  shard.hash ??= digestToHex(rowsToText(shard.rows));
  return shard.hash;
}

export function countVersions(rows: ReadonlyMap<WriterId, Intervals>): number {
  let total = 0;
  for (const set of rows.values()) total += count(set);
  return total;
}

/** The canonical text of rows: `writerId:lo-hi,lo-hi;` for each writer id, sorted by writer id. */
export function rowsToText(rows: ReadonlyMap<WriterId, Intervals>): string {
  let text = '';
  for (const writerId of [...rows.keys()].sort()) {
    const set = rows.get(writerId) as Intervals;
    text += `${writerId}:`;
    for (let i = 0; i < set.length; i += 2) {
      if (i > 0) text += ',';
      text += `${set[i]}-${set[i + 1]}`;
    }
    text += ';';
  }
  return text;
}
