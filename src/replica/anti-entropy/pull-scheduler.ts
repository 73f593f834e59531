import { isCrossZone, type Link } from '../../protocol/link-state.js';
import type { BucketState } from '../core/bucket-state.js';
import { activeLinks, type ReplicaCore } from '../core/shared-state.js';
import { findMissingDots } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import { findYieldReason } from '../sync/sync-fairness.js';
import type { Turn } from '../core/turn-context.js';
import type { DeltaPull } from './delta-pull.js';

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
 * preference, a steady flow of small deltas in the own zone could postpone a large one.
 */
const CROSS_ZONE_FACTOR = 100;

/** Returns the number of missing writes that a link can supply, discounted if it leads to another zone. */
const weighSource = (link: Link, bucket: BucketState): number =>
  findMissingDots(link, bucket).count() / (isCrossZone(link) ? CROSS_ZONE_FACTOR : 1);

/** Chooses when and from which neighbour to pull a delta. Each bucket pulls from one neighbour at a time. */
export class PullScheduler {
  readonly #core: ReplicaCore;
  readonly #pull: DeltaPull;
  /** When to look for missing writes next. */
  #dueAt = Infinity;
  #fairnessCheckAt = 0;
  /** When each bucket last requested a delta while its replication was paused. */
  readonly #pausedRequestAt = new WeakMap<BucketState, number>();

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
    return buckets.filter((bucket) => this.#start(turn, bucket)).length > 0;
  }

  #releaseDeferred(turn: Turn, { deferred }: BucketState): void {
    for (const [link, { until }] of deferred)
      if (turn.wall >= until || !this.#core.links.has(link)) deferred.delete(link);
    if (deferred.size > 0) this.schedule(turn.now + DEFERRED_CHECK_MS);
  }

  /**
   * Requests a delta from the neighbour that can supply the largest number of missing writes. Neighbours that
   * failed recently are tried last. Without that rule, a faulty peer that advertises many writes would always
   * be chosen first.
   */
  #start(turn: Turn, bucket: BucketState): boolean {
    if (bucket.activeSync) return false;
    const isPaused = isReplicationPaused(this.#core, bucket);
    if (isPaused && turn.now < (this.#pausedRequestAt.get(bucket) ?? -Infinity) + PAUSED_REQUEST_MS)
      return false;
    let best: { link: Link; count: number; rank: number } | undefined;
    for (const link of activeLinks(this.#core)) {
      const count = weighSource(link, bucket);
      const rank = bucket.backoff.rank(link, turn.now);
      const isBetter = !best || rank < best.rank || (rank === best.rank && count > best.count);
      if (count > 0 && isBetter) best = { link, count, rank };
    }
    if (best && isPaused) this.#pausedRequestAt.set(bucket, turn.now);
    if (best) this.#pull.start(turn, best.link, bucket);
    return best !== undefined;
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
      if (activeSync && this.#hasCloserSource(turn, bucket, activeSync.link)) activeSync.mustYield = true;
      const reason = activeSync && findYieldReason(activeSync, turn.now);
      if (!reason || activeSync.mustYield || !this.#hasWaitingSource(turn, bucket, activeSync.link)) continue;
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
    return activeLinks(this.#core).some(
      (link) =>
        !isCrossZone(link) && bucket.backoff.rank(link, now) === 0 && weighSource(link, bucket) > weight,
    );
  }

  /**
   * Returns whether another neighbour has writes that this peer lacks. Neighbours with a lower priority than
   * the `slow` link are ignored.
   */
  #hasWaitingSource({ now }: Turn, bucket: BucketState, slow: Link): boolean {
    const rank = bucket.backoff.rank(slow, now);
    return activeLinks(this.#core).some((link) => {
      if (link.hello?.peer === slow.hello?.peer || bucket.backoff.rank(link, now) > rank) return false;
      return findMissingDots(link, bucket).size > 0;
    });
  }

  nextWakeAt(): number {
    for (const { activeSync } of this.#core.buckets.values())
      if (activeSync) return Math.min(this.#dueAt, this.#fairnessCheckAt);
    return this.#dueAt;
  }
}
