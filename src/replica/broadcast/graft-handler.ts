import { getOrCreate } from '../../model/base/collections.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { type Rate, TokenBuckets } from '../../model/base/token-bucket.ts';
import type { Entry } from '../../model/entry.ts';
import { highest, type Intervals, pairs } from '../../model/base/intervals.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { type BroadcastStrategy, toTreeId } from './plumtree.ts';
import { BatchCutter, estimateSize } from '../../protocol/atomic-batch-size.ts';
import { Frame } from '../../protocol/frame/frame.ts';
import { splitIntoFrames } from '../../protocol/frame/frame-builder.ts';
import { MAX_EXACT_INTERVALS, TARGET_FRAME_BYTES } from '../../protocol/limits.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type { Graft, Prune } from '../../protocol/messages.ts';
import { countWrites, encodePush, groupIntoPushes, listSeqs } from '../../protocol/push-message-codec.ts';
import type { Component, EventListeners, MessageHandlers } from '../core/component.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import { addRemoteDots } from '../sync/remote-vectors.ts';
import type { Turn } from '../core/turn.ts';
import { type DotsByBucket, getOrCreateVector } from './dots-by-bucket.ts';

/**
 * After a stall, a neighbour requests all that it has missed, which must not delay new writes. The burst is
 * large enough to resend one second of lost traffic on a fast link. The sustained rate is 2 MB/s.
 */
const GRAFT_BYTES_RATE: Rate = { burst: 4 * 2 ** 20, perMs: 2_000 };

/** Serves `graft` requests from the store, and applies grafts and prunes to the broadcast trees. */
export class GraftHandler implements Component {
  readonly name = 'broadcast';
  readonly handlers: MessageHandlers = {
    graft: (_turn, link, message) => this.#onGraft(link, message),
    prune: (_turn, link, message) => this.#onPrune(link, message),
  };
  readonly on: EventListeners = {
    unshared: (_turn, { link, bucket }) => {
      this.#pending.get(link)?.delete(bucket);
    },
  };
  readonly #core: ReplicaCore;
  readonly #broadcast: BroadcastStrategy;
  /** The versions that each neighbour has requested but that have not been sent yet. */
  readonly #pending = new Map<Link, DotsByBucket>();
  readonly #quotas = new TokenBuckets<Link>(GRAFT_BYTES_RATE);

  constructor(core: ReplicaCore, broadcast: BroadcastStrategy) {
    this.#core = core;
    this.#broadcast = broadcast;
  }

  #onPrune(link: Link, { writerIds, bucket: name }: Prune): void {
    this.#core.counters.prunesReceived++;
    const { placement } = this.#core;
    for (const writerId of writerIds) {
      const tree = name ? toTreeId(placement, name, writerId) : writerId;
      this.#broadcast.prune(tree, link.id);
    }
  }

  #onGraft(link: Link, { buckets, eager }: Graft): void {
    this.#core.counters.graftsReceived++;
    if (eager && buckets.length === 0) this.#broadcast.graftAll?.(link.id);
    for (const [name, vector] of buckets) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (!bucket) continue;
      if (eager) {
        for (const [writerId] of vector.entries()) {
          this.#broadcast.graft(toTreeId(this.#core.placement, name, writerId), link.id);
        }
      }
      this.#enqueue(link, bucket, vector.intersect(bucket.vector));
    }
  }

  /** Queues writes to be sent on a link. */
  #enqueue(link: Link, bucket: BucketState, requested: VersionVector): void {
    if (requested.size === 0) return;
    const pending = getOrCreate(this.#pending, link, () => new Map());
    const queued = getOrCreateVector(pending, bucket);
    // The queue is full. Anti-entropy delivers these writes instead.
    if (queued.intervalCount() + requested.intervalCount() > MAX_EXACT_INTERVALS) return;
    queued.merge(requested);
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const link of this.#pending.keys()) next = Math.min(next, this.#quotas.get(link).readyAt(now));
    return next;
  }

  /** Sends up to one frame of requested writes on each link. */
  wake(turn: Turn): void {
    // The store does not include the writes of this turn yet.
    if (turn.hasWritten) return;
    for (const [link, pending] of this.#pending) {
      const [first] = pending;
      if (link.closing || !first) {
        this.#pending.delete(link);
      } else if (!canPush(link)) {
        // Drop the request. Anti-entropy delivers the rest once the send window has room.
        this.#pending.delete(link);
        turn.emit({ kind: 'congested', link });
      } else if (this.#quotas.get(link).readyAt(turn.now) <= turn.now) {
        const [bucket, requested] = first;
        this.#serveOne(turn, link, pending, bucket, requested);
      }
    }
  }

  #serveOne(
    turn: Turn,
    link: Link,
    pending: DotsByBucket,
    bucket: BucketState,
    requested: VersionVector,
  ): void {
    const [first] = requested.entries();
    if (!first) {
      pending.delete(bucket);
      return;
    }
    const [writerId, seqs] = first;
    const { entries, upTo } = this.#read(bucket, writerId, seqs);
    const firstSeq = seqs[0] as number;
    requested.removeAll(writerId, [firstSeq, upTo]);
    const allFrames = Array.from(splitIntoFrames(entries), (part) => Frame.of(bucket.name, part));
    for (const frames of groupIntoPushes(allFrames)) {
      const bytes = encodePush(frames, 0);
      const count = countWrites(frames);
      turn.sendBytes(link, bytes);
      addRemoteDots(link, bucket, writerId, listSeqs(frames));
      link.traffic.pushesSent += count;
      this.#core.counters.pushesSent += count;
      this.#quotas.get(link).spend(turn.now, bytes.length);
    }
  }

  /**
   * Reads the current entries with the given sequence numbers, in ascending order, and also returns the last
   * sequence number examined. It stops when the entries fill one frame, but never in the middle of an atomic
   * batch.
   */
  #read(bucket: BucketState, writerId: WriterId, seqs: Intervals): { entries: Entry[]; upTo: number } {
    const { view } = this.#core;
    const entries: Entry[] = [];
    const cutter = new BatchCutter();
    let size = 0;
    for (const [lo, hi] of pairs(seqs)) {
      for (const entry of view.dots(bucket.name, writerId, lo, hi, 'rising')) {
        size += estimateSize(entry);
        const isFull = entries.length > 0 && size > TARGET_FRAME_BYTES;
        if (cutter.endsBefore(entries.at(-1), entry, isFull)) return { entries, upTo: entry.seq - 1 };
        entries.push(entry);
      }
    }
    return { entries, upTo: highest(seqs) };
  }
}
