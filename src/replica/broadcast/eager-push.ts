import { omitIncompleteBatches } from '../../model/atomic-batch.ts';
import type { Entry } from '../../model/entry.ts';
import { equal, fromAscending, has, type Intervals, subtract, union } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { type BroadcastStrategy, toTreeId } from './plumtree.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { BatchRun } from '../../protocol/frame/batch-table.ts';
import { checkStampsRise, validateFrame } from '../../protocol/frame/validate.ts';
import { Frame } from '../../protocol/frame/frame.ts';
import { collectEntries, splitIntoFrames } from '../../protocol/frame/frame-builder.ts';
import { EAGER_VALUE_BYTES, MAX_HOPS } from '../../protocol/limits.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type { Push } from '../../protocol/messages.ts';
import {
  countBytes,
  countWrites,
  encodePush,
  groupIntoPushes,
  listFrames,
  listSeqs,
  type PushFrames,
} from '../../protocol/push-message-codec.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { checkVectorGrowth, isFragmented, enforceWriterLimit } from '../state/vector-limits.ts';
import { carriesWrites, getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import { applyRemoteFrame, applyRemoteWrite } from '../sync/apply-remote.ts';
import { remoteHas, addRemoteDots, mergeRemoteVector } from '../sync/remote-vectors.ts';
import { isReplicationPaused } from '../core/memory-pressure.ts';
import type { Turn } from '../core/turn.ts';
import type { LazyPush } from './lazy-push.ts';
import type { GraftRequester } from './graft-requester.ts';
import { isInOwnZone, isZoneRouted, listZoneTargets } from './zone-routes.ts';
import { isOutdatedNeighbour } from '../sync/outdated-neighbours.ts';

interface PushedWrites {
  readonly frames: PushFrames;
  readonly seqs: Intervals;
  /** The number of links that the writes have crossed so far, or 0 if unknown. */
  readonly hops: number;
  readonly from: Link | undefined;
  readonly isStored?: boolean;
}

interface SelectedWrites {
  /** The writes to apply. */
  readonly fresh: readonly Entry[];
  /** The sequence numbers of the writes that are not too far in the future. */
  readonly acceptedSeqs: Intervals;
  /** The number of those writes that this peer already has. */
  readonly duplicates: number;
  readonly hasIncompleteBatch: boolean;
}

/** Pushes new writes on the links that the broadcast strategy chooses, and applies received push messages. */
export class EagerPush {
  readonly #core: ReplicaCore;
  readonly #broadcast: BroadcastStrategy;
  readonly #lazyPush: LazyPush;
  readonly #grafts: GraftRequester;

  constructor(core: ReplicaCore, broadcast: BroadcastStrategy, lazyPush: LazyPush, grafts: GraftRequester) {
    this.#core = core;
    this.#broadcast = broadcast;
    this.#lazyPush = lazyPush;
    this.#grafts = grafts;
  }

  /**
   * Pushes local writes, which must be sorted by sequence number. Each frame is encoded once, and the same
   * bytes go to the links and to the store.
   * @param isStored whether an earlier turn has stored them
   */
  publish(turn: Turn, bucket: BucketState, entries: readonly Entry[], isStored = false): void {
    for (const frames of encodePushes(bucket, entries, 1)) {
      this.#forward(turn, bucket, { frames, seqs: listSeqs(frames), hops: 0, from: undefined, isStored });
    }
  }

  /**
   * Pushes writes that are already encoded as a frame.
   * @param from the link to the peer that made the writes, or `undefined` for local writes
   */
  publishFrame(turn: Turn, bucket: BucketState, frame: Frame, from?: Link): void {
    this.#forward(turn, bucket, { frames: [frame], seqs: frame.seqs, hops: from ? 1 : 0, from });
  }

  /**
   * Handles a push message. Writes that this peer already has are skipped, and so are writes with timestamps
   * too far in the future. The remaining writes are applied and forwarded. If all writes are new, the
   * received bytes are forwarded unchanged.
   */
  onPush(turn: Turn, link: Link, push: Push): void {
    const { frame } = push;
    const bucket = getSharedBucket(this.#core, link, frame.bucket);
    if (!bucket || !link.hello) return;
    const frames = listFrames(push);
    const seqs = listSeqs(frames);
    const received = { frames, seqs, hops: push.hops, from: link };
    // The message id of a write is its writer id plus its seq. The version vector holds the ids seen so far.
    const newDots = subtract(seqs, bucket.vector.get(frame.writerId));
    if (newDots.length === 0) {
      this.#onDuplicate(turn, link, bucket, received);
    } else {
      const isAllNew = equal(newDots, seqs);
      this.#applyNewWrites(turn, link, bucket, received, isAllNew);
    }
  }

  /** Applies and forwards the new writes of a push message. */
  #applyNewWrites(
    turn: Turn,
    link: Link,
    bucket: BucketState,
    received: PushedWrites,
    isAllNew: boolean,
  ): void {
    const { frames, hops } = received;
    const [firstFrame] = frames;
    const { writerId } = firstFrame;
    for (const frame of frames) {
      validateFrame(frame);
      checkStampsRise(frame);
    }
    const isAllAccepted = isAllNew && this.#acceptsAll(turn, bucket, received);
    // Without a `subset`, the frames are applied and forwarded as they arrived.
    const subset = isAllAccepted ? undefined : this.#select(turn, bucket, frames);
    this.#count(link, countWrites(frames), subset?.duplicates ?? 0);
    if (bucket.policy.hasTooManySiblings) {
      const entries = subset ? subset.fresh : collectEntries(frames);
      if (bucket.policy.hasTooManySiblings(entries)) {
        throw new MalformedMessage('too many concurrent values for one key');
      }
    }
    const seqs = subset ? collectSeqs(subset.fresh) : received.seqs;
    const newDots = new VersionVector([[writerId, seqs]]);
    checkVectorGrowth(bucket.vector, newDots);

    // The version vector has no room for another writer.
    const overWriterLimit = enforceWriterLimit(turn, link, bucket, newDots);
    if (overWriterLimit.size > 0) return;
    // Memory is short. Remember that the sender has the writes, so that anti-entropy pulls them later.
    if (isReplicationPaused(this.#core, bucket)) {
      mergeRemoteVector(link, bucket.name, newDots);
      return;
    }
    // The version vector has no room for another gap.
    if (seqs.length > 0 && this.#wouldFragment(bucket, firstFrame)) return;
    // Applying the writes could resurrect a deleted key.
    if (this.#mayBeDeleted(link, bucket, firstFrame, seqs)) return;

    // Add only the accepted writes to the local copy of the sender's version vector. Writes with future
    // timestamps come from a wrong clock.
    addRemoteDots(link, bucket, writerId, subset?.acceptedSeqs ?? seqs);
    // The other writes of an incomplete atomic batch have been overwritten on the sender. Schedule a delta,
    // which delivers the batch together with the newer writes.
    if (subset?.hasIncompleteBatch) turn.emit({ kind: 'mayFetch' });
    if (seqs.length === 0) return;
    if (subset) {
      for (const entry of subset.fresh) applyRemoteWrite(this.#core, turn, bucket, entry);
    } else {
      for (const frame of frames) applyRemoteFrame(this.#core, turn, bucket, frame);
    }
    turn.cover(bucket, writerId, seqs);
    this.#onNewWrites(link, bucket, received);
    if (!subset) {
      this.#forward(turn, bucket, received);
    } else {
      for (const next of encodePushes(bucket, subset.fresh, 0)) {
        this.#forward(turn, bucket, { frames: next, seqs: listSeqs(next), hops, from: link });
      }
    }
  }

  /** Whether no write is too far in the future, and no write belongs to an incomplete atomic batch. */
  #acceptsAll(turn: Turn, { policy, vector }: BucketState, { frames, seqs }: PushedWrites): boolean {
    const isComplete = ({ batch }: BatchRun): boolean => {
      const notPushed = subtract([batch.first, batch.last], seqs);
      const missing = subtract(notPushed, vector.get(frames[0].writerId));
      return missing.length === 0;
    };
    return frames.every((frame) => {
      if (this.#core.clock.isBeyondHorizon(frame.maxStamp, turn.wall)) return false;
      return policy.usesConsensus || frame.batchRuns.every(isComplete);
    });
  }

  /** Selects the writes to apply from a push message that cannot be applied as a whole. */
  #select(turn: Turn, { policy, vector }: BucketState, frames: PushFrames): SelectedWrites {
    const { clock } = this.#core;
    const accepted = collectEntries(frames).filter(({ stamp }) => !clock.isBeyondHorizon(stamp, turn.wall));
    const acceptedSeqs = collectSeqs(accepted);
    const uncovered = accepted.filter((entry) => !vector.covers(entry));
    // Leader buckets accept incomplete atomic batches. The leader commits a transaction one frame at a time,
    // and reads wait until the last frame has arrived.
    const fresh = policy.usesConsensus
      ? uncovered
      : omitIncompleteBatches(uncovered, (writerId) => union(vector.get(writerId), acceptedSeqs));
    const duplicates = accepted.length - uncovered.length;
    // `omitIncompleteBatches` returns the same array if it omits nothing.
    const hasIncompleteBatch = fresh !== uncovered;
    return { fresh, acceptedSeqs, duplicates, hasIncompleteBatch };
  }

  /**
   * Handles a push message that contains no new writes. A link that delivers too many such messages is pruned
   * from the broadcast tree.
   */
  #onDuplicate(turn: Turn, link: Link, bucket: BucketState, { frames, seqs, hops }: PushedWrites): void {
    const { writerId } = frames[0];
    const count = countWrites(frames);
    this.#count(link, count, count);
    addRemoteDots(link, bucket, writerId, seqs);
    // A requested write has not travelled along the tree, so it is no reason to prune the link.
    if (hops === 0) return;
    const tree = toTreeId(this.#core.placement, bucket.name, writerId);
    const shouldPrune = this.#broadcast.duplicate(tree, link.id);
    if (shouldPrune) this.#lazyPush.prune(turn, link, bucket, writerId);
  }

  /** Records that a link has delivered new writes. */
  #onNewWrites(link: Link, bucket: BucketState, { frames, hops }: PushedWrites): void {
    const { counters } = this.#core;
    const { writerId } = frames[0];
    counters.usefulBytesReceived += countBytes(frames);
    if (hops > 0) {
      counters.hopsCounted++;
      counters.hops += hops;
      counters.hopsMax = Math.max(counters.hopsMax, hops);
      // Only regular push messages affect the broadcast tree. A requested write (0 hops) does not show which
      // path is fastest.
      this.#broadcast.delivered(toTreeId(this.#core.placement, bucket.name, writerId), link.id);
    }
    this.#grafts.onPush(link);
  }

  /**
   * Returns whether the push message would leave another gap in the sequence numbers of a version vector that
   * already has too many gaps. Such a message is dropped, and anti-entropy delivers its writes later.
   */
  #wouldFragment({ vector }: BucketState, { writerId, first }: Frame): boolean {
    const leavesGap = first > 1 && !has(vector.get(writerId), first - 1);
    return leavesGap && isFragmented(vector);
  }

  /** Whether the sender may have missed the delete of a new write. Its tombstone is already collected. */
  #mayBeDeleted(link: Link, bucket: BucketState, { writerId }: Frame, seqs: Intervals): boolean {
    const awaited = bucket.syncTarget?.awaited.get(writerId);
    if (!awaited) return false;
    const otherSeqs = subtract(seqs, awaited);
    const hasAwaitedWrites = !equal(otherSeqs, seqs);
    return hasAwaitedWrites && isOutdatedNeighbour(this.#core, link, bucket);
  }

  #count(link: Link, operations: number, duplicates: number): void {
    this.#core.counters.pushesReceived += operations;
    this.#core.counters.pushesDuplicate += duplicates;
    link.traffic.pushesReceived += operations;
  }

  /**
   * Hands the frames to the store, and sends them as one push message on each eager link that has room in its
   * send window. The other links are sent a `have` message later.
   */
  #forward(turn: Turn, bucket: BucketState, { frames, seqs, hops, from, isStored }: PushedWrites): void {
    const { writerId } = frames[0];
    const count = countWrites(frames);
    if (!isStored) {
      for (const frame of frames) turn.keepFrame(frame);
    }
    const targets = listZoneTargets(this.#core, turn, bucket, from);
    // A duplicate of a large value is expensive, so each neighbour requests it from one peer.
    if (frames.some(isLargeValue)) {
      this.#lazyPush.offer(turn, bucket, writerId, seqs, targets);
      return;
    }
    // The neighbours request these writes after they have sent their vectors.
    if (bucket.withholdsWrites && writerId === this.#core.writerId) {
      this.#lazyPush.announce(turn, bucket, writerId, seqs);
      this.#lazyPush.hurry(turn);
      return;
    }
    const tree = toTreeId(this.#core.placement, bucket.name, writerId);
    // A gateway reaches its whole zone directly, so its push counts as a first hop.
    const isFromOwnZone = from !== undefined && isInOwnZone(this.#core, from);
    const treeHops = isFromOwnZone ? Math.min(hops, 1) : hops;
    for (const id of this.#broadcast.targets(tree, from?.id, treeHops)) {
      const link = this.#core.links.get(id);
      if (!link || isZoneRouted(this.#core, link)) continue;
      if (carriesWrites(this.#core, link, bucket.name)) targets.push(link);
    }
    const wasMissed = from !== undefined && hops === 0;
    const nextHops = wasMissed ? 0 : Math.min(hops + 1, MAX_HOPS);
    let bytes: Uint8Array | undefined;
    for (const link of targets) {
      if (link.closing || !link.shared.has(bucket.name)) continue;
      // The neighbour already has the writes. This also skips a link that is listed twice.
      if (remoteHas(link, bucket, writerId, seqs)) continue;
      if (!canPush(link)) {
        turn.emit({ kind: 'congested', link });
        this.#core.counters.pushesDropped += count;
      } else {
        bytes ??= encodePush(frames, nextHops);
        turn.sendBytes(link, bytes);
        addRemoteDots(link, bucket, writerId, seqs);
        link.traffic.pushesSent += count;
        this.#core.counters.pushesSent += count;
      }
    }
    this.#lazyPush.announce(turn, bucket, writerId, seqs);
    // Concurrent prunes can cut a peer off from the tree. A session at that peer would wait until
    // the next regular round.
    const wasPruned = this.#broadcast.consumePrune?.(tree);
    if (wasMissed || wasPruned) this.#lazyPush.hurry(turn);
  }
}

const isLargeValue = ({ length, count }: Frame): boolean => length > EAGER_VALUE_BYTES && count === 1;

function encodePushes({ name }: BucketState, entries: readonly Entry[], hops: number): PushFrames[] {
  const frames: Frame[] = [];
  for (const part of splitIntoFrames(entries)) frames.push(Frame.of(name, part, hops));
  return groupIntoPushes(frames);
}

const collectSeqs = (entries: readonly { seq: number }[]): Intervals =>
  fromAscending(entries.map(({ seq }) => seq));
