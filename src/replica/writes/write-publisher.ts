import { fromAscending } from '../../model/base/intervals.ts';
import type { Entry } from '../../model/entry.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, hasUnflushedCommit, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

interface DelayedWrites {
  /** The flush that they wait for. */
  readonly mark: number;
  readonly bucket: BucketState;
  readonly entries: readonly Entry[];
}

/**
 * Adds new local writes to the version vector, and emits them for broadcast. Most are emitted at once. Two kinds wait
 * for their flush, because a crash could otherwise lose them here while other peers keep them:
 * - An idempotent write, whose retry would then be applied again.
 * - The parts of a commit across buckets, and the writes that follow them (rule "flush before send" in
 *   docs/internals/replication.md).
 */
export class WritePublisher {
  readonly #core: ReplicaCore;
  /** Oldest first. */
  #delayed: DelayedWrites[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** @param entries sorted by sequence number */
  publish(turn: Turn, bucket: BucketState, entries: readonly Entry[], areIdempotent = false): void {
    const [first] = entries;
    if (!first) return;
    turn.cover(bucket, first.writerId, fromAscending(entries.map(({ seq }) => seq)));
    const needsFlush = areIdempotent || hasUnflushedCommit(this.#core, bucket);
    // A later link gets the writes by a delta.
    if (needsFlush && activeLinks(this.#core).length > 0) {
      this.#delayed.push({ mark: turn.requestFlush(this.#core), bucket, entries });
    } else {
      turn.emit({ kind: 'wrote', bucket, entries });
    }
  }

  onFlushed(turn: Turn, upTo: number): void {
    if (this.#delayed.length === 0) return;
    const flushed = this.#delayed.filter(({ mark }) => mark <= upTo);
    this.#delayed = this.#delayed.slice(flushed.length);
    for (const { bucket, entries } of flushed) {
      turn.emit({ kind: 'wrote', bucket, entries, wasDelayed: true });
    }
  }

  onBucketClosed(closed: BucketState): void {
    this.#delayed = this.#delayed.filter(({ bucket }) => bucket !== closed);
  }
}
