import type { Entry } from '../../model/entry.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Component, EventListeners } from '../core/component.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { StoredState } from '../state/store-interface.ts';
import { findWriterLimitError } from '../state/vector-limits.ts';

/** The author of a key's newest entry waits this long, because its next write of a busy key merges anyway. */
const AUTHOR_DELAY_MS = 100;
/** Every other peer waits for a time of its own in this range, so that usually only one of them writes. */
const MIN_OTHER_DELAY_MS = 2_000;
const MAX_OTHER_DELAY_MS = 10_000;
const MAX_MERGES_PER_TURN = 200;

/** The monotonic time at which each key is due. All keys have the same delay, so the first is due first. */
type Queue = Map<string, number>;

interface BucketQueues {
  readonly own: Queue;
  readonly others: Queue;
}

/**
 * Replaces the concurrent entries of a record by one write with their merge. Readers see no difference, but each
 * entry holds a whole copy of the record, including the values that have lost. The queues list only stored keys.
 */
export class RecordMerger implements Component {
  readonly name = 'records';
  readonly on: EventListeners = {
    recordConflict: (turn, { bucket, key, cell }) => {
      const { own, others } = this.#getQueues(bucket);
      others.delete(key);
      const isAuthor = cell.at(-1)?.writerId === this.#core.writerId;
      if (cell.length <= 1 || !isAuthor) own.delete(key);
      if (cell.length <= 1) return;
      if (isAuthor) own.getOrInsert(key, turn.now + AUTHOR_DELAY_MS);
      else others.set(key, turn.now + this.#getOtherDelay());
    },
    bucketClosed: (_turn, { bucket }) => {
      this.#queues.delete(bucket);
    },
  };
  readonly #core: ReplicaCore;
  readonly #queues = new Map<BucketState, BucketQueues>();
  /** It is cleared in the first turn. */
  #stored: StoredState | undefined;
  #otherDelayMs: number | undefined;

  constructor(core: ReplicaCore, stored: StoredState) {
    this.#core = core;
    this.#stored = stored;
  }

  /** Queues the conflicts that the store had when it was opened. */
  begin(turn: Turn): void {
    const stored = this.#stored;
    this.#stored = undefined;
    if (!stored) return;
    for (const bucket of this.#core.buckets.values()) {
      if (!bucket.policy.mergesFields) continue;
      for (const [first] of stored.buckets.get(bucket.name)?.findSiblingCells?.() ?? []) {
        this.#getQueues(bucket).others.set((first as Entry).key, turn.now + this.#getOtherDelay());
      }
    }
  }

  #getQueues(bucket: BucketState): BucketQueues {
    return this.#queues.getOrInsertComputed(bucket, () => ({ own: new Map(), others: new Map() }));
  }

  #getOtherDelay(): number {
    this.#otherDelayMs ??= this.#core.random.integer(MIN_OTHER_DELAY_MS, MAX_OTHER_DELAY_MS);
    return this.#otherDelayMs;
  }

  wake(turn: Turn): void {
    let budget = MAX_MERGES_PER_TURN;
    for (const [bucket, { own, others }] of this.#queues) {
      for (const queue of [own, others]) {
        for (const [key, dueAt] of queue) {
          if (dueAt > turn.now) break;
          if (budget === 0) return;
          budget--;
          this.#merge(turn, bucket, key, queue);
        }
      }
    }
  }

  #merge(turn: Turn, bucket: BucketState, key: string, queue: Queue): void {
    const { own, others } = this.#getQueues(bucket);
    queue.delete(key);
    const op = bucket.policy.findMergeOp?.(turn.get(bucket, key));
    if (!op) return;
    // A repair or a rule may be about to remove some of these entries, which their merge would keep.
    const { activeSync, rules } = bucket;
    const mustWait = activeSync !== undefined || rules.hasPending || rules.batch !== undefined;
    // The key stays queued unless the write succeeds.
    if (mustWait && queue === own) own.set(key, turn.now + AUTHOR_DELAY_MS);
    else others.set(key, turn.now + this.#getOtherDelay());
    if (mustWait || findWriterLimitError(this.#core, bucket)) return;
    // A peer that has only read so far must not add a writer id.
    turn.emit({ kind: 'writerIdNeeded' });
    if (this.#core.awaitsWriterId) return;
    turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
  }

  nextWakeAt(): number {
    let next = Infinity;
    for (const { own, others } of this.#queues.values()) {
      const [ownDueAt = Infinity] = own.values();
      const [otherDueAt = Infinity] = others.values();
      next = Math.min(next, ownDueAt, otherDueAt);
    }
    return next;
  }
}
