import { getOrCreate } from '../../model/base/collections.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { count, type Intervals, NO_INTERVALS, subtract, union } from '../../model/base/intervals.ts';
import { MAX_RTT_MS, MAX_VALUE_TRANSFER_MS } from '../../model/base/supported-links.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_GRAFT_DOTS } from '../../protocol/limits.ts';
import { getProgressAt, isCrossZone, type Link } from '../../protocol/link-state.ts';
import type { Have } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import {
  activeLinks,
  carriesWrites,
  getSharedBucket,
  isFullMesh,
  type ReplicaCore,
} from '../core/replica-core.ts';
import { hasTooManyGaps, mergeRemoteVector } from '../sync/remote-vectors.ts';
import { isReplicationPaused } from '../core/memory-pressure.ts';
import { findOverWriterLimit } from '../state/vector-limits.ts';
import type { Turn } from '../core/turn.ts';
import { type BroadcastStrategy, toTreeId } from './plumtree.ts';
import { type DotsByBucket, getOrCreateVector } from './dots-by-bucket.ts';

/**
 * How long to wait, in addition to one round trip, before requesting a write that a neighbour has announced.
 * The write is usually already on its way. Large values are sent only on request, so they are requested at
 * once.
 */
const GRACE_MS = 150;
/**
 * The response timeout and the number of attempts per link. `SMALL` applies to ordinary writes, and `LARGE`
 * to large values.
 */
const SMALL = { timeoutMs: 350, tries: 2 };
const LARGE = { timeoutMs: 5_000, tries: 1 };
/** This many round-trip times are added to each timeout. */
const TIMEOUT_ROUND_TRIPS = 4;
/** The round-trip time by which a link is ranked until it has been measured. */
const MAX_RANKED_RTT_MS = 100_000;
/**
 * If a request for a large value is still unanswered after this long, the next announcement of that value
 * triggers a new request.
 */
const LATE_MS = 1_000;
/** For each link, missing writes are tracked for at most this many writer ids. */
const MAX_MISSING_PER_LINK = 1_024;

/** A set of writes that one writer made in one bucket. */
interface WriteRange {
  readonly bucket: BucketState;
  readonly writerId: WriterId;
  set: Intervals;
}

/** Writes that a neighbour has announced but that this peer lacks. */
interface Missing extends WriteRange {
  readonly isLarge: boolean;
  dueAt: number;
  tries: number;
}

/** Writes that were requested on a link. */
interface PendingGraft extends WriteRange {
  readonly link: Link;
  readonly isLarge: boolean;
  readonly askedAt: number;
  until: number;
}

const isSameSource = (a: WriteRange, b: WriteRange): boolean =>
  a.bucket === b.bucket && a.writerId === b.writerId;

function getTransitMs({ rttMs, openedAt }: Link, now: number): number {
  // An announcement can precede the first pong. It follows this peer's `hello`, so the link is a round trip old.
  const roundTripMs = rttMs ?? Math.min(now - openedAt, MAX_RTT_MS);
  return TIMEOUT_ROUND_TRIPS * roundTripMs;
}

const getRankedRttMs = ({ rttMs }: Link): number => Math.min(rttMs ?? Infinity, MAX_RANKED_RTT_MS);

function getGraceMs(link: Link): number {
  // Before asking another zone, give the neighbours in the local zone time to announce the write too.
  const waitMs = isCrossZone(link) ? 2 * GRACE_MS : GRACE_MS;
  return waitMs + (link.rttMs ?? 0);
}

/**
 * Requests writes that a neighbour has announced but that have not arrived (a Plumtree graft). It asks one
 * neighbour at a time, and adds that link to the writer's broadcast tree. Announcements are tracked per link,
 * so a stalled neighbour cannot stop this peer from asking other neighbours.
 */
export class GraftRequester {
  readonly #core: ReplicaCore;
  readonly #broadcast: BroadcastStrategy;
  readonly #missing = new Map<Link, Missing[]>();
  #pending: PendingGraft[] = [];
  /** The number of consecutive unanswered requests on each link. */
  readonly #unanswered = new WeakMap<Link, number>();
  #dueAt = Infinity;

  constructor(core: ReplicaCore, broadcast: BroadcastStrategy) {
    this.#core = core;
    this.#broadcast = broadcast;
  }

  onHave(turn: Turn, link: Link, { buckets, onRequest: isLarge }: Have): void {
    this.#core.counters.havesReceived++;
    // Merging such a vector is expensive. Anti-entropy delivers these writes instead.
    if (buckets.some(([, vector]) => hasTooManyGaps(vector))) return;
    for (const [name, vector] of buckets) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (!bucket) continue;
      mergeRemoteVector(link, name, vector);
      // This peer has no memory for the writes.
      if (isReplicationPaused(this.#core, bucket)) continue;
      const fresh = vector.minus(bucket.vector);
      if (fresh.size === 0) continue;
      // Writes over the writer limit would be refused on arrival.
      const missing = fresh.minus(findOverWriterLimit(bucket.vector, fresh));
      for (const [writerId, set] of missing.entries()) {
        this.#addMissing(turn, link, { bucket, writerId, set, isLarge, dueAt: Infinity, tries: 0 });
      }
    }
  }

  #addMissing({ now }: Turn, link: Link, fresh: Missing): void {
    const tracked = getOrCreate(this.#missing, link, () => []);
    const existing = tracked.find(
      (missing) => missing.isLarge === fresh.isLarge && isSameSource(missing, fresh),
    );
    // The list is full. Anti-entropy delivers these writes instead.
    if (!existing && tracked.length >= MAX_MISSING_PER_LINK) return;
    if (existing) existing.set = union(existing.set, fresh.set);
    else tracked.push(fresh);
    const graceMs = fresh.isLarge ? 0 : getGraceMs(link);
    this.#scheduleRequest(existing ?? fresh, now + graceMs);
    if (!fresh.isLarge) return;
    // Stop waiting for late responses, so that the value is requested again.
    for (const graft of this.#pending) {
      const isLate = getProgressAt(graft.link, graft.askedAt) + LATE_MS + getTransitMs(link, now) <= now;
      if (isLate && isSameSource(graft, fresh)) graft.until = now;
    }
  }

  /** Schedules a request for the writes no later than `at`. */
  #scheduleRequest(missing: Missing, at: number): void {
    missing.dueAt = Math.min(missing.dueAt, at);
    this.#dueAt = Math.min(this.#dueAt, missing.dueAt);
  }

  /** Records that a push on this link has delivered new writes. */
  onPush(link: Link): void {
    this.#unanswered.delete(link);
  }

  /**
   * Asks the remaining neighbours to push all writers again, because the closed link may have been this peer's
   * only one in some trees. Their next writes would otherwise wait for an announcement.
   */
  onLinkDown(turn: Turn, { traffic }: Link): void {
    // In a full mesh, the closed link carried only the writes of the peer at its other end.
    if (traffic.pushesReceived === 0 || isFullMesh(this.#core)) return;
    for (const link of activeLinks(this.#core)) {
      const isInTrees = [...link.shared.keys()].some((name) => carriesWrites(this.#core, link, name));
      if (!isInTrees) continue;
      this.#broadcast.graftAll?.(link.id);
      turn.send(link, { type: 'graft', buckets: [], eager: true });
    }
  }

  forget(link: Link, bucket: BucketState): void {
    const missing = this.#missing.get(link)?.filter((range) => range.bucket !== bucket);
    if (missing) this.#missing.set(link, missing);
    this.#pending = this.#pending.filter((graft) => graft.link !== link || graft.bucket !== bucket);
  }

  wake(turn: Turn): void {
    if (turn.now < this.#dueAt) return;
    this.#expireRequests(turn);
    const links = activeLinks(this.#core);
    // Drop the links that have closed or were replaced.
    for (const link of this.#missing.keys()) {
      if (!links.includes(link)) this.#missing.delete(link);
    }
    links.sort((a, b) => this.#compareLinks(a, b));
    for (const link of links) this.#requestDue(turn, link);
    this.#recordRequestedValues(turn);
    this.#dueAt = Infinity;
    for (const { until } of this.#pending) this.#dueAt = Math.min(this.#dueAt, until);
    for (const tracked of this.#missing.values()) {
      for (const { dueAt } of tracked) this.#dueAt = Math.min(this.#dueAt, dueAt);
    }
  }

  #recordRequestedValues({ now }: Turn): void {
    for (const link of this.#core.links.values()) link.requestedValues = [];
    for (const { link, bucket, writerId, set, isLarge, askedAt } of this.#pending) {
      // A recorded request delays deltas. It must expire, because the link may be busy with unrelated data.
      if (!isLarge || now - askedAt > MAX_VALUE_TRANSFER_MS) continue;
      const dots = new VersionVector([[writerId, set]]);
      link.requestedValues.push({ bucket: bucket.name, dots, askedAt });
    }
  }

  /** Requests the writes that one neighbour has announced, unless they may still arrive without a request. */
  #requestDue(turn: Turn, link: Link): void {
    const tracked = this.#missing.get(link);
    if (!tracked) return;
    const small: DotsByBucket = new Map();
    const large: DotsByBucket = new Map();
    const remaining: Missing[] = [];
    for (const announced of tracked) {
      if (announced.dueAt <= turn.now) {
        const request = announced.isLarge ? large : small;
        const mayRetry = this.#requestMissing(turn, link, announced, request);
        if (!mayRetry) continue;
      }
      remaining.push(announced);
    }
    if (remaining.length > 0) this.#missing.set(link, remaining);
    else this.#missing.delete(link);
    this.#sendGraft(turn, link, small, 'eager');
    // Large values are never pushed, so a missing one does not mean that the tree is broken.
    this.#sendGraft(turn, link, large, 'once');
  }

  #expireRequests(turn: Turn): void {
    const { now } = turn;
    for (const graft of this.#pending) {
      const { bucket, writerId, set, link, until } = graft;
      if (until > now) continue;
      const stillMissing = subtract(set, bucket.vector.get(writerId));
      if (stillMissing.length === 0) continue;
      // The response may be the message that is arriving, or be behind it.
      graft.until = Math.max(until, link.receivingAt + LARGE.timeoutMs);
      if (graft.until > now) continue;
      this.#unanswered.set(link, this.#countUnanswered(link) + 1);
      // No graft can deliver a write that has been overwritten. Sessions wait until a delta closes that gap.
      turn.emit({ kind: 'mayFetch' });
    }
    this.#pending = this.#pending.filter(({ until }) => until > now);
  }

  #countUnanswered(link: Link): number {
    return this.#unanswered.get(link) ?? 0;
  }

  /** Sorts the best link first: by unanswered requests, then by zone, then by round-trip time. */
  #compareLinks(a: Link, b: Link): number {
    const byUnanswered = this.#countUnanswered(a) - this.#countUnanswered(b);
    if (byUnanswered !== 0) return byUnanswered;
    if (isCrossZone(a) !== isCrossZone(b)) return isCrossZone(a) ? 1 : -1;
    return getRankedRttMs(a) - getRankedRttMs(b);
  }

  /**
   * Adds the announced writes that are still missing to `request`. Returns whether to try this link again
   * later.
   */
  #requestMissing(turn: Turn, link: Link, announced: Missing, request: DotsByBucket): boolean {
    const { bucket, writerId, isLarge } = announced;
    const deferred = bucket.deferred.get(link.id)?.dots.get(writerId) ?? NO_INTERVALS;
    const notReceived = subtract(announced.set, bucket.vector.get(writerId));
    announced.set = subtract(notReceived, deferred);
    // The writes have arrived since the announcement.
    if (announced.set.length === 0) return false;
    // So many writes are cheaper to pull as a delta.
    if (count(announced.set) > MAX_GRAFT_DOTS) {
      turn.emit({ kind: 'mayFetch' });
      return false;
    }
    const inFlight = this.#pending.filter((graft) => isSameSource(graft, announced) && !graft.link.closing);
    const unrequested = inFlight.reduce((rest, { set }) => subtract(rest, set), announced.set);
    const { timeoutMs, tries } = isLarge ? LARGE : SMALL;
    const until = turn.now + timeoutMs + getTransitMs(link, turn.now);
    if (unrequested.length > 0) {
      getOrCreateVector(request, bucket).addAll(writerId, unrequested);
      this.#pending.push({ bucket, writerId, set: unrequested, link, isLarge, askedAt: turn.now, until });
      announced.tries++;
    }
    // Check again as soon as any request for this writer's writes times out.
    announced.dueAt = inFlight.reduce((earliest, graft) => Math.min(earliest, graft.until), until);
    return announced.tries < tries;
  }

  #sendGraft(turn: Turn, link: Link, request: DotsByBucket, mode: 'eager' | 'once'): void {
    if (request.size === 0) return;
    const eager = mode === 'eager';
    const buckets = [...request].map(([{ name }, vector]) => [name, vector] as const);
    this.#core.counters.graftsSent++;
    turn.send(link, { type: 'graft', buckets, eager });
    if (!eager) return;
    for (const [name, vector] of buckets) {
      for (const [writerId] of vector.entries()) {
        this.#broadcast.graft(toTreeId(this.#core.placement, name, writerId), link.id);
      }
    }
  }

  nextWakeAt(): number {
    return this.#dueAt;
  }
}
