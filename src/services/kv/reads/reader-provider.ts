import type { Config } from '../../../config/config.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import type { TableRegistry } from '../../../model/base/table-registry.ts';
import type { ReadClock } from '../../../model/ttl.ts';
import type { ChangeList, LogEvent } from '../../../replica/core/inputs-and-effects.ts';
import type { Engine, ReadableState } from '../../../runtime/engine.ts';
import { runCooperatively } from '../../../storage/run-cooperatively.ts';
import { MAX_PARSED_SET_BYTES, processHeap } from '../../../runtime/js-heap.ts';
import { TagIndexes } from '../tags/tag-indexes.ts';
import type { FindTagged } from './candidates.ts';
import { Reader } from './reader.ts';
import { findCopyError } from './find-copy-error.ts';
import { createRenewalCheck } from './partial-batches.ts';
import { ValueCache } from './value-cache.ts';

interface ReaderEnvironment {
  readonly engine: Engine;
  readonly config: Pick<Config, 'limits'>;
  readonly onLog: (event: LogEvent) => void;
}

/** Provides the `Reader` for the open store, and creates a new `Reader` whenever the store is reopened. */
export class ReaderProvider {
  readonly #engine: Engine;
  readonly #now: ReadClock;
  readonly #onOpen: () => void;
  readonly #onLog: (event: LogEvent) => void;
  /** The running builds of key orders. All reads of a bucket wait for the same build. */
  readonly #builds = new Map<BucketName, Promise<void>>();
  readonly #maxCacheBytes: number;
  #cache = new ValueCache(0);
  #state: ReadableState | undefined;
  #reader: Reader | undefined;
  #tagIndexes: TagIndexes | undefined;

  /** @param onOpen called on the first read after the store is opened or reopened */
  constructor({ engine, config, onLog }: ReaderEnvironment, now: ReadClock, onOpen: () => void) {
    this.#engine = engine;
    this.#now = now;
    this.#maxCacheBytes = config.limits.valueCacheBytes;
    this.#onOpen = onOpen;
    this.#onLog = onLog;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('value_cache_bytes', this.#maxCacheBytes, () => this.#cache.bytes);
    tables.register('parsed_set_bytes', MAX_PARSED_SET_BYTES, () => this.#reader?.parsedSets.bytes ?? 0);
    tables.register('tag_index_bytes', processHeap.maxBytes, () => this.#tagIndexes?.bytes ?? 0);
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
    if (this.#state !== this.#engine.state) return;
    this.#tagIndexes?.recordChanges(list);
    this.#reader.cacheChanges(this.#engine.bucket(list.bucket), list);
  }

  /** Must be called for the changes that readers cannot notice, such as the removal of an expired value. */
  recordCollected(list: ChangeList): void {
    if (this.#state === this.#engine.state) this.#tagIndexes?.recordChanges(list);
  }

  /** Forgets the tag index and the sizes of the sets of a dropped copy. */
  forget(bucket: BucketName): void {
    this.#tagIndexes?.forget(bucket);
    this.#reader?.setSizes.clear();
  }

  readonly findTagged: FindTagged = (bucket, tag, range) => this.#tagIndexes?.findCells(bucket, tag, range);

  /**
   * Builds what a range read needs: the tag index if the read has a tag, and otherwise the key order. Returns
   * `undefined` if there is nothing to wait for. Call it again after the wait.
   */
  whenSearchable(bucket: BucketName, tag: string | undefined): Promise<void> | undefined {
    if (tag === undefined) return this.whenOrdered(bucket);
    const indexes = this.#openTagIndexes();
    if (indexes.isBuilt(bucket)) return undefined;
    return indexes.whenBuilt(bucket) ?? this.whenOrdered(bucket);
  }

  /** Indexes the stored tags in the background, so that later calls need not wait. It never rejects. */
  async indexStoredTags(): Promise<void> {
    for (const { name } of this.#engine.buckets()) {
      const { view, error } = this.#engine.state;
      if (error) return;
      if (!view.listTaggingWriters?.(name).length) continue;
      // The first call with a tag repeats a build that has failed, and reports its error.
      await this.#openTagIndexes()
        .prepare(name)
        ?.catch(() => undefined);
    }
  }

  #openTagIndexes(): TagIndexes {
    const { state } = this.#engine;
    if (state !== this.#state) this.#open(state);
    return this.#tagIndexes as TagIndexes;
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
    const reader = new Reader(
      state.view,
      this.#now,
      findReadError,
      findIncompleteError,
      createRenewalCheck(this.#engine),
      this.#cache,
      this.findTagged,
    );
    this.#reader = reader;
    this.#tagIndexes = new TagIndexes({
      view: (bucket) => reader.completeView(bucket),
      policy: (bucket) => this.#engine.bucket(bucket).policy,
      readMemory: () => this.#engine.inspector.resources().memory,
      onLog: this.#onLog,
    });
    this.#onOpen();
    return reader;
  }
}

export const createRecoveringError = (): RumeurError =>
  new RumeurError('DISK_FAILED', 'store is recovering from corruption; reads are temporarily unavailable', {
    hint: 'retry later: recovery takes a few seconds, or longer if the data must be fetched from other peers',
  });
