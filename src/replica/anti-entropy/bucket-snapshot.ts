import TinyQueue from 'tinyqueue';
import type { WriterId } from '../../model/base/ids.ts';
import { without } from '../../model/cell.ts';
import { compareWrites, type Entry, sealEntry } from '../../model/entry.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { estimateSize } from '../../protocol/atomic-batch-size.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { CellChange } from '../state/store-interface.ts';
import { MissingEntries } from './missing-entries.ts';

/** The approximate memory of a kept entry beyond its encoded size, in bytes. */
const KEPT_ENTRY_OVERHEAD = 150;

type Comparison = (a: Entry, b: Entry) => number;
const compareNewestFirst: Comparison = (a, b) => compareWrites(b, a);

/**
 * The entries of a bucket that a requester lacked at one moment (rule "snapshot" in
 * docs/internals/replication.md). It reads them from the store, and keeps in memory only those that the store has
 * removed since. The caller must pass every later change of the bucket to `keepRemoved`.
 */
export class BucketSnapshot {
  /** The version vector of the bucket at that moment. */
  readonly vector: VersionVector;
  readonly #core: ReplicaCore;
  readonly #covered: VersionVector;
  readonly #stored: MissingEntries;
  readonly #compare: Comparison;
  #kept: TinyQueue<Entry>;
  readonly #vectorRollbacks: number;
  #keptBytes = 0;
  #isDiscarded = false;

  /** The store must include all writes so far. `covered` and `beyond` are those of `MissingEntries`. */
  constructor(
    core: ReplicaCore,
    bucket: Pick<BucketState, 'name' | 'policy' | 'vector'>,
    covered: VersionVector,
    beyond: ReadonlyMap<WriterId, number>,
  ) {
    const { name, policy, vector } = bucket;
    this.vector = vector.clone();
    this.#core = core;
    this.#covered = covered;
    this.#stored = new MissingEntries(core.view, { name, policy, vector: this.vector }, covered, beyond);
    this.#compare = policy.superseder === 'newer' ? compareNewestFirst : compareWrites;
    this.#kept = new TinyQueue([], this.#compare);
    this.#vectorRollbacks = core.counters.vectorRollbacks;
  }

  get keptBytes(): number {
    return this.#keptBytes;
  }

  /** Whether `scan` still yields the entries of that moment. After a rollback, its versions may name other writes. */
  get isIntact(): boolean {
    return !this.#isDiscarded && this.#vectorRollbacks === this.#core.counters.vectorRollbacks;
  }

  /** Frees the kept entries. The snapshot is no longer intact. */
  discard(): void {
    this.#isDiscarded = true;
    this.#keptBytes = 0;
    this.#kept = new TinyQueue([], this.#compare);
  }

  /** Keeps the unsent entries that a change removes. Call it before the store commits the change. */
  keepRemoved({ before, after }: CellChange): void {
    if (this.#isDiscarded) return;
    // A repair has stored an entry that the bucket already covered, and the scan may have passed it.
    if (without(after, before).some((entry) => this.#isUnsent(entry))) return this.discard();
    for (const removed of without(before, after)) {
      if (!this.#isUnsent(removed)) continue;
      // A stored entry reads its value from a file, which compaction may delete.
      const copy = sealEntry(removed);
      this.#kept.push(copy);
      this.#keptBytes += weigh(copy);
    }
  }

  #isUnsent(entry: Entry): boolean {
    return this.vector.covers(entry) && !this.#covered.covers(entry);
  }

  /** Yields the unsent entries. The order and the caller's duties are those of `MissingEntries.scan`. */
  *scan(): Generator<Entry, void, undefined> {
    for (const stored of this.#stored.scan()) {
      if (this.#kept.length > 0) yield* this.#takeKeptBefore(stored);
      yield stored;
    }
    yield* this.#takeKeptBefore(undefined);
  }

  *#takeKeptBefore(stored: Entry | undefined): Generator<Entry, void, undefined> {
    for (let kept = this.#kept.peek(); kept; kept = this.#kept.peek()) {
      if (stored && this.#compare(stored, kept) < 0) return;
      // The requester may have received the entry during a pause.
      if (this.#isUnsent(kept)) yield kept;
      this.#kept.pop();
      this.#keptBytes -= weigh(kept);
    }
  }
}

const weigh = (entry: Entry): number => estimateSize(entry) + KEPT_ENTRY_OVERHEAD;
