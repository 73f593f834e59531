import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BucketName, WriterId } from '../../../model/base/ids.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import type { Cell } from '../../../model/cell.ts';
import type { MemoryStatus } from '../../../model/memory-state.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import type { Policy } from '../../../model/policies/policy.ts';
import type { ChangeList, LogEvent } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import { processHeap } from '../../../runtime/js-heap.ts';
import { TagIndex } from './tag-index.ts';

/** The number of writes to index before yielding to the event loop. */
const WRITES_PER_TURN = 2_000;
/** The indexes may use this much even in a full heap, so that an invalidation can free memory quickly. */
const GUARANTEED_BYTES = Math.floor(processHeap.maxBytes / 16);
/** How long a bucket is scanned after its index has been discarded, in milliseconds. */
const REINDEX_AFTER_MS = 600_000;

export interface TagIndexSource {
  /** @throws if the bucket cannot be read */
  view(bucket: BucketName): StoreView;
  policy(bucket: BucketName): Policy;
  /** Returns `undefined` if the heap is not measured. */
  readMemory(): Pick<MemoryStatus, 'usedBytes' | 'limitBytes'> | undefined;
  readonly onLog: (event: LogEvent) => void;
}

/**
 * The tag indexes of one open store. `prepare` or the first lookup builds the index of a bucket, which then stays while
 * the heap has room for it. Call `recordChanges` after every commit.
 */
export class TagIndexes {
  readonly #source: TagIndexSource;
  readonly #guaranteedBytes: number;
  readonly #indexes = new Map<BucketName, TagIndex>();
  readonly #builds = new Map<BucketName, Promise<void>>();
  /** Monotonic times in milliseconds. */
  readonly #discardedAt = new Map<BucketName, number>();
  #bytes = 0;

  constructor(source: TagIndexSource, guaranteedBytes = GUARANTEED_BYTES) {
    this.#source = source;
    this.#guaranteedBytes = guaranteedBytes;
  }

  /** The estimated heap usage of all indexes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the bucket has a complete index. Without one, the caller must scan the bucket. */
  isBuilt(bucket: BucketName): boolean {
    return this.#indexes.has(bucket) && !this.#builds.has(bucket);
  }

  /** Yields the entries of each key in a range that has a tag. Returns `undefined` unless the index is built. */
  findCells(bucket: BucketName, tag: string, range: IndexRange): Iterable<Cell> | undefined {
    if (!this.isBuilt(bucket)) return undefined;
    const view = this.#source.view(bucket);
    const keys = (this.#indexes.get(bucket) as TagIndex).findKeys(tag, range);
    return Iterator.from(keys).map((key) => view.get(bucket, key));
  }

  /**
   * Builds the index of a bucket in slices. Returns `undefined` if there is nothing to wait for.
   * @throws if the bucket cannot be read
   */
  whenBuilt(bucket: BucketName): Promise<void> | undefined {
    const running = this.#builds.get(bucket);
    if (running) return running;
    if (this.#indexes.has(bucket)) return undefined;
    const discardedAt = this.#discardedAt.get(bucket) ?? -Infinity;
    if (performance.now() - discardedAt < REINDEX_AFTER_MS) return undefined;
    const build = this.#build(bucket).finally(() => this.#builds.delete(bucket));
    this.#builds.set(bucket, build);
    return build;
  }

  /** Like `whenBuilt`, ahead of any lookup. It therefore leaves a nearly full heap to the keys. */
  prepare(bucket: BucketName): Promise<void> | undefined {
    const memory = this.#source.readMemory();
    if (memory && memory.usedBytes + 2 * this.#guaranteedBytes >= memory.limitBytes) return undefined;
    return this.whenBuilt(bucket);
  }

  /** Follows the order of the log, because the tags of all writes in a frame are read and parsed together. */
  async #build(bucket: BucketName): Promise<void> {
    const writerIds = this.#source.view(bucket).listTaggingWriters?.(bucket) ?? [];
    const index = new TagIndex();
    this.#indexes.set(bucket, index);
    let visited = 0;
    try {
      for (const writerId of writerIds) {
        let fromSeq: number | undefined = 1;
        while (fromSeq !== undefined && this.#indexes.get(bucket) === index) {
          const slice = this.#indexSlice(index, bucket, writerId, fromSeq);
          fromSeq = slice.nextSeq;
          visited += slice.visited + 1;
          if (visited < WRITES_PER_TURN) continue;
          visited = 0;
          await nextTurn();
        }
      }
    } catch (error) {
      this.forget(bucket);
      throw error;
    }
  }

  #indexSlice(
    index: TagIndex,
    bucket: BucketName,
    writerId: WriterId,
    fromSeq: number,
  ): { readonly visited: number; readonly nextSeq: number | undefined } {
    const view = this.#source.view(bucket);
    const policy = this.#source.policy(bucket);
    const bytesBefore = index.bytes;
    let visited = 0;
    let nextSeq: number | undefined;
    for (const { key, seq } of view.withTags?.(bucket, writerId, fromSeq) ?? []) {
      index.add(key, policy.resolve(view.get(bucket, key)));
      visited++;
      if (visited < WRITES_PER_TURN) continue;
      nextSeq = seq + 1;
      break;
    }
    this.#bytes += index.bytes - bytesBefore;
    this.#makeRoom();
    return { visited, nextSeq };
  }

  recordChanges(list: ChangeList): void {
    const index = this.#indexes.get(list.bucket);
    if (index) {
      const bytesBefore = index.bytes;
      for (const { entry, before, cell } of list.changes) index.update(entry.key, before, cell);
      this.#bytes += index.bytes - bytesBefore;
    }
    this.#makeRoom();
  }

  /** Frees the index of a dropped copy. */
  forget(bucket: BucketName): void {
    this.#bytes -= this.#indexes.get(bucket)?.bytes ?? 0;
    this.#indexes.delete(bucket);
    this.#discardedAt.delete(bucket);
  }

  /** Discards the largest index before the indexes can make the peer refuse new keys. */
  #makeRoom(): void {
    if (this.#bytes <= this.#guaranteedBytes) return;
    const memory = this.#source.readMemory();
    // The last measurement of the heap may be older than the indexes.
    if (!memory || memory.usedBytes + this.#bytes < memory.limitBytes) return;
    const bySize = [...this.#indexes].sort(([, a], [, b]) => b.bytes - a.bytes);
    const [bucket] = bySize[0] as [BucketName, TagIndex];
    this.forget(bucket);
    this.#discardedAt.set(bucket, performance.now());
    this.#source.onLog({
      level: 'warn',
      event: 'tag-index-discarded',
      message: `the heap has no room for the tag index of bucket '${toUserName(bucket)}', so calls with a tag scan their range: use fewer tags, or a larger heap (NODE_OPTIONS=--max-old-space-size=<MB>)`,
    });
  }
}
