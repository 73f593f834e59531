import { LogThrottle } from '../../model/base/log-throttle.ts';
import { TokenBucket, type Rate } from '../../model/base/token-bucket.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { formatLabels } from '../../model/placement/selectors.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { nextStamp, type Stamp, STAMP_ZERO, stampMillis } from '../../model/timestamp.ts';
import { countBucketIntervals, type VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_REMOTE_INTERVALS, MAX_SENT_INTERVALS } from '../../protocol/limits.ts';
import {
  createOmittedVector,
  isEvicted,
  isOmitted,
  getLatestStamp,
  maxStamp,
  type MemberRecord,
  NO_STATUS_STAMPS,
  pickStatusStamps,
  PROTOCOL_ROW,
} from '../../protocol/member-records.ts';
import { awaitsConsent, type BucketState } from '../core/bucket-state.ts';
import { actsAsMember, type ReplicaCore } from '../core/replica-core.ts';
import { ANNOUNCEMENTS_BEFORE_EVICTION, type MemberTable } from './member-table.ts';
import type { MembershipSync } from './membership-sync.ts';
import type { Turn } from '../core/turn.ts';

/**
 * Approximate encoded sizes in bytes. `RECORD_BYTES` is the size of a member record without its version
 * vectors. `INTERVAL_BYTES` is the size of one vector interval, assuming that records share their writer ids.
 */
const RECORD_BYTES = 120;
const INTERVAL_BYTES = 8;
/**
 * The target for the total bandwidth of the announcements that one peer receives from all members. If the
 * cluster has so many members or such large records that the target would be exceeded, members announce less
 * often.
 */
const CLUSTER_BYTES_PER_SECOND = 16 * 2 ** 10;
/** Beyond this many members, the interval grows in proportion, so that each peer receives a constant rate. */
const MEMBERS_PER_INTERVAL = 10;
/** Writes for which no peer waits are announced this many times less often. */
const UNAWAITED_INTERVALS = 12;
/**
 * Limits how often this peer sends an immediate announcement to refute a newer record, or a report that this
 * peer is down. Further refutations wait for the regular interval, because a flapping link causes such
 * reports repeatedly, and each announcement reaches the whole cluster.
 */
const REFUTATIONS: Rate = { burst: 4, perMs: 1 / 60_000 };

/** The minimum interval between early announcements. A rebalance changes hundreds of copies in a row. */
const MIN_GAP_MS = 100;

/**
 * The maximum number of writer ids in an announcement. An announcement lists this peer's current writer id,
 * followed by its most recent previous ids.
 */
const MAX_OWN_WRITER_IDS = 8;

/** What this peer announces when the flush with this `mark` completes. */
interface PendingAnnouncement extends Required<Pick<MemberRecord, 'vectors' | 'copies'>> {
  readonly mark: number;
  readonly vectorRollbacks: number;
}

/**
 * Announces to the cluster which writes this peer has flushed to disk, as version vectors. Other peers use
 * the announcements to decide when they can garbage-collect tombstones (rule "GC consent" in
 * docs/internals/replication.md). A peer without a durable store announces nothing.
 */
export class DurableWatermarkPublisher {
  /** When the vectors of the current announcement were read, if this process has made it. */
  announcedAt: number | undefined;
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #sync: MembershipSync;
  readonly #logThrottle = new LogThrottle();
  readonly #labels: readonly string[];
  #checkAt = 0;
  /** When the last announcement was started. */
  #begunAt = -Infinity;
  /** Whether the next announcement need not wait for the regular interval. */
  #maySkipInterval = false;
  /**
   * Set when other peers have wrong information about this peer. The next announcement is then sent even if
   * nothing has changed.
   */
  #mustRefute = false;
  readonly #refutations = new TokenBucket(0, REFUTATIONS);
  /** The number of intervals that the last announcement took on the wire. */
  #sentIntervals = 0;
  #flushing: PendingAnnouncement | undefined;

  constructor(core: ReplicaCore, members: MemberTable, sync: MembershipSync) {
    this.#core = core;
    this.#members = members;
    this.#sync = sync;
    this.#labels = formatLabels(core.options.labels);
  }

  wake(turn: Turn): void {
    if (this.#flushing || turn.now < this.nextWakeAt()) return;
    this.#checkAt = turn.now + this.#core.options.durableWatermarkIntervalMs;
    if (!this.#isUpdateDue(turn) && !this.#isUrgent(turn)) return;
    this.#begunAt = turn.now;
    this.#maySkipInterval = false;
    this.#flushing = {
      mark: turn.requestFlush(this.#core),
      vectors: listVectorsToAnnounce(this.#core).map(([name, vector]) => [name, vector.clone()] as const),
      copies: listCopyStates(this.#core),
      vectorRollbacks: this.#core.counters.vectorRollbacks,
    };
  }

  /**
   * Returns whether this peer must announce itself without waiting for the regular interval. That is the case
   * if its member record is missing, wrong, dated in the future, or so old that this peer risks eviction.
   */
  #isUrgent(turn: Turn): boolean {
    const { options, writerId } = this.#core;
    const own = this.#members.own;
    // Tombstone collection does not wait for this peer.
    if (!own || isEvicted(own)) return true;
    // Other peers refuse a record from the future.
    if (this.#members.isBeyondHorizon(own, turn.wall)) return true;
    // Other peers may hold a record with a higher number, and would ignore this one.
    if (own.number < this.#getPreviousNumber(turn)) return true;
    // The record no longer describes this peer.
    if (own.writerIds[0] !== writerId) return true;
    if (own.name !== options.name || own.url !== options.url) return true;
    const { isVacating = false, labels = [] } = own;
    if (isVacating !== this.#core.isVacating) return true;
    if (labels.join() !== this.#labels.join()) return true;
    // Other peers evict a member whose record is too old.
    const ageMs = turn.wall - stampMillis(own.number);
    return ageMs >= options.evictAfterMs / ANNOUNCEMENTS_BEFORE_EVICTION;
  }

  #isUpdateDue({ now }: Turn): boolean {
    if (this.#mustRefute || this.#haveCopiesChanged()) return true;
    const announced = new Map(this.#members.own?.vectors);
    const elapsedMs = now - this.#begunAt;
    const intervalMs = this.getIntervalMs();
    for (const [name, vector] of listVectorsToAnnounce(this.#core)) {
      const before = announced.get(name);
      if (before?.equals(vector)) continue;
      if (!before || this.#maySkipInterval || this.#isBeingHandedOver(name)) return true;
      const intervals = this.#isAwaited(name, before) ? 1 : UNAWAITED_INTERVALS;
      if (elapsedMs >= intervals * intervalMs) return true;
    }
    return false;
  }

  #haveCopiesChanged(): boolean {
    const { vectors = [], copies = [] } = this.#members.own ?? {};
    if (vectors.length !== this.#core.buckets.size) return true;
    return copies.join() !== listCopyStates(this.#core).join();
  }

  /** A leaving copy is dropped only after the other holders have announced its writes. */
  #isBeingHandedOver(name: BucketName): boolean {
    return this.#core.placement.listCopies(name).some(({ state }) => state === 'leaving');
  }

  /** Whether other peers may need the new writes of a bucket to be announced. */
  #isAwaited(name: BucketName, announced: VersionVector): boolean {
    const bucket = this.#core.buckets.get(name) as BucketState;
    // The first writes show that the bucket is in use (rule "meet before bootstrap").
    if (announced.size === 0) return true;
    // Only an announcement shows that this peer has the collected deletes (rule "outdated neighbour").
    if (!bucket.gcWatermark.within(announced)) return true;
    return awaitsConsent(bucket);
  }

  /**
   * Returns the minimum interval between regular announcements. Other members compute about the same
   * interval.
   */
  getIntervalMs(): number {
    const memberCount = this.#members.listActive().length;
    const bytes = this.#members.own ? RECORD_BYTES + INTERVAL_BYTES * this.#sentIntervals : 0;
    const sizeFactor = Math.max(1, memberCount / MEMBERS_PER_INTERVAL);
    return Math.max(
      sizeFactor * this.#core.options.durableWatermarkIntervalMs,
      (1000 * bytes * memberCount) / CLUSTER_BYTES_PER_SECOND,
    );
  }

  /** Schedules an announcement that corrects wrong information about this peer. */
  refute(now: number): void {
    if (this.#mustRefute) return;
    this.#mustRefute = true;
    if (this.#refutations.trySpend(now)) this.#publishSoon(now);
  }

  /** The pending announcement must not report a copy that is being wiped. */
  onBucketClosed({ now }: Turn, bucket: BucketState): void {
    if (this.#flushing) {
      const vectors = this.#flushing.vectors.filter(([name]) => name !== bucket.name);
      this.#flushing = { ...this.#flushing, vectors };
    }
    this.onCopiesChanged(now);
  }

  /** Announces a change of the local copies early. Changes that follow closely share an announcement. */
  onCopiesChanged(now: number): void {
    const gapMs = Math.min(MIN_GAP_MS, this.#core.options.durableWatermarkIntervalMs);
    const earliestAt = Math.max(now, this.#begunAt + gapMs);
    this.#publishSoon(Math.min(this.#checkAt, earliestAt));
  }

  #publishSoon(at: number): void {
    this.#maySkipInterval = true;
    this.#checkAt = at;
  }

  /** Publishes the pending announcement once its flush has completed. */
  onFlushed(turn: Turn, mark: number): void {
    const flushed = this.#flushing;
    if (flushed?.mark !== mark) return;
    // An announcement would make this peer a member again.
    if (this.#core.isRetiring) return;
    this.#flushing = undefined;
    if (flushed.vectorRollbacks !== this.#core.counters.vectorRollbacks) {
      // The version vector was rolled back during the flush, so the same versions may now belong to writes
      // that are not on disk yet. Start again with a new flush.
      this.#publishSoon(turn.now);
      return;
    }
    const own = this.#members.own;
    const isFromFuture = own !== undefined && this.#members.isBeyondHorizon(own, turn.wall);
    const validRecord = isFromFuture ? undefined : own;
    const latestInRecord = validRecord ? getLatestStamp(validRecord) : STAMP_ZERO;
    const last = maxStamp(this.#getPreviousNumber(turn), latestInRecord);
    const { borrowedUpTo } = this.#core.writerHistory;
    const record: MemberRecord = {
      peer: this.#core.self.peer,
      name: this.#core.options.name,
      url: this.#core.options.url,
      number: nextStamp(last, turn.wall),
      writerIds: listOwnWriterIds(this.#core.writerId, own),
      vectors: flushed.vectors,
      copies: flushed.copies,
      ...(this.#labels.length > 0 && { labels: this.#labels }),
      ...(this.#core.isVacating && { isVacating: true }),
      ...(borrowedUpTo !== undefined && { borrowedUpTo }),
      ...pickStatusStamps(validRecord ?? NO_STATUS_STAMPS),
    };
    this.#logOmitted(turn, record);
    this.#mustRefute = false;
    this.announcedAt = this.#begunAt;
    this.#sentIntervals = this.#countSentIntervals(own, record);
    this.#members.announce(turn, record);
    this.#sync.publish(turn, record);
  }

  #logOmitted(turn: Turn, { vectors }: MemberRecord): void {
    const names = vectors.filter(([, vector]) => isOmitted(vector)).map(([name]) => `'${toUserName(name)}'`);
    if (names.length === 0) return;
    const buckets = [...new Set(names)].join(', ');
    const message = `the version vectors of ${buckets} are too large to announce, which blocks their moves and tombstone collection; delete buckets, or place them on other peers`;
    turn.log(this.#logThrottle.level('self', 'too large', turn.now), 'announcement-too-large', message);
  }

  /** A large vector is sent as a patch, so its past writers do not slow down the announcements. */
  #countSentIntervals(previous: MemberRecord | undefined, { vectors }: MemberRecord): number {
    const bases = new Map(previous?.vectors);
    let total = 0;
    for (const [name, vector] of vectors) {
      // A peer keeps a base only for the buckets that it holds.
      const isPatched = vector.isLarge && !this.#core.placement.isPlaced(name);
      const base = bases.get(name);
      // The first sync of a bucket adds all past writers, but happens only once.
      if (isPatched && !base?.isLarge) continue;
      const sent = isPatched && base ? vector.diff(base).rows : vector;
      total += sent.intervalCount();
    }
    return total;
  }

  /**
   * Returns the highest announcement number that this peer is known to have used. Announcement numbers are
   * timestamps. Returns zero if the highest one is too far in the future.
   */
  #getPreviousNumber({ wall }: Turn): Stamp {
    const { maxOwnNumber } = this.#members;
    return this.#core.clock.isBeyondHorizon(maxOwnNumber, wall) ? STAMP_ZERO : maxOwnNumber;
  }

  nextWakeAt(): number {
    return actsAsMember(this.#core) && !this.#flushing ? this.#checkAt : Infinity;
  }
}

/** Omits the largest vectors until the rest fit, so that a full bucket does not affect the smaller ones. */
function listVectorsToAnnounce(core: ReplicaCore): MemberRecord['vectors'] {
  const buckets = [...core.buckets.values()];
  const largestFirst = buckets.toSorted((a, b) => b.vector.intervalCount() - a.vector.intervalCount());
  const vectors = new Map(buckets.map(({ name, vector }) => [name, vector]));
  let total = countBucketIntervals(buckets);
  for (const { name, vector } of largestFirst) {
    if (total <= MAX_SENT_INTERVALS && vector.intervalCount() <= MAX_REMOTE_INTERVALS) break;
    const omitted = createOmittedVector();
    vectors.set(name, omitted);
    total += omitted.intervalCount() - vector.intervalCount();
  }
  return [...vectors];
}

function listCopyStates({ buckets }: ReplicaCore): NonNullable<MemberRecord['copies']> {
  const moving = [...buckets.values()].filter(({ copy }) => copy !== 'serving');
  return [...moving.map(({ name, copy }) => [name, copy] as const), PROTOCOL_ROW];
}

function listOwnWriterIds(current: WriterId, own: MemberRecord | undefined): WriterId[] {
  const previous = own?.writerIds ?? [];
  const distinct = new Set([current, ...previous]);
  return [...distinct].slice(0, MAX_OWN_WRITER_IDS);
}
