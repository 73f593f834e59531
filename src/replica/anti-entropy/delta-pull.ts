import { omitIncompleteBatches } from '../../model/atomic-batch.ts';
import { union } from '../../model/base/intervals.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { Entry } from '../../model/entry.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { checkBucket } from '../../protocol/frame/validate.ts';
import { collectDots } from '../../protocol/frame/frame-builder.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { DELTA_WINDOW_CHUNKS } from '../../protocol/limits.ts';
import { getProgressAt, type Link } from '../../protocol/link-state.ts';
import type { Chunk } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { checkVectorGrowth, isFragmented, enforceWriterLimit } from '../state/vector-limits.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { applyRemoteFrames, applyRemoteWrite } from '../sync/apply-remote.ts';
import { clearRemoteVector, findMissingDots } from '../sync/remote-vectors.ts';
import { isReplicationPaused } from '../core/memory-pressure.ts';
import type { ActiveSync } from '../sync/sync-fairness.ts';
import type { Turn } from '../core/turn.ts';
import type { DigestRounds } from './digest-rounds.ts';
import { clearReachedTarget, isOutdatedNeighbour } from '../sync/outdated-neighbours.ts';

/** A delta that makes no progress for this long is cancelled and requested from another neighbour. */
const STALL_MS = 15_000;
/** The minimum delay before deferred writes are requested again. */
const RETRY_DEFERRED_MS = 1_000;
/** How long to wait before retrying writes that were skipped because the bucket has too many writer ids. */
const RETRY_WRITER_LIMIT_MS = 60_000;

/** A pause lasts this many round trips, because a large value needs one for its request. */
const PAUSE_ROUND_TRIPS = 1.5;
/** The pause also allows for a busy peer, and a stalled link must not prolong it. */
const PAUSE_GRACE_MS = 50;
const MAX_PAUSE_MS = 2_000;

/** A wait for the writes of a snapshot that the broadcast may deliver (rule "pause"). */
interface Pause {
  readonly awaited: VersionVector;
  readonly until: number;
}

interface Pull extends ActiveSync {
  readonly bucket: BucketState;
  readonly request: number;
  /** The writes that the source had, and that this peer lacked, when the delta was requested. */
  readonly wanted: VersionVector;
  /** The wanted writes that were not already arriving. */
  readonly needed: VersionVector;
  /** The version vector in the request. */
  readonly vector: VersionVector;
  /** Whether this request repeats one that the source answered with `repairRequired`. */
  readonly isRetry: boolean;
  /** The counter `vectorRollbacks` when the delta was requested. */
  readonly rollbacks: number;
  nextChunk: number;
  /**
   * Set once an entry has been skipped. From then on, only the entries that are actually applied are added to
   * the version vector, and the versions that the source reports as superseded (`claims`) are ignored (rule
   * "deferred writes").
   */
  hasSkipped: boolean;
  /**
   * The earliest timestamp among the writes that were skipped for being too far in the future, in
   * milliseconds since 1970. `Infinity` if no write was skipped for that reason.
   */
  deferredUntil: number;
  entries: number;
  /**
   * Whether the delta has offered any write that was missing from the local version vector. Superseded writes
   * count too.
   */
  hasNewDots: boolean;
  receivedBytes: number;
  heardAt: number;
  /** Whether the first chunk is outstanding, and has not been found late yet. */
  awaitsReply: boolean;
  pause: Pause | undefined;
}

/**
 * Requests deltas from neighbours and applies them. Each bucket pulls one delta at a time, because parallel
 * deltas would deliver the same entries twice.
 *
 * Besides entries, each chunk carries *claims*: the versions of superseded writes, which this peer may add to
 * its version vector without receiving them. The vector is correct after every chunk, so an interrupted delta
 * can be resumed from any neighbour that is not outdated. The rules are in docs/internals/replication.md.
 */
export class DeltaPull {
  readonly #core: ReplicaCore;
  readonly #rounds: DigestRounds;
  /** The running deltas, keyed by request number. */
  readonly #pulls = new Map<number, Pull>();
  /** The buckets whose next request repeats one that was answered with `repairRequired`. */
  readonly #retries = new WeakSet<BucketState>();
  #nextRequest: number;

  constructor(core: ReplicaCore, rounds: DigestRounds) {
    this.#core = core;
    this.#rounds = rounds;
    this.#nextRequest = core.random.uint32();
  }

  /** @param arriving the writes that this peer has requested in another way */
  start(turn: Turn, link: Link, bucket: BucketState, arriving: VersionVector): void {
    const request = this.#nextRequest++;
    const isRetry = this.#retries.delete(bucket);
    const wanted = findMissingDots(link, bucket);
    const pull: Pull = {
      bucket,
      request,
      link,
      wanted,
      needed: wanted.minus(arriving),
      vector: bucket.vector.clone(),
      isRetry,
      rollbacks: this.#core.counters.vectorRollbacks,
      nextChunk: 0,
      hasSkipped: false,
      deferredUntil: Infinity,
      entries: 0,
      hasNewDots: false,
      startedAt: turn.now,
      receivedBytes: 0,
      heardAt: turn.now,
      awaitsReply: true,
      pause: undefined,
      mustYield: false,
    };
    this.#pulls.set(request, pull);
    bucket.activeSync = pull;
    turn.send(link, {
      type: 'deltaRequest',
      request,
      bucket: bucket.name,
      vector: bucket.vector,
      // The GC watermark is a set of versions. Send only the versions that are missing from the local version
      // vector, because the source needs only those.
      gcWatermark: bucket.gcWatermark.minus(bucket.vector),
      horizon: this.#core.clock.horizon(turn.wall),
      credit: DELTA_WINDOW_CHUNKS,
      // A faulty neighbour can claim more writes than the field holds.
      needed: Math.min(pull.needed.count(), Number.MAX_SAFE_INTEGER),
    });
  }

  /**
   * Applies the next chunk of a delta. The chunk's entries and its `claims` (the versions of superseded
   * writes) are stored in one transaction. Chunks of a delta that has already ended are ignored (rule "one
   * session").
   */
  onChunk(turn: Turn, link: Link, chunk: Chunk, size: number): void {
    const { request } = chunk;
    const pull = this.#find(link, request);
    if (!pull) return;
    const { bucket } = pull;
    if (chunk.n !== pull.nextChunk) throw new MalformedMessage('delta chunk out of order');
    pull.nextChunk++;
    pull.awaitsReply = false;
    const cancelReason = this.#findCancelReason(pull, chunk);
    if (cancelReason) return this.#cancel(turn, pull, cancelReason);
    if (chunk.paused) return beginPause(turn, pull);
    checkBucket(chunk.frames, bucket.name);
    const frameDots = collectDots(chunk.frames);
    const incoming = frameDots.clone();
    incoming.merge(chunk.claims);
    checkVectorGrowth(bucket.vector, incoming);
    this.#countTraffic(link, chunk, size);
    if (needsPurge(pull, chunk.claims, frameDots)) return this.#purgeFirst(turn, pull);
    // A purge no longer counts once a write that it did not check has arrived (rule "fresh purge").
    if (!bucket.lastPurge?.isFresh) bucket.lastPurge = undefined;
    pull.heardAt = turn.now;
    pull.hasNewDots ||= !incoming.within(bucket.vector);
    // `exact` means that the source has skipped an entry.
    if (chunk.exact) {
      const deferredUntil = chunk.deferredUntil > 0 ? chunk.deferredUntil : Infinity;
      markSkipped(pull, deferredUntil);
    }
    const overLimit = enforceWriterLimit(turn, link, bucket, incoming);
    if (this.#acceptsAll(turn, pull, chunk, frameDots, overLimit)) {
      this.#applyFrames(turn, pull, chunk.frames);
      turn.coverAll(bucket, frameDots);
    } else {
      const appliedDots = this.#applyAccepted(turn, pull, chunk, overLimit);
      turn.coverAll(bucket, appliedDots);
    }
    if (!pull.hasSkipped) {
      this.#applyClaims(turn, pull, chunk, overLimit);
      link.vectors.get(bucket.name)?.merge(incoming);
    }
    // The record of a purge is needed only until this peer covers its GC watermark.
    if (bucket.lastPurge && bucket.gcWatermark.within(bucket.vector)) bucket.lastPurge = undefined;
    bucket.lastPurge?.accept(link, link.vectors.get(bucket.name), incoming);
    clearReachedTarget(turn, bucket);
    if (chunk.last) {
      this.#finish(turn, pull);
    } else if (pull.hasSkipped && isFragmented(bucket.vector)) {
      turn.send(link, { type: 'cancel', request, reason: 'too many gaps' });
      this.#finish(turn, pull);
    } else {
      turn.send(link, { type: 'credit', request, chunks: 1 });
    }
  }

  #findCancelReason({ bucket, link, rollbacks }: Pull, { frames, n }: Chunk): string | undefined {
    if (frames.length > 0 && isReplicationPaused(this.#core, bucket)) return 'out of memory';
    // This peer may have learned of a current peer since it sent the request.
    if (isOutdatedNeighbour(this.#core, link, bucket)) return 'the source is outdated';
    // The final claim may repeat a write that this peer ignored as a duplicate, and no longer covers.
    if (n > 0 && rollbacks !== this.#core.counters.vectorRollbacks) return 'the request is outdated';
    return undefined;
  }

  /** Whether the frames of a chunk can be applied whole, without a check of each entry. */
  #acceptsAll(
    turn: Turn,
    pull: Pull,
    { frames }: Chunk,
    frameDots: VersionVector,
    overLimit: VersionVector,
  ): boolean {
    // After a skipped entry, incomplete atomic batches must be left out.
    if (pull.hasSkipped) return false;
    // Some entries would exceed the limit on writer ids.
    if (overLimit.size > 0) return false;
    // Some entries have arrived by another path.
    if (frameDots.overlaps(pull.bucket.vector)) return false;
    return !frames.some(({ maxStamp }) => this.#core.clock.isBeyondHorizon(maxStamp, turn.wall));
  }

  #applyClaims(turn: Turn, { bucket }: Pull, chunk: Chunk, overLimit: VersionVector): void {
    const { clock } = this.#core;
    // The chunk's `claims` list the versions of writes that the source does not send. These may include
    // tombstones that the source has garbage-collected but that other peers still store. Advance the hybrid
    // clock, so that those tombstones do not override later local writes.
    if (!clock.isBeyondHorizon(chunk.seenUpTo, turn.wall)) clock.observe(chunk.seenUpTo);
    const claims = overLimit.size === 0 ? chunk.claims : chunk.claims.minus(overLimit);
    if (chunk.history) {
      const removed = VersionVector.fromDots(chunk.history.removals);
      removed.merge(chunk.history.forgotten.dots);
      const newlyRemoved = removed.intersect(claims).minus(bucket.vector);
      turn.editRemovals(bucket).adopt(chunk.history, newlyRemoved, turn.wall);
    }
    turn.coverAll(bucket, claims);
  }

  /** Replaces a delta with a repair. The source loses priority only if the last purge was with it too. */
  #purgeFirst(turn: Turn, pull: Pull): void {
    const { bucket, link } = pull;
    this.#cancel(turn, pull, 'a repair must come first');
    if (bucket.lastPurge?.responder === link.id) bucket.backoff.add(link, turn.now);
    turn.emit({ kind: 'repairRequired', link, bucket });
  }

  #countTraffic(link: Link, { frames }: Chunk, size: number): void {
    const count = frames.reduce((sum, frame) => sum + frame.count, 0);
    this.#core.counters.deltaBytesReceived += size;
    this.#core.counters.deltaEntriesReceived += count;
    link.traffic.deltasReceived += count;
  }

  #applyFrames(turn: Turn, pull: Pull, frames: readonly Frame[]): void {
    applyRemoteFrames(this.#core, turn, pull.bucket, frames);
    for (const frame of frames) {
      pull.entries += frame.count;
      pull.receivedBytes += frame.length;
    }
  }

  /**
   * Applies the entries of a chunk, except those that must be deferred or skipped. Returns the versions of
   * the applied entries.
   */
  #applyAccepted(turn: Turn, pull: Pull, { frames }: Chunk, overLimit: VersionVector): VersionVector {
    const { vector } = pull.bucket;
    const dots = new VersionVector();
    const accepted = frames.map(({ entries }) =>
      entries.filter((entry) => !vector.covers(entry) && this.#accepts(turn, pull, entry, overLimit)),
    );
    // If this delta has skipped any entries, do not apply an incomplete atomic batch. A batch is incomplete
    // when some of its writes have been overwritten, and the writes that overwrote them may be among the
    // skipped entries.
    const acceptedDots = pull.hasSkipped ? VersionVector.fromDots(accepted.flat()) : undefined;
    for (const [i, frame] of frames.entries()) {
      let applied = accepted[i] as readonly Entry[];
      if (acceptedDots) {
        applied = omitIncompleteBatches(applied, (id) => union(vector.get(id), acceptedDots.get(id)));
      }
      for (const entry of applied) applyRemoteWrite(this.#core, turn, pull.bucket, entry);
      dots.merge(VersionVector.fromDots(applied));
      pull.entries += applied.length;
      pull.receivedBytes += (frame.length * applied.length) / frame.count;
    }
    return dots;
  }

  /**
   * Returns whether the entry can be applied now. A delta also lists the versions of superseded writes
   * (`claims`). If the entry must be skipped, this peer ignores those lists for the rest of the delta,
   * because they may include writes that only the skipped entry supersedes.
   */
  #accepts(turn: Turn, pull: Pull, entry: Entry, overLimit: VersionVector): boolean {
    if (overLimit.covers(entry)) {
      markSkipped(pull, Infinity);
      return false;
    }
    if (this.#core.clock.isBeyondHorizon(entry.stamp, turn.wall)) {
      markSkipped(pull, stampMillis(entry.stamp));
      return false;
    }
    return true;
  }

  #finish(turn: Turn, pull: Pull): void {
    const { bucket, link, entries } = pull;
    this.#end(turn, pull);
    if (pull.hasSkipped) {
      this.#deferWrites(turn, pull);
      if (entries === 0) bucket.backoff.add(link, turn.now);
    } else if (findMissingDots(link, bucket, pull.wanted).size > 0) {
      // The source has not delivered all that it had advertised.
      backOffFromSource(turn, pull);
    }
    if (entries === 0) return;
    turn.log('debug', 'delta', `pulled ${entries} entries of bucket '${bucket.name}'`, {
      peer: link.hello?.peer,
      ms: turn.now - pull.startedAt,
    });
  }

  /**
   * Records the writes that the source has but that this delta did not apply, so that they are not requested
   * again too soon. They consist of the skipped writes and any writes that a skipped write supersedes.
   */
  #deferWrites(turn: Turn, { bucket, link, deferredUntil }: Pull): void {
    const dots = link.vectors.get(bucket.name)?.minus(bucket.vector);
    if (!dots || dots.size === 0) return;
    const isFuture = Number.isFinite(deferredUntil);
    const until = isFuture
      ? Math.max(this.#core.clock.dueAt(deferredUntil) + 1, turn.wall + RETRY_DEFERRED_MS)
      : turn.wall + RETRY_WRITER_LIMIT_MS;
    bucket.deferred.set(link.id, { dots, until });
    if (!isFuture) return;
    // Warn only for the first link, because the other links usually offer the same writes.
    const level = bucket.deferred.size > 1 ? 'debug' : 'warn';
    turn.log(
      level,
      'writes-deferred',
      `deferring writes of bucket '${bucket.name}' because their timestamps are in the future`,
      {
        operations: dots.count(),
        seconds: Math.round((until - turn.wall) / 1000),
      },
    );
  }

  #find(link: Link, request: number): Pull | undefined {
    const pull = this.#pulls.get(request);
    return pull?.link === link ? pull : undefined;
  }

  #end(turn: Turn, { bucket, request, hasNewDots }: Pull): void {
    this.#pulls.delete(request);
    bucket.activeSync = undefined;
    turn.emit({ kind: 'mayFetch' });
    // If the delta contained new writes, send a digest to the other neighbours, which may also lack those
    // writes.
    if (hasNewDots) this.#rounds.sendDigestToAll(turn);
  }

  /** Cancels a delta. The chunks received so far stay applied, and a later delta continues from there. */
  #cancel(turn: Turn, pull: Pull, reason: string): void {
    this.#end(turn, pull);
    turn.send(pull.link, { type: 'cancel', request: pull.request, reason });
  }

  onUnshared(turn: Turn, link: Link, bucket: BucketState): void {
    for (const pull of this.#pulls.values()) {
      if (pull.link === link && pull.bucket === bucket) this.#end(turn, pull);
    }
  }

  onCancel(turn: Turn, link: Link, request: number): void {
    const pull = this.#find(link, request);
    if (!pull) return;
    this.#end(turn, pull);
    backOffFromSource(turn, pull);
  }

  /**
   * Handles a `repairRequired` response. Starts a repair if a requested write is still missing (rule
   * "watermark check"). If some requested writes have arrived meanwhile, the response refers to an outdated
   * vector. The request is then repeated first, but only once, so that steady writes cannot delay a repair.
   */
  onRepairRequired(turn: Turn, link: Link, request: number): void {
    const pull = this.#find(link, request);
    if (!pull) return;
    const { bucket, wanted } = pull;
    this.#end(turn, pull);
    bucket.backoff.add(link, turn.now);
    if (wanted.within(bucket.vector)) return;
    const isResponseOutdated = wanted.overlaps(bucket.vector);
    if (isResponseOutdated && !pull.isRetry) this.#retries.add(bucket);
    else turn.emit({ kind: 'repairRequired', link, bucket });
  }

  /**
   * Ends a delta if its link has closed, if it has stalled, or if it must be interrupted so that this
   * peer can pull from another neighbour.
   */
  wake(turn: Turn): void {
    for (const pull of this.#pulls.values()) {
      if (pull.link.closing) this.#end(turn, pull);
      else if (pull.mustYield) this.#cancel(turn, pull, 'other sources are waiting');
      else if (turn.now - getProgressAt(pull.link, pull.heardAt) >= STALL_MS) this.#onStall(turn, pull);
      else if (turn.now >= getReplyDueAt(pull)) this.#onLateReply(turn, pull);
      else if (turn.now >= getPauseEndAt(pull, turn.now)) endPause(turn, pull);
    }
  }

  /** A source may have failed without closing its link. Its delta must not delay writes that others can send. */
  #onLateReply(turn: Turn, pull: Pull): void {
    const { link, bucket, wanted, startedAt } = pull;
    pull.awaitsReply = false;
    // The reply may be behind other data.
    if (getProgressAt(link, startedAt) > startedAt) return;
    const hasWanted = (other: Link): boolean => {
      if (other === link || bucket.backoff.rank(other, turn.now) > 0) return false;
      return wanted.within(other.vectors.get(bucket.name) ?? new VersionVector());
    };
    if (!activeLinks(this.#core).some(hasWanted)) return;
    this.#cancel(turn, pull, 'no reply');
    backOffFromSource(turn, pull);
  }

  #onStall(turn: Turn, pull: Pull): void {
    this.#cancel(turn, pull, 'no progress');
    backOffFromSource(turn, pull);
    turn.log(
      'warn',
      'delta-stalled',
      'cancelled a delta that made no progress; requesting it from another peer',
      {
        peer: pull.link.hello?.peer,
      },
    );
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const pull of this.#pulls.values()) {
      const { link, mustYield, heardAt } = pull;
      const endsAt = link.closing || mustYield ? now : getProgressAt(link, heardAt) + STALL_MS;
      next = Math.min(next, endsAt, getReplyDueAt(pull), getPauseEndAt(pull, now));
    }
    return next;
  }
}

const getReplyDueAt = ({ awaitsReply, startedAt, link }: Pull): number =>
  awaitsReply ? startedAt + link.rtt.timeoutMs(STALL_MS) : Infinity;

function beginPause({ now }: Turn, pull: Pull): void {
  const { link, bucket, needed, startedAt } = pull;
  pull.heardAt = now;
  const awaited = findMissingDots(link, bucket).minus(needed);
  const roundTripMs = now - startedAt;
  const pauseMs = Math.min(PAUSE_GRACE_MS + PAUSE_ROUND_TRIPS * roundTripMs, MAX_PAUSE_MS);
  pull.pause = { awaited, until: now + pauseMs };
}

function getPauseEndAt({ pause, bucket }: Pull, now: number): number {
  if (!pause) return Infinity;
  return pause.awaited.within(bucket.vector) ? now : pause.until;
}

function endPause(turn: Turn, pull: Pull): void {
  const { link, bucket, request, vector } = pull;
  pull.pause = undefined;
  turn.send(link, { type: 'credit', request, chunks: 1, received: bucket.vector.minus(vector) });
}

/**
 * Returns whether a chunk may claim a collected tombstone while this peer stores the deleted value (rule
 * "fresh purge").
 */
function needsPurge({ bucket, link }: Pull, claims: VersionVector, sent: VersionVector): boolean {
  const { policy, gcWatermark, vector, lastPurge } = bucket;
  // A leader bucket that is behind its watermark accepts no writes from an outdated source.
  if (policy.usesConsensus) return false;
  // This peer has already received every collected tombstone.
  if (gcWatermark.within(vector)) return false;
  // The purge permits all claims, so it does not matter which of them may be collected tombstones.
  if (lastPurge?.permits(link, claims)) return false;
  const absent = claims.intersect(gcWatermark).minus(vector).minus(sent);
  return absent.size > 0 && !lastPurge?.permits(link, absent);
}

/**
 * Records that an entry was skipped. For the rest of the delta, this peer ignores the versions that the
 * source reports as superseded (`claims`). They may include writes that only the skipped entry supersedes.
 */
function markSkipped(pull: Pull, until: number): void {
  pull.hasSkipped = true;
  pull.deferredUntil = Math.min(pull.deferredUntil, until);
}

/**
 * Lowers the priority of a source that failed to deliver. Also discards the local copy of the source's
 * version vector, so that nothing is requested from that source until it sends the vector again.
 */
function backOffFromSource(turn: Turn, { bucket, link }: Pull): void {
  bucket.backoff.add(link, turn.now);
  clearRemoteVector(link, bucket);
}
