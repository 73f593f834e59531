import type { Entry } from '../../model/entry.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { getProgressAt, type Link } from '../../protocol/link-state.ts';
import type { Component, InputHandlers } from '../core/component.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import { eraseLateWrite } from '../state/erase-late-write.ts';
import { invalidateIfCollected } from '../state/invalidate-stale-renewals.ts';
import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';

type SalvagedBatch = Extract<ReplicaInput, { kind: 'salvage' }>;

/** How long to wait for a first neighbour. */
const CONNECT_WAIT_MS = 5_000;
/**
 * How long to wait for a neighbour that is not delivering any writes. The timeout is long because the
 * neighbour may first have to wait for another sync to end. It may also need a repair, which takes one round
 * trip per level of the hash tree.
 */
const STALL_MS = 30_000;

/**
 * Tracks the progress of fetching a neighbour's writes: the lowest number of remaining writes seen so far,
 * and the time at which that number was reached.
 */
interface Awaited {
  readonly remaining: number;
  readonly since: number;
}

/**
 * Replays the writes that were recovered from a corrupt store. It first waits for the neighbours to deliver
 * their writes, because those may include deletes of the recovered values.
 */
export class SalvageReplay implements Component {
  readonly name = 'writes';
  readonly inputs: InputHandlers = {
    salvage: (turn, batch) => this.#enqueue(turn, batch),
    salvaged: (turn) => {
      this.#core.isRecovered = true;
      turn.concernsAll = true;
    },
  };
  readonly #core: ReplicaCore;
  /**
   * The batch of recovered writes, if any, that is held back until the neighbours have delivered their
   * writes.
   */
  #batch: SalvagedBatch | undefined;
  /** The last time at which this peer had a neighbour. */
  #linkedAt: number | undefined;
  readonly #awaited = new WeakMap<Link, Awaited>();

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Queues a batch. The reply is sent after the batch has been applied. */
  #enqueue(turn: Turn, batch: SalvagedBatch): void {
    this.#batch = batch;
    this.#linkedAt ??= turn.now;
    this.wake(turn);
  }

  wake(turn: Turn): void {
    if (!this.#batch || turn.now < this.#readyAt(turn.now)) return;
    const { request, bucket: name, entries } = this.#batch;
    this.#batch = undefined;
    const bucket = this.#core.buckets.get(name);
    const count = bucket ? applySalvaged(this.#core, turn, bucket, entries) : 0;
    turn.reply(request, { kind: 'salvaged', count });
  }

  get isBusy(): boolean {
    return this.#batch !== undefined;
  }

  nextWakeAt(now: number): number {
    return this.#batch ? this.#readyAt(now) : Infinity;
  }

  #readyAt(now: number): number {
    const links = activeLinks(this.#core);
    if (links.length === 0) {
      if (!this.#knowsOthers) return now;
      const aloneSince = this.#linkedAt ?? now;
      return aloneSince + CONNECT_WAIT_MS;
    }
    this.#linkedAt = now;
    return links.reduce((ready, link) => Math.max(ready, this.#getWaitDeadline(link, now)), now);
  }

  /**
   * Whether this peer knows of any other peer. A cluster member counts even if its address is unknown,
   * because that member may dial this peer.
   */
  get #knowsOthers(): boolean {
    return this.#core.members.hasOthers || this.#core.addresses.expectsOthers;
  }

  /**
   * Returns when to stop waiting for this neighbour. The deadline is extended only when the number of missing
   * writes decreases, so the wait cannot go on forever.
   */
  #getWaitDeadline(link: Link, now: number): number {
    const left = this.#countMissing(link);
    if (left === 0) return now;
    // Do not time out while replication is paused for lack of memory. The neighbour is not causing the delay,
    // and its undelivered writes may include deletes of the recovered values.
    if (this.#core.memory === 'critical') {
      this.#awaited.delete(link);
      return Infinity;
    }
    let awaited = this.#awaited.get(link);
    if (!awaited || left < awaited.remaining) {
      awaited = { remaining: left, since: now };
      this.#awaited.set(link, awaited);
    }
    return getProgressAt(link, awaited.since) + STALL_MS;
  }

  /**
   * Counts the writes still to be fetched from a neighbour. Returns `Infinity` until the neighbour has sent
   * its version vectors.
   */
  #countMissing(link: Link): number {
    let missing = 0;
    for (const name of link.shared.keys()) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (!bucket) continue;
      if (!link.completeVectors.has(name)) return Infinity;
      missing += findMissingDots(link, bucket).count();
    }
    return missing;
  }
}

/**
 * Applies the recovered entries that are not in the version vector yet. The entries keep their original write
 * ids, and only those ids are added to the vector (rule "restart empty" in docs/internals/replication.md).
 * @returns the number of entries applied
 */
function applySalvaged(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  entries: readonly Entry[],
): number {
  const lost = entries.filter((entry) => !bucket.vector.covers(entry));
  for (const entry of lost) {
    // Apply the write even if its timestamp is too far in the future, because the write was accepted before.
    // In that case, do not advance the logical clock to its timestamp.
    if (!core.clock.isBeyondHorizon(entry.stamp, turn.wall)) core.clock.observe(entry.stamp);
    invalidateIfCollected(turn, bucket, entry);
    eraseLateWrite(core, turn, bucket, entry);
    turn.apply(bucket, entry);
  }
  turn.coverAll(bucket, VersionVector.fromDots(lost));
  return lost.length;
}
