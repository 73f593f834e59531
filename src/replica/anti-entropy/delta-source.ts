import { LogThrottle } from '../../model/base/log-throttle.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { isPermanent, without } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { createStamp, MAX_COUNTER, stampMillis } from '../../model/timestamp.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { BatchCutter, estimateSize } from '../../protocol/atomic-batch-size.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import { type Frame, FrameEntry } from '../../protocol/frame/frame.ts';
import { collectDots, buildFrames } from '../../protocol/frame/frame-builder.ts';
import { DELTA_WINDOW_CHUNKS, MAX_OPERATIONS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Chunk, Credit, DeltaRequest } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { findLink, getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import { checkRemoteVector, mergeRemoteVector } from '../sync/remote-vectors.ts';
import type { Turn } from '../core/turn.ts';
import { subtract, atLeast, atMost } from '../../model/base/intervals.ts';
import type { CellChange, StoreBatch } from '../state/store-interface.ts';
import { BucketSnapshot } from './bucket-snapshot.ts';
import { findCurrentPeer, logSyncWait } from '../sync/outdated-neighbours.ts';
import { compressResponse } from '../../protocol/vector-patches.ts';

/** The approximate size of an entry without its key and value, in bytes. */
const ENTRY_OVERHEAD = 20;

/** The requester applies a chunk in one turn, whose duration depends more on the writes than on the bytes. */
const TARGET_CHUNK_WRITES = 1024;

/** A turn sends no further chunk after this many bytes, so that many buckets do not block the event loop. */
const TARGET_TURN_BYTES = 64 * 2 ** 10;

/** The memory that all snapshots may use for entries which the store has removed. It fits the largest value. */
const MAX_KEPT_BYTES = 16 * 2 ** 20;

/** From this protocol on, a requester collects no tombstone during a delta from a peer that is not a member. */
const SNAPSHOT_PROTOCOL = 19;

interface OutgoingDelta {
  readonly link: Link;
  readonly bucket: BucketState;
  readonly request: DeltaRequest;
  /**
   * The versions that need not be sent. They consist of the requester's version vector, what it has
   * received during a pause, and every version that earlier chunks of this delta sent or reported as superseded.
   */
  readonly covered: VersionVector;
  /**
   * For each writer, the sequence number of the first write whose timestamp is too far in the future for the
   * requester (rule "deferred writes"). A writer's timestamps rise with its sequence numbers, so all of its
   * later writes can be skipped as well.
   */
  readonly beyond: Map<WriterId, number>;
  /** Taken for the first chunk, because the store may lack the writes of the turn that brings the request. */
  snapshot: BucketSnapshot | undefined;
  /** The flush that the snapshot waits for (rule "flush before send"). */
  awaitedFlush: number;
  /** The number of chunks that the requester is ready to receive. */
  credit: number;
  nextChunk: number;
  /** Whether the requester has yet to list the writes that it has received since its request. */
  isPaused: boolean;
  /** Set once an entry has been skipped. From then on, chunks carry no claims. */
  hasSkipped: boolean;
  /** The earliest timestamp of a skipped entry, in milliseconds since 1970, or 0 if there is none. */
  deferredUntil: number;
}

/**
 * Serves delta requests in chunks. A delta sends a snapshot of the bucket, so later writes cannot prolong it.
 * A write is always sent before the writes that it supersedes. The rules are under "Deltas" in docs/internals/replication.md.
 */
export class DeltaSource {
  readonly #core: ReplicaCore;
  readonly #logThrottle = new LogThrottle();
  /**
   * The deltas being served, at most one per link and bucket. A new request replaces the previous request,
   * which limits the memory that one peer can use.
   */
  #serving: OutgoingDelta[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  onRequest(turn: Turn, link: Link, request: DeltaRequest): void {
    const bucket = getSharedBucket(this.#core, link, request.bucket);
    if (!bucket) {
      const reason = 'this peer does not replicate the bucket';
      turn.send(link, { type: 'cancel', request: request.request, reason });
      return;
    }
    // Limit the number of intervals in the requester's version vector, because each gap between two intervals
    // costs a store lookup.
    checkRemoteVector(request.vector);
    mergeRemoteVector(link, bucket.name, request.vector);
    if (lacksRequiredLog(bucket, request)) return refuseOutdated(turn, link, request);
    this.stop(link, bucket);
    this.#serving.push({
      link,
      bucket,
      request,
      covered: request.vector.clone(),
      beyond: new Map(),
      snapshot: undefined,
      awaitedFlush: 0,
      credit: Math.min(request.credit, DELTA_WINDOW_CHUNKS),
      nextChunk: 0,
      isPaused: false,
      hasSkipped: false,
      deferredUntil: 0,
    });
  }

  /** Stops serving the delta of a bucket on a link, if there is one. */
  stop(link: Link, bucket: BucketState): void {
    this.#serving = this.#serving.filter((delta) => delta.link !== link || delta.bucket !== bucket);
  }

  onCredit(link: Link, { request, chunks, received }: Credit): void {
    const serving = this.#serving.find((delta) => matchesRequest(delta, link, request));
    if (!serving) return;
    serving.credit = Math.min(serving.credit + chunks, DELTA_WINDOW_CHUNKS);
    if (!received || !serving.isPaused) return;
    checkRemoteVector(received);
    serving.covered.merge(received);
    serving.isPaused = false;
  }

  onCancel(link: Link, request: number): void {
    this.#serving = this.#serving.filter((delta) => !matchesRequest(delta, link, request));
  }

  /** Keeps the snapshots whole. Call it with each batch, before the store commits that batch. */
  keepRemoved(batch: StoreBatch): void {
    if (batch.areNew) return;
    const changes = Map.groupBy(batch.puts, ({ bucket }) => bucket);
    let keptBytes = 0;
    for (const { snapshot } of this.#serving) keptBytes += snapshot?.keptBytes ?? 0;
    for (const { link, bucket, snapshot } of this.#serving) {
      if (!snapshot) continue;
      const bucketChanges = changes.get(bucket.name) ?? [];
      const otherBytes = keptBytes - snapshot.keptBytes;
      for (const change of bucketChanges) {
        snapshot.keepRemoved(change);
        if (otherBytes + snapshot.keptBytes > MAX_KEPT_BYTES) snapshot.discard();
      }
      const mayKeepDeleted = snapshot.keptBytes > 0 && bucketChanges.some(addsCollectable);
      if (mayKeepDeleted && this.#mayCollectEarly(link, bucket)) snapshot.discard();
      keptBytes = otherBytes + snapshot.keptBytes;
    }
  }

  /** Whether the requester may collect a tombstone before the delta delivers the deleted value. */
  #mayCollectEarly({ hello }: Link, bucket: BucketState): boolean {
    if (!hello || hello.protocol[1] >= SNAPSHOT_PROTOCOL) return false;
    // A member announces the value together with its tombstone, so the requester waits for that value.
    const { members, self } = this.#core;
    const own = members.listActive().find(({ peer }) => peer === self.peer);
    return !own?.vectors.some(([name]) => name === bucket.name);
  }

  /** Whether a chunk could be sent now. */
  get canSend(): boolean {
    return this.#serving.some((serving) => this.#isReady(serving) && !serving.link.closing);
  }

  #isReady({ credit, isPaused, awaitedFlush }: OutgoingDelta): boolean {
    return credit > 0 && !isPaused && awaitedFlush <= this.#core.flushedUpTo;
  }

  get isBusy(): boolean {
    return this.#serving.length > 0;
  }

  /**
   * Sends one chunk of each delta that has flow-control credit, until the turn is full. Do not call this after a
   * write in the same `Replica.handle` call, because the store does not include that write yet.
   */
  serve(turn: Turn): void {
    if (this.#serving.length === 0) return;
    const { counters } = this.#core;
    const fullAt = counters.deltaBytesSent + TARGET_TURN_BYTES;
    const unfinished: OutgoingDelta[] = [];
    const postponed: OutgoingDelta[] = [];
    for (const serving of this.#serving) {
      if (serving.link.closing) continue;
      if (counters.deltaBytesSent >= fullAt) {
        postponed.push(serving);
        continue;
      }
      const hasMore = this.#isReady(serving) ? this.#serveOne(turn, serving) : true;
      if (hasMore) unfinished.push(serving);
    }
    this.#serving = [...postponed, ...unfinished];
  }

  /** Sends the next chunk of a delta, and returns whether more chunks follow. */
  #serveOne(turn: Turn, serving: OutgoingDelta): boolean {
    const { link, bucket, request } = serving;
    // An outdated requester would cover a tombstone and keep its value (rule "outdated neighbour").
    const current = findCurrentPeer(this.#core, link, bucket);
    if (current) {
      const isStalled = !bucket.activeSync && !findLink(this.#core, current.peer);
      if (isStalled) logSyncWait(turn, this.#logThrottle, bucket, current);
      refuseOutdated(turn, link, request);
      return false;
    }
    if (!serving.snapshot) {
      serving.snapshot = new BucketSnapshot(this.#core, bucket, serving.covered, serving.beyond);
      serving.awaitedFlush = bucket.commitFlush;
    }
    if (!this.#isReady(serving)) return true;
    const { snapshot } = serving;
    // The next request shows which of the newer writes the requester has, so it is cheaper than a new snapshot.
    if (!snapshot.isIntact) {
      turn.send(link, {
        type: 'cancel',
        request: request.request,
        reason: 'the bucket has changed too much',
      });
      return false;
    }
    // Check before every chunk, because tombstones may be garbage-collected during a delta (rule "watermark
    // check").
    if (isBehindGcWatermark(serving, snapshot)) {
      turn.send(link, { type: 'repairRequired', request: request.request });
      return false;
    }
    const chunk = needsPause(serving, snapshot)
      ? this.#pause(turn, serving)
      : this.#buildChunk(serving, snapshot);
    serving.credit--;
    const bytes = encodeMessage(compressResponse(chunk, bucket.name, link.patches));
    turn.sendBytes(link, bytes);
    const count = chunk.frames.reduce((sum, frame) => sum + frame.count, 0);
    link.traffic.deltasSent += count;
    this.#core.counters.deltaEntriesSent += count;
    this.#core.counters.deltaBytesSent += bytes.length;
    // The broadcast may skip this link, so the requester must learn of the later writes.
    if (chunk.last && !bucket.vector.within(snapshot.vector)) {
      turn.emit({ kind: 'vectorNeeded', link, bucket });
    }
    return !chunk.last;
  }

  /** Sends the vector of the snapshot, and returns the empty chunk that asks which of its writes have arrived. */
  #pause(turn: Turn, serving: OutgoingDelta): Chunk {
    const { link, bucket, request } = serving;
    serving.isPaused = true;
    turn.emit({ kind: 'vectorNeeded', link, bucket });
    return {
      type: 'chunk',
      request: request.request,
      n: serving.nextChunk++,
      frames: [],
      claims: new VersionVector(),
      exact: false,
      last: false,
      deferredUntil: 0,
      seenUpTo: this.#core.clock.last,
      paused: true,
    };
  }

  #buildChunk(serving: OutgoingDelta, snapshot: BucketSnapshot): Chunk {
    const { bucket, covered, request } = serving;
    const { entries, exhausted } = this.#scan(serving, snapshot);
    const frames = buildFrames(bucket.name, entries);
    const sent = collectDots(frames);
    // Claims need not repeat the sent versions. The final claim does, so that it is a short patch of the vector.
    if (!exhausted) cover(serving, sent);
    // For the same reason, the final claim of a large vector also repeats the earlier chunks.
    const known = exhausted && snapshot.vector.isLarge ? request.vector : covered;
    const scanned = { vector: snapshot.vector, policy: bucket.policy };
    const claims = serving.hasSkipped ? new VersionVector() : buildClaims(scanned, known, entries, exhausted);
    const history = bucket.removals.select(claims, covered);
    if (exhausted) recordEnd(serving, snapshot, sent);
    else cover(serving, claims);
    return {
      type: 'chunk',
      request: request.request,
      n: serving.nextChunk++,
      frames,
      claims,
      exact: serving.hasSkipped,
      last: exhausted,
      deferredUntil: serving.deferredUntil,
      seenUpTo: this.#core.clock.last,
      ...(history && { history }),
    };
  }

  /**
   * Returns the next entries that the requester lacks, in scan order: each write comes before the writes that
   * it supersedes. The scan stops when the chunk is full, but never in the
   * middle of an atomic batch.
   */
  #scan(serving: OutgoingDelta, snapshot: BucketSnapshot): { entries: Entry[]; exhausted: boolean } {
    const { request } = serving;
    const budget = new ChunkBudget(this.#core.options.deltaChunkBytes);
    const cutter = new BatchCutter();
    const horizon = createStamp(request.horizon, MAX_COUNTER);
    const entries: Entry[] = [];
    for (const entry of snapshot.scan()) {
      const isFull = !budget.has(entry);
      if (cutter.endsBefore(entries.at(-1), entry, isFull)) return { entries, exhausted: false };
      if (entries.length === MAX_OPERATIONS) return { entries, exhausted: false };
      if (entry.stamp > horizon) {
        deferEntry(serving, entry);
        budget.skip();
      } else {
        entries.push(entry);
        budget.take(entry);
      }
    }
    return { entries, exhausted: true };
  }
}

/** Whether the snapshot has writes that the broadcast may be delivering (rule "pause"). */
function needsPause({ request, covered, nextChunk }: OutgoingDelta, { vector }: BucketSnapshot): boolean {
  if (nextChunk > 0) return false;
  // A requester of protocol 18 cannot end a pause.
  if (request.needed === undefined) return false;
  return vector.minus(covered).count() > request.needed;
}

const addsCollectable = ({ before, after }: CellChange): boolean =>
  without(after, before).some((entry) => !isPermanent(entry));

/** Records that an entry is too far in the future for the requester (rule "deferred writes"). */
function deferEntry(serving: OutgoingDelta, { writerId, seq, stamp }: Entry): void {
  const firstSkipped = serving.beyond.get(writerId) ?? Infinity;
  serving.beyond.set(writerId, Math.min(firstSkipped, seq));
  serving.hasSkipped = true;
  const millis = stampMillis(stamp);
  if (serving.deferredUntil === 0 || millis < serving.deferredUntil) serving.deferredUntil = millis;
}

/** In a leader bucket: whether the requester's GC watermark contains writes that neither peer has. */
const lacksRequiredLog = ({ policy, vector }: BucketState, request: DeltaRequest): boolean =>
  policy.usesConsensus && !request.gcWatermark.minus(request.vector).within(vector);

const refuseOutdated = (turn: Turn, link: Link, { request }: DeltaRequest): void =>
  turn.send(link, { type: 'cancel', request, reason: 'this peer is also behind that GC watermark' });

const matchesRequest = (serving: OutgoingDelta, link: Link, request: number): boolean =>
  serving.link === link && serving.request.request === request;

/**
 * Tracks how many bytes and writes are left in a chunk. A stored frame that fits in one chunk is never split across
 * chunks, so that it can be sent without re-encoding.
 */
class ChunkBudget {
  readonly #size: number;
  #left: number;
  #writes = 0;
  #frame: Frame | undefined;

  constructor(bytes: number) {
    this.#size = bytes;
    this.#left = bytes;
  }

  has(entry: Entry): boolean {
    const frame = entry instanceof FrameEntry ? entry.frame : undefined;
    const continuesFrame = frame !== undefined && frame === this.#frame;
    if (!continuesFrame && !this.#hasRoomForWrites(entry, frame)) return false;
    if (!frame || frame.length > this.#size) return this.#left > 0;
    // The first entry of a frame has paid for the whole frame.
    if (continuesFrame) return true;
    return frame.length <= this.#left;
  }

  /** Whether the whole frame and atomic batch of an entry fit. */
  #hasRoomForWrites(entry: Entry, frame: Frame | undefined): boolean {
    // Most of their writes may be superseded, so the estimate must not end a chunk that is still small.
    if (this.#writes < TARGET_CHUNK_WRITES / 2) return true;
    const { batch } = entry;
    const batchWrites = batch ? batch.last - batch.first + 1 : 1;
    return this.#writes + Math.max(batchWrites, frame?.count ?? 1) <= TARGET_CHUNK_WRITES;
  }

  take(entry: Entry): void {
    this.#writes++;
    const frame = entry instanceof FrameEntry ? entry.frame : undefined;
    if (!frame || frame.length > this.#size) this.#left -= estimateSize(entry);
    else if (frame !== this.#frame) this.#left -= frame.length;
    this.#frame = frame;
  }

  /**
   * Charges a skipped entry to the chunk's byte budget. Without this charge, a long series of skipped entries
   * would block the event loop.
   */
  skip(): void {
    this.#left -= ENTRY_OVERHEAD;
  }
}

/** Records versions as delivered, both for this delta and in the local copy of the requester's version vector. */
function cover({ link, bucket, covered }: OutgoingDelta, dots: VersionVector): void {
  covered.merge(dots);
  link.vectors.get(bucket.name)?.merge(dots);
}

/**
 * Adds all writes of a finished delta to the local copy of the requester's version vector. The requester may have
 * sent an older vector in the meantime, and that vector would have replaced the local copy.
 * @param sent the versions of the entries in the last chunk
 */
function recordEnd(
  { link, bucket, covered, hasSkipped }: OutgoingDelta,
  { vector }: BucketSnapshot,
  sent: VersionVector,
): void {
  // The final claim includes the whole vector of the snapshot. A copy of that vector shares its memory.
  const delivered = hasSkipped ? sent : vector.clone();
  delivered.merge(covered);
  mergeRemoteVector(link, bucket.name, delivered);
}

/** Returns whether this peer has garbage-collected tombstones that the requester may not have received. */
function isBehindGcWatermark({ bucket, covered, request }: OutgoingDelta, snapshot: BucketSnapshot): boolean {
  const collected = bucket.gcWatermark.minus(request.gcWatermark);
  if (collected.within(covered)) return false;
  // The delta claims no write that followed its snapshot.
  const laterWrites = bucket.vector.minus(snapshot.vector);
  return !collected.minus(laterWrites).within(covered);
}

/**
 * Builds the *claims* of a chunk. These are versions that the requester may add to its version vector, in
 * addition to the versions of the entries sent. The claims are chosen as follows:
 * - For each writer id in the chunk, they include the versions in the local version vector from the chunk's
 *   lowest sequence number upwards (rule "bounded claims"). Under `fww`, they include the versions up to the
 *   chunk's highest sequence number instead (rule "oldest first").
 * - If the scan has finished, they include the whole local version vector (rule "final claim").
 *
 * The claims always include either all of an atomic batch or none of it. That is safe because any write that
 * overwrote part of the batch was sent before the batch.
 * @param sent the entries of the chunk, in scan order
 */
export function buildClaims(
  { vector, policy }: Pick<BucketState, 'vector' | 'policy'>,
  covered: VersionVector,
  sent: readonly Entry[],
  exhausted: boolean,
): VersionVector {
  if (exhausted) return vector.minus(covered);
  const claims = new VersionVector();
  const lastSent = new Map<WriterId, Entry>();
  for (const entry of sent) lastSent.set(entry.writerId, entry);
  for (const [writerId, { seq, batch }] of lastSent) {
    const own = vector.get(writerId);
    const firstSeq = batch?.first ?? seq;
    const lastSeq = batch?.last ?? seq;
    const scanned = policy.superseder === 'newer' ? atLeast(own, firstSeq) : atMost(own, lastSeq);
    claims.addAll(writerId, subtract(scanned, covered.get(writerId)));
  }
  return claims;
}
