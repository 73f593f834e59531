import { compareUtf8 } from '../src/model/base/compare-utf8.ts';
import type { BucketName, WriterId, PeerId } from '../src/model/base/ids.ts';
import { type Cell, EMPTY_CELL, isPermanent, without } from '../src/model/cell.ts';
import type { Entry } from '../src/model/entry.ts';
import { STAMP_ZERO } from '../src/model/timestamp.ts';
import {
  type StoreBatch,
  type StoredState,
  type DotOrder,
  type StoreView,
  wipesBucket,
} from '../src/replica/state/store-interface.ts';
import { toKeyBounds, type IndexRange } from '../src/model/base/key-range.ts';
import type { SimStore } from './sim-store.ts';

/** The current writes, indexed by key (`cells`) and by version (`dots`). */
interface Rows {
  readonly cells: Map<string, Cell>;
  /**
   * For each writer, an array of its writes, indexed by sequence number. An array works well because few
   * sequence numbers are missing.
   */
  readonly dots: Map<WriterId, (Entry | undefined)[]>;
}

/**
 * A fast, non-durable store for simulations of about 1,000 peers. It sorts keys and lists tombstones only on
 * demand, because such simulations rarely need either. It discards data that would only be needed after a
 * restart.
 */
export class SimMemoryStore implements SimStore, StoreView {
  initial: StoredState;
  readonly #buckets = new Map<BucketName, Rows>();

  constructor(ids: { readonly peerId: PeerId; readonly writerId: WriterId }) {
    this.initial = {
      ...ids,
      clock: STAMP_ZERO,
      buckets: new Map(),
      addresses: [],
      members: [],
      isPartial: false,
    };
  }

  get view(): StoreView {
    return this;
  }

  /** Calls `done` immediately, because there is no disk. */
  whenFlushed(done: () => void): void {
    done();
  }

  close(): void {
    return undefined;
  }

  end(): void {
    return undefined;
  }

  salvage(): undefined {
    return undefined;
  }

  forgetSalvage(): void {
    return undefined;
  }

  #rows(bucket: BucketName): Rows {
    let rows = this.#buckets.get(bucket);
    if (!rows) {
      rows = { cells: new Map(), dots: new Map() };
      this.#buckets.set(bucket, rows);
    }
    return rows;
  }

  commit(batch: StoreBatch): void {
    for (const row of batch.copies ?? []) {
      if (wipesBucket(row)) this.#buckets.delete(row.bucket);
    }
    for (const { bucket, key, before, after } of batch.puts) {
      const { cells, dots } = this.#rows(bucket);
      if (after.length > 0) cells.set(key, after);
      else cells.delete(key);
      for (const { writerId, seq } of without(before, after)) {
        const entries = dots.get(writerId);
        if (entries) entries[seq] = undefined;
      }
      for (const entry of without(after, before)) {
        const entries = dots.get(entry.writerId);
        if (entries) entries[entry.seq] = entry;
        else dots.set(entry.writerId, toRow(entry));
      }
    }
  }

  get(bucket: BucketName, key: string): Cell {
    return this.#rows(bucket).cells.get(key) ?? EMPTY_CELL;
  }

  *cells(bucket: BucketName, range: IndexRange): Generator<Cell, undefined, undefined> {
    const { cells } = this.#rows(bucket);
    const { lower, isBeyond } = toKeyBounds(range);
    const keys = [...cells.keys()].filter(
      (key) => key !== range.after && compareUtf8(key, lower) >= 0 && !isBeyond(key),
    );
    keys.sort(compareUtf8);
    if (range.reverse) keys.reverse();
    for (const key of keys) yield cells.get(key) ?? EMPTY_CELL;
    return undefined;
  }

  *dots(
    bucket: BucketName,
    writerId: WriterId,
    lo: number,
    hi: number,
    order: DotOrder,
  ): Generator<Entry, undefined, undefined> {
    const entries = this.#rows(bucket).dots.get(writerId) ?? [];
    const first = Math.max(lo, 1);
    const last = Math.min(hi, entries.length - 1);
    for (let i = 0; i <= last - first; i++) {
      const seq = order === 'rising' ? first + i : last - i;
      const entry = entries[seq];
      if (entry) yield entry;
    }
    return undefined;
  }

  *collectable(
    bucket: BucketName,
    writerId: WriterId,
    lo: number,
    hi: number,
  ): Generator<Entry, undefined, undefined> {
    for (const entry of this.dots(bucket, writerId, lo, hi, 'rising')) {
      if (!isPermanent(entry)) yield entry;
    }
    return undefined;
  }
}

function toRow(entry: Entry): (Entry | undefined)[] {
  const entries: (Entry | undefined)[] = [];
  entries[entry.seq] = entry;
  return entries;
}
