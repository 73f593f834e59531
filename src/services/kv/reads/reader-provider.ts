import { RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import type { TableRegistry } from '../../../model/base/table-registry.ts';
import type { ReadClock } from '../../../model/ttl.ts';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.ts';
import type { Engine, ReadableState } from '../../../runtime/engine.ts';
import { runCooperatively } from '../../../storage/run-cooperatively.ts';
import { Reader } from './reader.ts';
import { findCopyError } from './find-copy-error.ts';
import { createRenewalCheck } from './partial-batches.ts';
import { ValueCache } from './value-cache.ts';

/** Provides the `Reader` for the open store, and creates a new `Reader` whenever the store is reopened. */
export class ReaderProvider {
  readonly #engine: Engine;
  readonly #now: ReadClock;
  readonly #onOpen: () => void;
  /** The running builds of key orders. All reads of a bucket wait for the same build. */
  readonly #builds = new Map<BucketName, Promise<void>>();
  readonly #maxCacheBytes: number;
  #cache = new ValueCache(0);
  #state: ReadableState | undefined;
  #reader: Reader | undefined;

  /** @param onOpen called on the first read after the store is opened or reopened */
  constructor(engine: Engine, now: ReadClock, maxCacheBytes: number, onOpen: () => void) {
    this.#engine = engine;
    this.#now = now;
    this.#maxCacheBytes = maxCacheBytes;
    this.#onOpen = onOpen;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('value_cache_bytes', this.#maxCacheBytes, () => this.#cache.bytes);
  }

  get counters(): Record<'valueCacheHits' | 'valueCacheMisses', number> {
    return { valueCacheHits: this.#cache.hits, valueCacheMisses: this.#cache.misses };
  }

  get reader(): Reader {
    const { state } = this.#engine;
    if (this.#reader && state === this.#state) return this.#reader;
    return this.#open(state);
  }

  /** See `ValueCache.decode`. */
  decode(text: string): unknown {
    return this.#cache.decode(text);
  }

  /** Must be called after each commit. */
  recordChanges(list: ChangeList): void {
    if (!this.#reader) return;
    this.#reader.recordChanges(list);
    // The reader of a reopened store is created by the next read.
    if (this.#state === this.#engine.state) this.#reader.cacheChanges(this.#engine.bucket(list.bucket), list);
  }

  /**
   * Builds the bucket's key order in slices, so that a range read does not block the event loop. Returns
   * `undefined` if there is nothing to wait for. If the store closes, the build stops and the read fails.
   */
  whenOrdered(bucket: BucketName): Promise<void> | undefined {
    const running = this.#builds.get(bucket);
    if (running) return running;
    const hasEnded = this.#runBuildStep(bucket);
    if (hasEnded) return undefined;
    const build = runCooperatively(this.#build(bucket)).finally(() => this.#builds.delete(bucket));
    this.#builds.set(bucket, build);
    return build;
  }

  *#build(bucket: BucketName): Generator<undefined, void> {
    while (!this.#runBuildStep(bucket)) yield;
  }

  /** Returns whether the build has ended. Looks up the view each time, because the store may be reopened. */
  #runBuildStep(bucket: BucketName): boolean {
    const { view, error } = this.#engine.state;
    if (error || !view.buildOrder) return true;
    return view.buildOrder(bucket);
  }

  #open(state: ReadableState): Reader {
    this.#state = state;
    const findReadError = (bucket?: BucketName): RumeurError | undefined => {
      const { error } = state;
      if (error) return error;
      return bucket === undefined ? undefined : findCopyError(this.#engine, bucket);
    };
    const findIncompleteError = (): RumeurError | undefined =>
      state.isComplete ? undefined : createRecoveringError();
    // A reopened store gives its writes other positions.
    this.#cache = new ValueCache(this.#maxCacheBytes);
    this.#reader = new Reader(
      state.view,
      this.#now,
      findReadError,
      findIncompleteError,
      createRenewalCheck(this.#engine),
      this.#cache,
    );
    this.#onOpen();
    return this.#reader;
  }
}

export const createRecoveringError = (): RumeurError =>
  new RumeurError('DISK_FAILED', 'store is recovering from corruption; reads are temporarily unavailable', {
    hint: 'retry later: recovery takes a few seconds, or longer if the data must be fetched from other peers',
  });
