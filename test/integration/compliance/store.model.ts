import { Buffer } from 'node:buffer';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { type Cell, isPermanent } from '../../../src/model/cell.ts';
import { compareEntries, type Entry, sealEntry } from '../../../src/model/entry.ts';
import { SetHash } from '../../../src/model/state-hash.ts';
import { hashEntry } from '../../tools/hash-entry.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { RANGE_SHIFTS, type RangeLevel } from '../../../src/protocol/hash-tree-blocks.ts';
import type {
  StoreBatch,
  DroppedRow,
  CellChange,
  StoredBucket,
  VectorRow,
  DotOrder,
} from '../../../src/replica/state/store-interface.ts';
import { type BlockHash, RangeHashTree } from '../../../src/replica/state/range-hash-tree.ts';
import type { IndexRange } from '../../../src/model/base/key-range.ts';

export const WRITER_IDS = ['A', 'B', 'C'].map((letter) => letter.repeat(21) as WriterId);

/** The ranges of hash tree blocks for which the store's hashes are compared with the model's. */
const BLOCKS = [
  [0, Number.MAX_SAFE_INTEGER],
  [0, 0],
  [1, 64],
  [3, 2],
  [63, 5000],
] as const;

/** A row of the index that looks up writes by version. */
type DotRow = Pick<Entry, 'seq' | 'stamp' | 'key'>;

/**
 * A write to a key. Its sequence number is the writer's next sequence number plus `skip`. The kinds are:
 * - `replace`: the write replaces all entries of the key
 * - `beside`: the write is added to the key's entries as a sibling
 * - `drop`: nothing is written, and all entries of the key are removed
 */
export interface ModelOp {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  readonly key: string;
  /** The new value, or `null` for a delete. */
  readonly value: string | null;
  readonly kind?: 'replace' | 'beside' | 'drop';
  readonly skip?: number;
  readonly hasContext?: boolean;
}

interface BucketModel {
  readonly cells: Map<string, Cell>;
  readonly vector: VersionVector;
  readonly seqs: Map<WriterId, number>;
  readonly gcWatermark: Map<WriterId, number>;
  droppedUpTo: Stamp;
}

/**
 * A simple model of a store's content. It has no indexes or cached hashes, and computes each result from the
 * entries. It also builds the batches, as a replica would.
 */
export class StoreModel {
  readonly #buckets = new Map<BucketName, BucketModel>();
  clock = 0n as Stamp;

  /** Applies the writes to the model, and returns the equivalent batch for a store. */
  batch(ops: readonly ModelOp[]): StoreBatch {
    const touched = new Set(ops.map((op) => op.bucket));
    return {
      puts: mergeByKey(ops.map((op) => this.#put(op))),
      vectors: [...touched].flatMap((bucket) => this.#vectorRows(bucket)),
      gcWatermarks: [...touched].flatMap((bucket) => this.#watermarkRows(bucket)),
      dropped: [...touched].map((bucket) => this.#droppedRow(bucket)),
      members: [],
      clock: this.clock,
    };
  }

  #put(op: ModelOp): CellChange {
    const { bucket, key, kind = 'replace' } = op;
    const model = this.#bucket(bucket);
    const before = this.get(bucket, key);
    const after: Entry[] = [];
    if (kind !== 'drop') after.push(this.#issueEntry(op, before));
    if (kind === 'beside') after.push(...before);
    after.sort(compareEntries);
    if (kind === 'drop') this.#recordDrop(model, before);
    if (after.length === 0) model.cells.delete(key);
    else model.cells.set(key, after);
    return { bucket, key, before, after };
  }

  #issueEntry({ bucket, writerId, key, value, skip = 0, hasContext = false }: ModelOp, before: Cell): Entry {
    const { seqs, vector } = this.#bucket(bucket);
    const seq = (seqs.get(writerId) ?? 0) + 1 + skip;
    seqs.set(writerId, seq);
    vector.add(writerId, seq, seq);
    this.clock = (this.clock + 1n) as Stamp;
    const context = hasContext ? { context: VersionVector.fromDots(before.slice(0, 1)) } : {};
    return sealEntry({ key, writerId, seq, stamp: this.clock, value, ...context });
  }

  /**
   * Records that all entries of a key were removed. Advances both the GC watermark and `droppedUpTo`, so that
   * the tests check that the store persists both values.
   */
  #recordDrop(model: BucketModel, before: Cell): void {
    for (const { writerId, seq, stamp } of before) {
      const watermark = model.gcWatermark.get(writerId) ?? 0;
      model.gcWatermark.set(writerId, Math.max(seq, watermark));
      if (stamp > model.droppedUpTo) model.droppedUpTo = stamp;
    }
  }

  get(bucket: BucketName, key: string): Cell {
    return this.#buckets.get(bucket)?.cells.get(key) ?? [];
  }

  #entries(bucket: BucketName): Entry[] {
    const cells = this.#buckets.get(bucket)?.cells.values() ?? [];
    return [...cells].flat();
  }

  dots(bucket: BucketName, writerId: WriterId, lo: number, hi: number, order: DotOrder): DotRow[] {
    const rows = this.#entries(bucket)
      .filter((entry) => entry.writerId === writerId && entry.seq >= lo && entry.seq <= hi)
      .sort((a, b) => a.seq - b.seq)
      .map(plainRow);
    return order === 'rising' ? rows : rows.reverse();
  }

  collectable(bucket: BucketName, writerId: WriterId, lo: number, hi: number): DotRow[] {
    const isTombstone = ({ key, seq }: DotRow): boolean =>
      this.get(bucket, key).some(
        (entry) => entry.writerId === writerId && entry.seq === seq && entry.value === null,
      );
    return this.dots(bucket, writerId, lo, hi, 'rising').filter(isTombstone);
  }

  cells(bucket: BucketName, { prefix = '', from = '', to, after, reverse = false }: IndexRange): Cell[] {
    const isInRange = (key: string): boolean => {
      if (!key.startsWith(prefix)) return false;
      if (byBytes(key, from) < 0) return false;
      if (to !== undefined && byBytes(key, to) >= 0) return false;
      if (after === undefined) return true;
      return reverse ? byBytes(key, after) < 0 : byBytes(key, after) > 0;
    };
    const cells = this.#buckets.get(bucket)?.cells ?? [];
    const rows = [...cells]
      .filter(([key]) => isInRange(key))
      .sort(([a], [b]) => byBytes(a, b))
      .map(([, cell]) => cell);
    return reverse ? rows.reverse() : rows;
  }

  #blocks(bucket: BucketName, writerId: WriterId, level: RangeLevel, from: number, to: number): BlockHash[] {
    const sums = new Map<number, SetHash>();
    const live = this.#entries(bucket).filter((entry) => entry.writerId === writerId && isPermanent(entry));
    for (const entry of live.sort((a, b) => a.seq - b.seq)) {
      const seqsPerBlock = 2 ** RANGE_SHIFTS[level];
      const index = Math.floor(entry.seq / seqsPerBlock);
      if (index < from || index > to) continue;
      const sum = sums.get(index) ?? new SetHash();
      sum.add(hashEntry(entry));
      sums.set(index, sum);
    }
    return [...sums].map(([index, sum]) => ({ index, sum: sum.toBytes() }));
  }

  /** Returns the state that a store should report when it is opened, in comparable form. */
  stored(): ComparableState {
    const buckets = new Map<BucketName, ComparableBucket>();
    for (const [name, { cells, droppedUpTo }] of this.#buckets) {
      const permanentCells = [...cells.values()].filter((cell) => cell.some(isPermanent));
      const collectable = this.#entries(name).filter((entry) => !isPermanent(entry));
      buckets.set(name, {
        permanentKeys: permanentCells.length,
        collectable: collectable.length,
        droppedUpTo,
        hashTree: this.#sums(name),
        vector: toVector(this.#vectorRows(name)),
        gcWatermark: toVector(this.#watermarkRows(name)),
      });
    }
    return comparable({ clock: this.clock, buckets });
  }

  /**
   * Returns the hashes of a bucket as text. The result has the total hash, and one `index=hash` list for each
   * combination of writer id and hash tree level.
   */
  #sums(bucket: BucketName): SumsText {
    const total = new SetHash();
    for (const entry of this.#entries(bucket)) {
      if (isPermanent(entry)) total.add(hashEntry(entry));
    }
    return {
      total: total.toText(),
      blocks: blocksText((...range) => this.#blocks(bucket, ...range)),
    };
  }

  #droppedRow(bucket: BucketName): DroppedRow {
    return { bucket, upTo: this.#bucket(bucket).droppedUpTo };
  }

  #vectorRows(bucket: BucketName): VectorRow[] {
    return [...this.#bucket(bucket).vector.entries()].map(([writerId, intervals]) => ({
      bucket,
      writerId,
      intervals,
    }));
  }

  #watermarkRows(bucket: BucketName): VectorRow[] {
    return [...this.#bucket(bucket).gcWatermark].map(([writerId, seq]) => ({
      bucket,
      writerId,
      intervals: [1, seq],
    }));
  }

  #bucket(name: BucketName): BucketModel {
    let model = this.#buckets.get(name);
    if (model === undefined) {
      model = {
        cells: new Map(),
        vector: new VersionVector(),
        seqs: new Map(),
        gcWatermark: new Map(),
        droppedUpTo: 0n as Stamp,
      };
      this.#buckets.set(name, model);
    }
    return model;
  }
}

const toVector = (rows: readonly VectorRow[]): VersionVector =>
  new VersionVector(rows.map(({ writerId, intervals }) => [writerId, intervals] as const));

export interface ComparableState {
  clock: Stamp;
  buckets: unknown[];
}

type ComparableBucket = Omit<StoredBucket, 'hashTree'> & { readonly hashTree: SumsText };

/** @param buckets the buckets of a store or of the model */
export function comparable({
  clock,
  buckets,
}: {
  readonly clock: Stamp;
  readonly buckets: ReadonlyMap<BucketName, StoredBucket | ComparableBucket>;
}): ComparableState {
  const rows = [...buckets].map(([name, bucket]) => {
    const { hashTree: sums, vector, gcWatermark, ...counts } = bucket;
    return {
      name,
      ...counts,
      // Ignore this function. It only searches the stored entries, which are compared separately.
      findSiblingCells: undefined,
      // Ignore the list of recent writers, which is only a hint.
      recentWriters: undefined,
      hashTree: sums instanceof RangeHashTree ? sumsText(sums) : sums,
      vector: vector.toText(),
      gcWatermark: gcWatermark.toText(),
    };
  });
  return { clock, buckets: rows.sort((a, b) => byBytes(a.name, b.name)) };
}

interface SumsText {
  readonly total: string;
  readonly blocks: string;
}

const sumsText = (sums: RangeHashTree): SumsText => ({
  total: sums.total.toText(),
  blocks: blocksText((...range) => sums.blocks(...range)),
});

type Blocks = (writerId: WriterId, level: RangeLevel, from: number, to: number) => Iterable<BlockHash>;

function blocksText(blocks: Blocks): string {
  const rows: string[] = [];
  for (const writerId of WRITER_IDS) {
    for (const level of RANGE_SHIFTS.keys()) {
      for (const [from, to] of BLOCKS) {
        const sums = [...blocks(writerId, level as RangeLevel, from, to)];
        const text = sums.map(({ index, sum }) => `${index}=${Buffer.from(sum).toString('hex')}`);
        rows.push(`${writerId} ${level} ${from}-${to}: ${text.join(' ')}`);
      }
    }
  }
  return rows.join('\n');
}

/** Copies a key's entries into plain objects for comparison, because log entries load their fields lazily. */
export const plain = (cell: Cell): unknown[] => cell.map(plainEntry);

const plainEntry = (entry: Entry): unknown => ({
  key: entry.key,
  dot: `${entry.writerId}.${entry.seq}`,
  stamp: entry.stamp,
  check: entry.check,
  value: entry.value,
  context: entry.context?.toText(),
});

export const plainRow = ({ seq, stamp, key }: DotRow): DotRow => ({ seq, stamp, key });

const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

/**
 * Merges all changes to the same key into one change, which has the `before` of the first change and the
 * `after` of the last.
 */
function mergeByKey(puts: readonly CellChange[]): CellChange[] {
  const byKey = new Map<string, CellChange>();
  for (const put of puts) {
    const id = `${put.bucket} ${put.key}`;
    const first = byKey.get(id) ?? put;
    byKey.set(id, { ...put, before: first.before });
  }
  return [...byKey.values()];
}
