import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';
import { activeLinks, type Core } from '../core/core.js';
import { lacking } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import { overstays } from '../sync/sync-fairness.js';
import type { Turn } from '../core/turn.js';
import type { DeltaPull } from './pull.js';

/** How often deltas and sessions that keep a bucket to themselves are looked at, milliseconds. */
const LOOK_MS = 5000;
/** How often the wall clock, which may jump, is looked at while writes are held back, milliseconds. */
const HELD_CHECK_MS = 1000;
/**
 * How often a peer with paused replication still requests a delta, milliseconds. The answer may be that
 * the other peers have collected tombstones. The repair that follows removes keys, and frees memory.
 */
const PAUSED_REQUEST_MS = 30_000;

/** When we fetch what we lack, and of whom: one neighbour at a time for each bucket, as two would send the same. */
export class PullChoice {
  readonly #core: Core;
  readonly #pull: DeltaPull;
  /** When to look for something to fetch. */
  #dueAt = Infinity;
  /** When to look again whether others wait for who keeps a bucket too long. */
  #lookAt = 0;
  /** When each bucket last requested a delta while its replication was paused. */
  readonly #pausedRequestAt = new Map<Bucket, number>();

  constructor(core: Core, pull: DeltaPull) {
    this.#core = core;
    this.#pull = pull;
  }

  /** From then on there may be something to fetch that was not there, or nobody could be asked for. */
  consider(at: number): void {
    this.#dueAt = Math.min(this.#dueAt, at);
  }

  /** @returns whether a delta has begun */
  wake(turn: Turn): boolean {
    this.#makeRoom(turn);
    if (turn.now < this.#dueAt) return false;
    this.#dueAt = Infinity;
    const buckets = [...this.#core.buckets.values()];
    for (const bucket of buckets) this.#releaseHeld(turn, bucket);
    return buckets.filter((bucket) => this.#start(turn, bucket)).length > 0;
  }

  #releaseHeld(turn: Turn, { held }: Bucket): void {
    for (const [link, { until }] of held)
      if (turn.wall >= until || !this.#core.links.has(link)) held.delete(link);
    if (held.size > 0) this.consider(turn.now + HELD_CHECK_MS);
  }

  /** With the neighbour that has most of it; who has failed lately goes last, as anybody can say that it has much. */
  #start(turn: Turn, bucket: Bucket): boolean {
    if (bucket.occupancy) return false;
    const isPaused = isReplicationPaused(this.#core, bucket);
    if (isPaused && turn.now < (this.#pausedRequestAt.get(bucket) ?? -Infinity) + PAUSED_REQUEST_MS)
      return false;
    let best: { link: Link; count: number; rank: number } | undefined;
    for (const link of activeLinks(this.#core)) {
      const count = lacking(link, bucket).count();
      const rank = bucket.setbacks.rank(link, turn.now);
      const isBetter = !best || rank < best.rank || (rank === best.rank && count > best.count);
      if (count > 0 && isBetter) best = { link, count, rank };
    }
    if (best && isPaused) this.#pausedRequestAt.set(bucket, turn.now);
    if (best) this.#pull.start(turn, best.link, bucket);
    return best !== undefined;
  }

  /** Ends what keeps a bucket too long while others wait, looking from time to time. Cutting does no harm (rules 7 and 13). */
  #makeRoom(turn: Turn): void {
    if (turn.now < this.#lookAt) return;
    this.#lookAt = turn.now + LOOK_MS;
    for (const bucket of this.#core.buckets.values()) {
      const { occupancy } = bucket;
      const fault = occupancy && overstays(occupancy, turn.now);
      if (!fault || occupancy.givesWay || !this.#isAwaited(turn, bucket, occupancy.link)) continue;
      const { link, startedAt, taken } = occupancy;
      bucket.setbacks.add(link, turn.now);
      occupancy.givesWay = true;
      const message = `a peer takes long over bucket '${bucket.name}': others that wait go first`;
      const fields = { peer: link.hello?.peer, ms: turn.now - startedAt, bytes: taken };
      turn.note(fault === 'slow' ? 'warn' : 'debug', 'slow-peer', message, fields);
    }
  }

  /** Whether another neighbour that does not stand further back has something that we lack. */
  #isAwaited({ now }: Turn, bucket: Bucket, slow: Link): boolean {
    const rank = bucket.setbacks.rank(slow, now);
    return activeLinks(this.#core).some((link) => {
      if (link.hello?.peer === slow.hello?.peer || bucket.setbacks.rank(link, now) > rank) return false;
      return lacking(link, bucket).size > 0;
    });
  }

  nextWakeAt(): number {
    for (const { occupancy } of this.#core.buckets.values())
      if (occupancy) return Math.min(this.#dueAt, this.#lookAt);
    return this.#dueAt;
  }
}
