import { LogThrottle } from '../../model/base/log-throttle.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { isCrossZone, type Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import { isReplicationPaused } from '../core/memory-pressure.ts';
import { findYieldReason } from '../sync/sync-fairness.ts';
import type { Turn } from '../core/turn.ts';
import type { DeltaPull } from './delta-pull.ts';
import {
  type AwaitedPeer,
  findCurrentPeer,
  isOutdatedNeighbour,
  logSyncWait,
} from '../sync/outdated-neighbours.ts';

/**
 * How often to check whether a running delta or repair session must be interrupted so that this peer can sync
 * with another neighbour.
 */
const FAIRNESS_CHECK_MS = 5000;
/** How often to check whether deferred writes are due. They are polled because the wall clock may jump. */
const DEFERRED_CHECK_MS = 1000;
/**
 * How often a peer requests a delta while its replication is paused for lack of memory. The response may show
 * that other peers have garbage-collected tombstones. That triggers a repair, which removes the deleted keys
 * and frees memory.
 */
const PAUSED_REQUEST_MS = 30_000;

/**
 * A neighbour in another zone is preferred only if it can supply this many times more writes. With a strict
 * preference, a steady flow of small deltas in the local zone could postpone a large one.
 */
const CROSS_ZONE_FACTOR = 100;

/** Each delta has its own window of chunks, so this limits the memory that many shards use on one link. */
const MAX_PULLS_PER_LINK = 8;

/** A slow message counts as arriving for this long after its last progress. */
const ARRIVING_MS = 1_000;
/** A requested value counts as arriving for this many round trips after the request. */
const ARRIVING_ROUND_TRIPS = 2;

/** Returns the number of missing writes that a link can supply, discounted if it leads to another zone. */
const weighSource = (link: Link, bucket: BucketState): number =>
  findMissingDots(link, bucket).count() / (isCrossZone(link) ? CROSS_ZONE_FACTOR : 1);

interface RankedSource {
  readonly link: Link;
  /** The weighted number of missing writes that the link can supply. */
  readonly count: number;
  /** Higher for a neighbour that has failed recently. */
  readonly rank: number;
}

function isBetterSource(rank: number, count: number, best: RankedSource): boolean {
  if (rank !== best.rank) return rank < best.rank;
  return count > best.count;
}

function countPull(running: Map<Link, number>, link: Link): void {
  const count = running.get(link);
  if (count !== undefined) running.set(link, count + 1);
}

/** Chooses when and from which neighbour to pull a delta. Each bucket pulls from one neighbour at a time. */
export class PullScheduler {
  readonly #core: ReplicaCore;
  readonly #pull: DeltaPull;
  /** When to look for missing writes next. */
  #dueAt = Infinity;
  #fairnessCheckAt = 0;
  /** The position of the first bucket that had to wait for a link. The next check starts there. */
  #resumeAt = 0;
  /** When each bucket last requested a delta while its replication was paused. */
  readonly #pausedRequestAt = new WeakMap<BucketState, number>();
  readonly #logThrottle = new LogThrottle();

  constructor(core: ReplicaCore, pull: DeltaPull) {
    this.#core = core;
    this.#pull = pull;
  }

  /** Schedules a check for missing writes no later than `at`. */
  schedule(at: number): void {
    this.#dueAt = Math.min(this.#dueAt, at);
  }

  /** @returns whether a delta was started */
  wake(turn: Turn): boolean {
    this.#preemptSlowSyncs(turn);
    if (turn.now < this.#dueAt) return false;
    this.#dueAt = Infinity;
    const buckets = [...this.#core.buckets.values()];
    for (const bucket of buckets) this.#releaseDeferred(turn, bucket);
    const running = new Map(activeLinks(this.#core).map((link) => [link, 0]));
    for (const { activeSync } of buckets) {
      if (activeSync) countPull(running, activeSync.link);
    }
    const from = this.#resumeAt;
    let firstWaiting: number | undefined;
    let hasStarted = false;
    for (let position = from; position < from + buckets.length; position++) {
      const bucket = buckets[position % buckets.length] as BucketState;
      const outcome = this.#start(turn, bucket, running);
      if (outcome === 'started') hasStarted = true;
      if (outcome === 'waiting') firstWaiting ??= position;
    }
    this.#resumeAt = firstWaiting ?? 0;
    return hasStarted;
  }

  #releaseDeferred(turn: Turn, { deferred }: BucketState): void {
    for (const [link, { until }] of deferred) {
      if (turn.wall >= until || !this.#core.links.has(link)) deferred.delete(link);
    }
    if (deferred.size > 0) this.schedule(turn.now + DEFERRED_CHECK_MS);
  }

  /**
   * Requests a delta if the bucket needs one. Returns `waiting` if the best link is busy.
   * @param running the number of running syncs on each active link
   */
  #start(turn: Turn, bucket: BucketState, running: Map<Link, number>): 'started' | 'waiting' | undefined {
    // Parallel deltas would deliver the same entries twice.
    if (bucket.activeSync) return undefined;
    const isPaused = isReplicationPaused(this.#core, bucket);
    const requestedAt = this.#pausedRequestAt.get(bucket) ?? -Infinity;
    if (isPaused && turn.now < requestedAt + PAUSED_REQUEST_MS) return undefined;
    const source = this.#chooseSource(turn, bucket, running.keys());
    if (!source) return undefined;
    if ((running.get(source) ?? 0) >= MAX_PULLS_PER_LINK) return 'waiting';
    if (isPaused) this.#pausedRequestAt.set(bucket, turn.now);
    countPull(running, source);
    this.#pull.start(turn, source, bucket, this.#findArriving(turn, bucket));
    return 'started';
  }

  /** Returns the requested large values that are already arriving. A delta would only repeat them. */
  #findArriving({ now }: Turn, bucket: BucketState, source?: Link): VersionVector {
    const arriving = new VersionVector();
    for (const link of this.#core.links.values()) {
      const { requestedValues, receivingAt, rtt } = link;
      // A busy link may never send a requested value. If it does, the pause of its own delta follows that value.
      const isReceiving = link !== source && now - receivingAt < ARRIVING_MS;
      for (const { bucket: name, dots, askedAt } of requestedValues) {
        // The last round trip alone may have spanned a partition.
        const isRecent = now - askedAt < ARRIVING_ROUND_TRIPS * rtt.recentMinMs;
        if (name === bucket.name && (isReceiving || isRecent)) arriving.merge(dots);
      }
    }
    return arriving;
  }

  /**
   * Returns the neighbour that can supply the largest number of missing writes. Neighbours that failed
   * recently come last. Otherwise a stalled peer that advertises many writes would always be chosen.
   */
  #chooseSource(turn: Turn, bucket: BucketState, links: Iterable<Link>): Link | undefined {
    let best: RankedSource | undefined;
    let awaited: AwaitedPeer | undefined;
    for (const link of links) {
      if (!link.shared.has(bucket.name)) continue;
      const count = weighSource(link, bucket);
      if (count === 0) continue;
      if (findMissingDots(link, bucket).within(this.#findArriving(turn, bucket, link))) {
        this.schedule(turn.now + ARRIVING_MS);
        continue;
      }
      // An outdated neighbour could send deleted values (rule "outdated neighbour").
      const current = findCurrentPeer(this.#core, link, bucket);
      if (current) {
        awaited = current;
        continue;
      }
      const rank = bucket.backoff.rank(link, turn.now);
      const isBetter = !best || isBetterSource(rank, count, best);
      if (isBetter) best = { link, count, rank };
    }
    if (!best && awaited) logSyncWait(turn, this.#logThrottle, bucket, awaited);
    return best?.link;
  }

  /**
   * Interrupts a delta or repair session that has run for too long while other neighbours have writes to
   * deliver. Both can be interrupted safely (rules "one session" and "purge first" in
   * docs/internals/replication.md).
   */
  #preemptSlowSyncs(turn: Turn): void {
    if (turn.now < this.#fairnessCheckAt) return;
    this.#fairnessCheckAt = turn.now + FAIRNESS_CHECK_MS;
    for (const bucket of this.#core.buckets.values()) {
      const { activeSync } = bucket;
      if (!activeSync) continue;
      if (this.#hasCloserSource(turn, bucket, activeSync.link)) activeSync.mustYield = true;
      if (activeSync.mustYield) continue;
      const reason = findYieldReason(activeSync, turn.now);
      if (!reason) continue;
      // A slow source is better than no source.
      if (!this.#hasWaitingSource(turn, bucket, activeSync.link)) continue;
      const { link, startedAt, receivedBytes } = activeSync;
      bucket.backoff.add(link, turn.now);
      activeSync.mustYield = true;
      const message = `sync of bucket '${bucket.name}' is taking too long; switching to another peer`;
      const fields = { peer: link.hello?.peer, ms: turn.now - startedAt, bytes: receivedBytes };
      turn.log(reason === 'slow' ? 'warn' : 'debug', 'slow-peer', message, fields);
    }
  }

  /** A new peer often links to a seed in another zone before it finds its own zone. */
  #hasCloserSource({ now }: Turn, bucket: BucketState, current: Link): boolean {
    if (!isCrossZone(current)) return false;
    const weight = weighSource(current, bucket);
    return activeLinks(this.#core).some((link) => {
      if (isCrossZone(link)) return false;
      const hasFailedRecently = bucket.backoff.rank(link, now) !== 0;
      if (hasFailedRecently) return false;
      return weighSource(link, bucket) > weight && !isOutdatedNeighbour(this.#core, link, bucket);
    });
  }

  /**
   * Returns whether another neighbour has writes that this peer lacks. Neighbours with a lower priority than
   * the `slow` link are ignored.
   */
  #hasWaitingSource({ now }: Turn, bucket: BucketState, slow: Link): boolean {
    const rank = bucket.backoff.rank(slow, now);
    return activeLinks(this.#core).some((link) => {
      if (link.hello?.peer === slow.hello?.peer) return false;
      if (bucket.backoff.rank(link, now) > rank) return false;
      return findMissingDots(link, bucket).size > 0 && !isOutdatedNeighbour(this.#core, link, bucket);
    });
  }

  nextWakeAt(): number {
    for (const { activeSync } of this.#core.buckets.values()) {
      if (activeSync) return Math.min(this.#dueAt, this.#fairnessCheckAt);
    }
    return this.#dueAt;
  }
}
