import { getOrCreate } from '../../model/base/collections.js';
import type { WriterId } from '../../model/base/ids.js';
import { count, type Intervals, NO_INTERVALS, subtract, union } from '../../model/base/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { MAX_GRAFT_DOTS } from '../../protocol/limits.js';
import { isCrossZone, type Link } from '../../protocol/link-state.js';
import type { Have } from '../../protocol/messages.js';
import type { BucketState } from '../core/bucket-state.js';
import { activeLinks, getSharedBucket, type ReplicaCore } from '../core/replica-core.js';
import { hasTooManyGaps, mergeRemoteVector } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import { findOverWriterLimit } from '../state/vector-limits.js';
import { trySpend } from '../core/rate-limits.js';
import type { Turn } from '../core/turn.js';
import { type BroadcastStrategy, toTreeId } from './plumtree.js';
import { getOrCreateVector } from './recent-dots.js';

/**
 * How long to wait, in addition to one round trip, before requesting a write that a neighbour has announced.
 * The write is usually already on its way. Large values are sent only on request, so they are requested at
 * once.
 */
const GRACE_MS = 150;
/**
 * The response timeout and the number of attempts per link. `SMALL` applies to ordinary writes, and `LARGE`
 * to large values. Four times the round-trip time is added to each timeout.
 */
const SMALL = { timeoutMs: 350, tries: 2 };
const LARGE = { timeoutMs: 5_000, tries: 1 };
/**
 * If a request for a large value is still unanswered after this long, the next announcement of that value
 * triggers a new request.
 */
const LATE_MS = 1_000;
/** For each link, missing writes are tracked for at most this many writer ids. */
const MAX_MISSING_PER_LINK = 1_024;

/** The base cost of a `have` message against the link's quota. Each row in the message adds 1. */
const HAVE_BASE_COST = 16;
/**
 * A message that exceeds the quota is a protocol violation. The violation's weight increases by 1 for every
 * `ROWS_PER_VIOLATION` rows in the message, because large messages take longer to parse.
 */
const ROWS_PER_VIOLATION = 1_000;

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
  readonly askedAt: number;
  until: number;
}

/** The versions to request on one link during one `Replica.handle` call. */
type GraftRequest = Map<BucketState, VersionVector>;

const isSameSource = (a: WriteRange, b: WriteRange): boolean =>
  a.bucket === b.bucket && a.writerId === b.writerId;

/**
 * Requests writes that a neighbour has announced but that have not arrived (a Plumtree graft). It asks one
 * neighbour at a time, and adds that link to the writer's broadcast tree. Announcements are tracked per link,
 * so a false announcement cannot stop this peer from asking other neighbours.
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

  /** Handles a `have` message. Returns `false` if the message exceeded a size or rate limit. */
  onHave(turn: Turn, link: Link, { buckets, onRequest: isLarge }: Have): boolean {
    this.#core.counters.havesReceived++;
    const rows = buckets.reduce((sum, [, vector]) => sum + vector.intervalCount(), HAVE_BASE_COST);
    const isTooMuch = buckets.some(([, vector]) => hasTooManyGaps(vector));
    if (isTooMuch || !trySpend(link.quotas.haves, turn.now, rows)) {
      turn.reportViolation(link, 'too many have messages', 1 + Math.floor(rows / ROWS_PER_VIOLATION));
      return false;
    }
    for (const [name, vector] of buckets) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (!bucket) continue;
      mergeRemoteVector(link, name, vector);
      if (isReplicationPaused(this.#core, bucket)) continue;
      const fresh = vector.minus(bucket.vector);
      const missing = fresh.size === 0 ? fresh : fresh.minus(findOverWriterLimit(bucket.vector, fresh));
      for (const [writerId, set] of missing.entries()) {
        this.#addMissing(turn, link, { bucket, writerId, set, isLarge, dueAt: Infinity, tries: 0 });
      }
    }
    return true;
  }

  #addMissing({ now }: Turn, link: Link, fresh: Missing): void {
    const { rttMs } = link;
    const all = getOrCreate(this.#missing, link, () => []);
    let announced = all.find((one) => one.isLarge === fresh.isLarge && isSameSource(one, fresh));
    if (announced) announced.set = union(announced.set, fresh.set);
    else if (all.length < MAX_MISSING_PER_LINK) all.push((announced = fresh));
    else return;
    // A neighbour in the local zone gets more time to announce the write too.
    const graceMs = fresh.isLarge ? 0 : GRACE_MS * (isCrossZone(link) ? 2 : 1) + (rttMs ?? 0);
    announced.dueAt = Math.min(announced.dueAt, now + graceMs);
    this.#dueAt = Math.min(this.#dueAt, announced.dueAt);
    for (const one of fresh.isLarge ? this.#pending : []) {
      if (isSameSource(one, fresh) && one.askedAt + LATE_MS + 4 * (rttMs ?? 0) <= now) one.until = now;
    }
  }

  /** Records that a push on this link has delivered new writes. */
  onPush(link: Link): void {
    this.#unanswered.delete(link);
  }

  forget(link: Link, bucket: BucketState): void {
    const missing = this.#missing.get(link)?.filter((one) => one.bucket !== bucket);
    if (missing) this.#missing.set(link, missing);
    this.#pending = this.#pending.filter((one) => one.link !== link || one.bucket !== bucket);
  }

  wake(turn: Turn): void {
    if (turn.now < this.#dueAt) return;
    this.#expireRequests(turn.now);
    const links = activeLinks(this.#core);
    // Drop the links that have closed or were replaced.
    for (const link of this.#missing.keys()) {
      if (!links.includes(link)) this.#missing.delete(link);
    }
    for (const link of links.sort((a, b) => this.#rankLink(a) - this.#rankLink(b))) {
      const eager: GraftRequest = new Map<BucketState, VersionVector>();
      const once: GraftRequest = new Map<BucketState, VersionVector>();
      const left = (this.#missing.get(link) ?? []).filter(
        (announced) =>
          announced.dueAt > turn.now ||
          this.#requestMissing(turn, link, announced, announced.isLarge ? once : eager),
      );
      if (left.length > 0) this.#missing.set(link, left);
      else this.#missing.delete(link);
      this.#sendGraft(turn, link, eager, true);
      this.#sendGraft(turn, link, once, false);
    }
    const dues = [...this.#missing.values()].flatMap((all) => all.map(({ dueAt }) => dueAt));
    this.#dueAt = dues.reduce((earliest, dueAt) => Math.min(earliest, dueAt), Infinity);
  }

  #expireRequests(now: number): void {
    for (const { bucket, writerId, set, link, until } of this.#pending) {
      if (until <= now && subtract(set, bucket.vector.get(writerId)).length > 0) {
        this.#unanswered.set(link, (this.#unanswered.get(link) ?? 0) + 1);
      }
    }
    this.#pending = this.#pending.filter(({ until }) => until > now);
  }

  /** Ranks links by unanswered requests, then by zone, then by round-trip time. Lower is better. */
  #rankLink(link: Link): number {
    return (
      (this.#unanswered.get(link) ?? 0) * 1e6 +
      (isCrossZone(link) ? 2e5 : 0) +
      Math.min(link.rttMs ?? 1e5, 1e5)
    );
  }

  /**
   * Adds the announced writes that are still missing to `request`. Returns whether to try this link again
   * later.
   */
  #requestMissing(turn: Turn, link: Link, announced: Missing, request: GraftRequest): boolean {
    const { bucket, writerId, isLarge } = announced;
    const deferred = bucket.deferred.get(link.id)?.dots.get(writerId) ?? NO_INTERVALS;
    announced.set = subtract(subtract(announced.set, bucket.vector.get(writerId)), deferred);
    if (announced.set.length === 0) return false;
    if (count(announced.set) > MAX_GRAFT_DOTS) {
      turn.emit({ kind: 'mayFetch' });
      return false;
    }
    const inFlight = this.#pending.filter((one) => isSameSource(one, announced) && !one.link.closing);
    const unrequested = inFlight.reduce((rest, { set }) => subtract(rest, set), announced.set);
    const { timeoutMs, tries } = isLarge ? LARGE : SMALL;
    const until = turn.now + timeoutMs + 4 * (link.rttMs ?? 0);
    if (unrequested.length > 0) {
      getOrCreateVector(request, bucket).addAll(writerId, unrequested);
      this.#pending.push({ bucket, writerId, set: unrequested, link, askedAt: turn.now, until });
      announced.tries++;
    }
    announced.dueAt = inFlight.reduce((earliest, one) => Math.min(earliest, one.until), until);
    return announced.tries < tries;
  }

  #sendGraft(turn: Turn, link: Link, request: GraftRequest, eager: boolean): void {
    if (request.size === 0) return;
    const buckets = [...request].map(([{ name }, vector]) => [name, vector] as const);
    this.#core.counters.graftsSent++;
    turn.send(link, { type: 'graft', buckets, eager });
    for (const [name, vector] of eager ? buckets : []) {
      for (const [writerId] of vector.entries()) {
        this.#broadcast.graft(toTreeId(this.#core.placement, name, writerId), link.id);
      }
    }
  }

  nextWakeAt(): number {
    return this.#dueAt;
  }
}
