import type { Entry } from '../../model/entry.ts';
import { isRelease, RECREATION_WINDOW_MS } from '../../model/ephemeral-keys.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { pairs } from '../../model/base/intervals.ts';
import { isSystemBucket, type PeerId, WRITERS_BUCKET } from '../../model/base/ids.ts';
import { isPlaceholder, PLACEHOLDER_RETENTION_MS } from '../../model/consensus/load-placeholder.ts';
import { type ConsumerHold, parseHolds, toHoldPrefix } from '../../model/consumer-holds.ts';
import type { Version } from '../../model/renewals-and-invalidations.ts';
import { toRemoval } from '../../model/removal.ts';
import { getExpiry, MAX_RETENTION_MS, MIN_RETENTION_MS } from '../../model/ttl.ts';
import { type Stamp, createStamp, stampMillis } from '../../model/timestamp.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { DurableWatermarkPublisher } from './durable-watermark-publisher.ts';
import { awaitsConsent, type BucketState } from '../core/bucket-state.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { collectRules } from '../state/collect-rules.ts';
import { invalidateShadowedBy } from '../state/invalidate-stale-renewals.ts';
import { isFragmented } from '../state/vector-limits.ts';
import { mustKeepCounterTombstone, pinCounterTombstone, tryRestateCounter } from './counter-tombstones.ts';
import type { MemberTable } from './member-table.ts';
import type { MembershipSync } from './membership-sync.ts';
import type { Turn } from '../core/turn.ts';
import { getClockOffset, listClockOffsets, type ClockReading } from '../core/clock-offset.ts';

const MAX_SCANNED_PER_TURN = 1_000;
/** The number of tombstone scans in each interval between two membership announcements. */
const SCANS_PER_ANNOUNCEMENT = 4;
/**
 * The interval between full scans. Incremental scans are not enough, because repair may bring back a
 * tombstone in a range that was already scanned.
 */
const FULL_SCAN_MS = 60_000;

/** A tombstone may be garbage-collected if its version is in `dots` and its timestamp is at most `upTo`. */
interface Collectable {
  readonly dots: VersionVector;
  readonly upTo: Stamp | undefined;
  /** `dots` without regard to the durable consumers, which read no rules. */
  readonly consented: VersionVector;
  /** A durable consumer needs the values that expire after this time, in milliseconds since 1970. */
  readonly heldAfter: number;
}

/** Tracks which tombstones of a bucket have been scanned, so that they are not scanned twice. */
interface Progress {
  /** The versions that need not be scanned again before `fullScanAt`. */
  readonly seen: VersionVector;
  /** The versions in `seen` whose tombstones could not be removed yet. The next scan checks them again. */
  readonly kept: VersionVector;
  /** Whether this scan reuses the progress of an earlier scan. */
  readonly isIncremental: boolean;
  /** When to discard the progress and scan everything again. */
  readonly fullScanAt: number;
}

/** What tombstone collection waits for in one bucket. */
export interface Consent {
  /** The announced vector of each other member. It is `undefined` if this peer lacks one of those writes. */
  readonly announcements: ReadonlyMap<PeerId, VersionVector | undefined>;
  readonly holds: readonly ConsumerHold[];
}

/** A scan of all tombstones that `compact` waits for. */
interface RequestedScan {
  readonly request: number;
  /** The values that have expired by this time need not wait for `MIN_RETENTION_MS`. */
  readonly expiredUpTo: number;
  /** The buckets that it has not finished. */
  readonly buckets: Set<BucketState>;
}

/**
 * Garbage-collects a tombstone once two conditions hold (rule "GC consent" in docs/internals/replication.md).
 * First, every member has announced that it has the tombstone on disk. Second, this peer has every write that
 * any member has announced. Without the second condition, an older write could arrive later and resurrect the
 * key.
 *
 * It also keeps what a durable consumer of the change feed has not read (see "Consumer holds" there).
 *
 * The GC watermark records which tombstones may have been removed. Expired values follow the same rules.
 */
export class TombstoneCollector {
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #sync: MembershipSync;
  readonly #publisher: DurableWatermarkPublisher;
  readonly #horizon: ExpiryHorizon;
  readonly #progress = new Map<BucketState, Progress>();
  /** The buckets with a scan in progress. */
  readonly #due = new Set<BucketState>();
  #scanAt = 0;
  #requested: RequestedScan | undefined;

  constructor(
    core: ReplicaCore,
    members: MemberTable,
    sync: MembershipSync,
    publisher: DurableWatermarkPublisher,
  ) {
    this.#core = core;
    this.#members = members;
    this.#sync = sync;
    this.#publisher = publisher;
    this.#horizon = new ExpiryHorizon(core);
  }

  /**
   * Scans the next batch of tombstones. Scanning stops after the first write in the current `Replica.handle`
   * call, because the store does not include that call's writes yet.
   */
  wake(turn: Turn): void {
    this.#horizon.observe(turn);
    this.#replyIfDone(turn);
    if (turn.now >= this.#scanAt) {
      this.#scanAt = turn.now + this.#publisher.getIntervalMs() / SCANS_PER_ANNOUNCEMENT;
      for (const bucket of this.#core.buckets.values()) {
        if (awaitsConsent(bucket) && !this.#due.has(bucket)) this.#startScan(turn, bucket);
      }
    }
    for (const bucket of this.#due) {
      if (turn.hasWritten) return;
      const hasMore = this.#sweep(turn, bucket);
      if (!hasMore) this.#finishScan(bucket);
    }
  }

  /** Scans all buckets from the start, and replies when that is done. */
  requestScan(turn: Turn, request: number, expiredUpTo: number): void {
    // The caller has given up on the earlier request.
    if (this.#requested) turn.reply(this.#requested.request, { kind: 'done' });
    const buckets = [...this.#core.buckets.values()].filter(awaitsConsent);
    this.#requested = { request, expiredUpTo, buckets: new Set(buckets) };
    this.#progress.clear();
    for (const bucket of buckets) this.#startScan(turn, bucket);
  }

  #finishScan(bucket: BucketState): void {
    this.#due.delete(bucket);
    this.#requested?.buckets.delete(bucket);
  }

  #replyIfDone(turn: Turn): void {
    if (this.#requested?.buckets.size !== 0) return;
    turn.reply(this.#requested.request, { kind: 'done' });
    this.#requested = undefined;
  }

  /** How long a member can take to announce a tombstone, in milliseconds. */
  get announcementIntervalMs(): number {
    return this.#publisher.getIntervalMs();
  }

  /** Returns the time up to which values have expired by every known clock, in milliseconds since 1970. */
  readExpiredEverywhere(times: ClockReading): number {
    return this.#horizon.read(times, this.#hasOtherPeers, 0);
  }

  get #hasOtherPeers(): boolean {
    return this.#core.members.hasOthers || this.#core.links.size > 0;
  }

  readConsent(bucket: BucketState, times: ClockReading): Consent {
    const announcements = new Map<PeerId, VersionVector | undefined>();
    for (const [{ peer }, vector] of this.#members.listAnnouncedVectors(bucket.name)) {
      if (peer === this.#core.self.peer) continue;
      announcements.set(peer, vector.within(bucket.vector) ? vector : undefined);
    }
    return { announcements, holds: this.#listHolds(times, bucket) };
  }

  nextWakeAt(now: number): number {
    if (this.#due.size > 0 || this.#requested) return now;
    for (const bucket of this.#core.buckets.values()) {
      if (awaitsConsent(bucket)) return this.#scanAt;
    }
    return Infinity;
  }

  forget(bucket: BucketState): void {
    this.#progress.delete(bucket);
    this.#finishScan(bucket);
  }

  #startScan({ now }: Turn, bucket: BucketState): void {
    const previous = this.#progress.get(bucket);
    const canResume = previous !== undefined && now < previous.fullScanAt;
    this.#progress.set(bucket, {
      seen: canResume ? previous.seen.minus(previous.kept) : new VersionVector(),
      kept: new VersionVector(),
      isIncremental: canResume,
      fullScanAt: canResume ? previous.fullScanAt : now + FULL_SCAN_MS,
    });
    this.#due.add(bucket);
  }

  /**
   * Returns which tombstones may be garbage-collected (rule "GC consent"). If no peer has a durable store,
   * there are no announcements. In that case, the neighbours' version vectors are used instead, and each
   * tombstone is kept for at least `evictAfterMs`.
   */
  #findCollectable(turn: Turn, bucket: BucketState): Collectable | undefined {
    // The member table may still lack a member.
    if (!this.#sync.isSettled(turn.now)) return undefined;
    const announcements = [...this.#members.listAnnouncedVectors(bucket.name)];
    // A running delta may still deliver a value that its source has deleted. Only a member announces that value.
    const source = bucket.activeSync?.link.hello?.peer;
    if (source && !announcements.some(([{ peer }]) => peer === source)) return undefined;
    // The log stores a collection after its tombstone, so a requested scan need not wait for this peer's announcement.
    const self = this.#requested ? this.#core.self.peer : undefined;
    const announced = announcements.map(([{ peer }, vector]) => (peer === self ? bucket.vector : vector));
    const hasNoMembers = announced.length === 0;
    const vectors = hasNoMembers ? this.#listRemoteVectors(bucket) : announced;
    // A write that this peer lacks could arrive later and resurrect a key.
    if (!vectors.every((vector) => vector.within(bucket.vector))) return undefined;
    // A hold only narrows the result. Unlike an announcement, it may cover writes that this peer lacks.
    const holds = this.#listHolds(turn, bucket);
    const consented = vectors.reduce((all, vector) => all.intersect(vector), bucket.vector.clone());
    const dots = holds.reduce((all, { covered }) => all.intersect(covered), consented);
    // The cursor of a slow consumer can have so many gaps that the GC watermark would not fit in a message.
    if (holds.length > 0 && isFragmented(dots)) return undefined;
    const mayMissHolders = hasNoMembers || this.#awaitsFirstPeer();
    return {
      dots,
      consented,
      heldAfter: Math.min(...holds.map(({ expiredUpTo }) => expiredUpTo)),
      upTo: mayMissHolders ? createStamp(turn.wall - this.#core.options.evictAfterMs) : undefined,
    };
  }

  /** A peer that has not reached its seeds knows no other member, but a seed may store a deleted value. */
  #awaitsFirstPeer(): boolean {
    const { addresses, members, memory } = this.#core;
    if (members.hasOthers || activeLinks(this.#core).length > 0) return false;
    // Deleting keys must remain a way out of `MEMORY_FULL`.
    if (memory === 'full' || memory === 'critical') return false;
    return addresses.expectsOthers;
  }

  /** Lists the holds of the bucket's durable consumers. */
  #listHolds(times: ClockReading, { name }: BucketState): ConsumerHold[] {
    // Every hold has a TTL, so a count of 0 means no holds.
    if (!this.#core.buckets.get(WRITERS_BUCKET)?.collectable) return [];
    const cells = this.#core.view.cells(WRITERS_BUCKET, { prefix: toHoldPrefix(name) });
    return parseHolds(cells, times.wall + getClockOffset(this.#core, times));
  }

  #listRemoteVectors(bucket: BucketState): VersionVector[] {
    return activeLinks(this.#core)
      .filter(({ shared }) => shared.has(bucket.name))
      .map(({ vectors }) => vectors.get(bucket.name) ?? new VersionVector());
  }

  /** Scans one batch of a bucket's tombstones, and returns whether more may remain. */
  #sweep(turn: Turn, bucket: BucketState): boolean {
    const collectable = this.#findCollectable(turn, bucket);
    const progress = this.#progress.get(bucket);
    if (!collectable || !progress) return false;
    let scanned = 0;
    let dropped = 0;
    let upTo = bucket.droppedUpTo;
    const horizon = this.#horizon.read(turn, this.#hasOtherPeers);
    const requestedUpTo = this.#requested?.expiredUpTo ?? -Infinity;
    const expiredUpTo = Math.min(Math.max(horizon, requestedUpTo), collectable.heldAfter);
    for (const row of this.#scanCandidates(bucket, progress, collectable)) {
      scanned++;
      if (scanned > MAX_SCANNED_PER_TURN) break;
      // Idempotency records have a retention of their own.
      if (isInternalRecordKey(row.key)) continue;
      const expiresAt = getExpiry(row);
      const hasTtl = expiresAt < Infinity;
      // A peer with a slower clock, or a durable consumer, may still read the value.
      if (hasTtl && expiresAt > expiredUpTo) continue;
      // A slow load still needs its placeholder.
      const isLease = bucket.policy.usesConsensus && hasTtl && isPlaceholder(row);
      if (isLease && expiresAt + PLACEHOLDER_RETENTION_MS > horizon) continue;
      // The owner of an ephemeral key may reconnect. The release shows that no user has deleted that key.
      if (isRelease(row) && stampMillis(row.stamp) + RECREATION_WINDOW_MS > horizon) continue;
      const isCounterDelete = bucket.policy.aggregate !== undefined && !hasTtl;
      if (isCounterDelete && !this.#settleCounter(turn, bucket, row, collectable, progress)) continue;
      if (!this.#tryRemove(turn, bucket, row)) {
        progress.kept.add(row.writerId, row.seq, row.seq);
        continue;
      }
      dropped++;
      // Only change feeds and loads read the history, and system buckets have neither.
      if (!isSystemBucket(bucket.name)) turn.editRemovals(bucket).add(toRemoval(row, expiresAt));
      if (row.stamp > upTo) upTo = row.stamp;
    }
    if (dropped > 0) {
      // Rule "watermark update": update the GC watermark in the same transaction that removes the tombstones.
      turn.raiseGcWatermark(bucket, collectable.dots);
      turn.setDropped(bucket, upTo);
      this.#core.counters.tombstonesDropped += dropped;
      const message = `garbage-collected ${dropped} tombstones of bucket '${bucket.name}'`;
      turn.log('debug', 'tombstones-dropped', message, { remaining: bucket.collectable });
    }
    if (scanned > MAX_SCANNED_PER_TURN) return true;
    return collectRules(turn, bucket, (source) => hasConsent(source, collectable));
  }

  /** Deals with the totals that continue a deleted one. Returns whether the tombstone is no longer needed. */
  #settleCounter(
    turn: Turn,
    bucket: BucketState,
    tombstone: Entry,
    { consented }: Collectable,
    { kept }: Progress,
  ): boolean {
    const isRestated = tryRestateCounter(this.#core, this.#members, turn, bucket, tombstone, consented);
    if (!isRestated) kept.add(tombstone.writerId, tombstone.seq, tombstone.seq);
    pinCounterTombstone(this.#core, turn, bucket, tombstone);
    return isRestated && !mustKeepCounterTombstone(this.#core, this.#members, turn, bucket, tombstone);
  }

  /** Returns `false` if the tombstone must be kept until a later scan. */
  #tryRemove(turn: Turn, bucket: BucketState, tombstone: Entry): boolean {
    if (this.#isAwaited(bucket, tombstone)) return false;
    const cell = turn.get(bucket, tombstone.key);
    if (cell.length <= 1) return turn.remove(bucket, tombstone, cell);
    // Each entry of a record affects its merge, which soon replaces them all.
    if (bucket.policy.mergesFields) return false;
    // The entries that the tombstone hides must not become visible without it.
    const hidesNothing = invalidateShadowedBy(turn, bucket, tombstone);
    if (!hidesNothing) return false;
    return turn.remove(bucket, tombstone);
  }

  /**
   * Yields the tombstones that have not been scanned yet, grouped by writer id and ordered by sequence
   * number. Each tombstone is added to `seen` once the caller has consumed it.
   */
  *#scanCandidates(
    bucket: BucketState,
    { seen, kept, isIncremental }: Progress,
    { dots, upTo }: Collectable,
  ): Iterable<Entry> {
    for (const [writerId, set] of dots.minus(seen).entries()) {
      for (const [lo, hi] of pairs(set)) {
        for (const row of this.#core.view.collectable(bucket.name, writerId, lo, hi)) {
          const isTooRecent = upTo !== undefined && row.stamp > upTo;
          if (isTooRecent && getExpiry(row) === Infinity) {
            kept.add(writerId, row.seq, hi);
            // A writer's timestamps rise with its sequence numbers, so its remaining tombstones are also too
            // recent. Stopping here may skip expired TTL values, which can be garbage-collected at any age.
            // The next full scan finds those values.
            if (isIncremental) break;
            continue;
          }
          yield row;
          seen.add(writerId, lo, row.seq);
        }
        seen.add(writerId, lo, hi);
      }
    }
  }

  /**
   * Returns whether the tombstone must be kept because a write that it deletes may still arrive. That is the
   * case if the tombstone's causal context names a write that has reached a neighbour but not this peer.
   * Checking the members' announcements is not enough, because the tombstone's author may not be a member.
   * Writes that no neighbour has are ignored, because a crash may have lost them permanently.
   */
  #isAwaited(bucket: BucketState, { context }: Entry): boolean {
    if (!context || context.within(bucket.vector)) return false;
    const missing = context.minus(bucket.vector);
    return this.#listRemoteVectors(bucket).some((vector) => vector.intersect(missing).size > 0);
  }
}

const hasConsent = (write: Version, { consented, upTo }: Collectable): boolean =>
  consented.covers(write) && (upTo === undefined || write.stamp <= upTo);

/**
 * Decides which expired values may be garbage-collected.
 *
 * A fast clock makes values expire early. That is harmless while the values are only hidden, but removing
 * them would lose data. A value is therefore kept until one of these conditions holds:
 * - It has been expired for `MIN_RETENTION_MS` according to the slowest clock that this peer knows of.
 * - It has been expired for `MAX_RETENTION_MS` according to the cluster's median clock.
 */
export class ExpiryHorizon {
  readonly #core: ReplicaCore;
  /**
   * The smallest recent difference between the wall clock and the monotonic clock, and when it was last
   * observed. It is used to discount forward jumps of the wall clock.
   */
  #baseline = { gap: Infinity, seenAt: 0 };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /**
   * Samples the wall clock and the monotonic clock. Call it regularly, so that a forward jump of the wall
   * clock is noticed.
   */
  observe({ now, wall }: ClockReading): void {
    const gap = wall - now;
    if (gap <= this.#baseline.gap || now - this.#baseline.seenAt > MAX_RETENTION_MS) {
      this.#baseline = { gap, seenAt: now };
    }
  }

  /**
   * Returns the cutoff time for expired values, in milliseconds since 1970. Values that expired at or before
   * that time may be garbage-collected.
   * @param hasOtherMembers whether the cluster has other peers, whose clocks could disagree with the local
   *   clock
   */
  read(times: ClockReading, hasOtherMembers: boolean, retentionMs = MIN_RETENTION_MS): number {
    const offset = getClockOffset(this.#core, times);
    // The local clock is wrong.
    if (Math.abs(offset) > this.#core.options.maxClockDriftMs) return -Infinity;
    const medianCutoff = times.wall + offset - MAX_RETENTION_MS;
    const offsets = listClockOffsets(this.#core, times);
    // The clocks of the other members are unknown, and may be slower.
    if (offsets.length === 0 && hasOtherMembers) return medianCutoff;
    const slowestPeerTime = times.wall + Math.min(0, ...offsets);
    const timeWithoutJumps = times.now + this.#baseline.gap;
    const slowestCutoff = Math.min(slowestPeerTime, timeWithoutJumps) - retentionMs;
    return Math.max(medianCutoff, slowestCutoff);
  }
}
