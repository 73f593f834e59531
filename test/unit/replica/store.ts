import { runToCompletion } from '../../../simulator/sim-store.ts';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import type { Cell } from '../../../src/model/cell.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type {
  StoreBatch,
  StoredState,
  DotOrder,
  StoreView,
} from '../../../src/replica/state/store-interface.ts';
import type { IndexRange } from '../../../src/model/base/key-range.ts';
import { LogIndex } from '../../../src/storage/index/log-index.ts';
import { ReplayTotals } from '../../../src/storage/index/replay-totals.ts';
import { applyChange, buildChange, commitBatch } from '../../../src/storage/log/change-records.ts';
import { StoreMetadata } from '../../../src/storage/metadata/store-metadata.ts';
import { loadStoredState } from '../../../src/storage/load-stored-state.ts';

/** The index records a log segment for every write. Without files, one segment number is enough. */
const SEGMENT = 1;
const IDS = { peerId: 'M'.repeat(21) as PeerId, writerId: 'm'.repeat(21) as WriterId };

/** The store used by all replica tests. It has the log store's in-memory index and metadata, but no files. */
export class TestStore implements StoreView {
  readonly initial: StoredState;
  readonly #index = new LogIndex();
  readonly #state = new StoreMetadata();

  /** @param source A store to copy. Later writes to either store do not affect the other. */
  constructor({ peerId, writerId } = IDS, source?: TestStore) {
    const totals = new ReplayTotals();
    this.#index.observer = totals;
    if (source) this.#copy(source);
    this.#index.observer = undefined;
    this.#state.writerId = writerId;
    const found = { index: this.#index, state: this.#state, totals, quarantined: [] };
    this.initial = runToCompletion(loadStoredState(found, { peer: peerId, writerId }));
  }

  #copy(source: TestStore): void {
    const { clock, buckets, addresses, members } = source.#state.toCheckpoint();
    const format = 1;
    const inode = '';
    const segments = [] as const;
    const ids = { peer: source.initial.peerId, writerId: source.writerId };
    this.#state.reset({ format, inode, segments, ...ids, clock, buckets, addresses, members });
    for (const bucket of source.#index.buckets) {
      const puts = [...source.#index.all(bucket)].map((after) => ({
        bucket,
        key: (after[0] as Entry).key,
        before: [],
        after,
      }));
      const { frames, metadata } = buildChange(puts);
      applyChange(this.#index, SEGMENT, frames, metadata);
    }
  }

  /** The writer id that the next process would use. */
  get writerId(): WriterId {
    return this.#state.writerId as WriterId;
  }

  commit(batch: StoreBatch): void {
    commitBatch(this.#index, this.#state, SEGMENT, batch);
  }

  get(bucket: BucketName, key: string): Cell {
    return this.#index.get(bucket, key);
  }

  cells(bucket: BucketName, range: IndexRange): Iterable<Cell> {
    return this.#index.cells(bucket, range);
  }

  dots(bucket: BucketName, writerId: WriterId, lo: number, hi: number, order: DotOrder): Iterable<Entry> {
    return this.#index.dots(bucket, writerId, lo, hi, order);
  }

  collectable(bucket: BucketName, writerId: WriterId, lo: number, hi: number): Iterable<Entry> {
    return this.#index.collectable(bucket, writerId, lo, hi);
  }
}

/** A store batch without changes. */
export const EMPTY_BATCH: StoreBatch = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };
