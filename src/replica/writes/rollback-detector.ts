import { add, highest, intersect, type Intervals, NO_INTERVALS } from '../../model/base/intervals.ts';
import { STAMP_ZERO } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Graft } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import type { WriterId } from '../../model/base/ids.ts';

const DIFFERENT_WRITES = 'different writes with the versions of this peer';
const UNKNOWN_WRITES = 'writes that this peer never made under its writer id';

/**
 * Detects that the local store was rolled back to an older state. After a rollback, remote peers have writes
 * that carry the local writer id but are unknown to the local peer. When a remote peer reports such writes,
 * the local peer switches to a new writer id.
 */
export class RollbackDetector {
  readonly #core: ReplicaCore;
  /**
   * The sequence numbers of the writes that this peer made while it had no connections. They are kept until a
   * neighbour sends its version vector.
   */
  readonly #offlineWrites = new Map<BucketState, Intervals>();
  readonly #storedWriterId: WriterId;
  /** The buckets with evidence of a rollback, since the last call of `takeEvidence`. */
  #suspected = new Set<BucketState>();
  /** Only a store that has been used before can have been rolled back. */
  readonly #isRestart: boolean;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.#storedWriterId = core.writerId;
    this.#isRestart = core.clock.last > STAMP_ZERO;
    for (const bucket of core.buckets.values()) bucket.withholdsWrites = this.#mayReuseSeqs(bucket);
    // Check the stored GC watermark for signs of a rollback, before any local write.
    for (const bucket of core.buckets.values()) {
      if (this.#getLastSeq(bucket.gcWatermark) > bucket.ownSeq) this.#retire(bucket, UNKNOWN_WRITES);
    }
  }

  /** Returns the buckets that have shown evidence of a rollback, and forgets them. */
  takeEvidence(): ReadonlySet<BucketState> {
    const suspected = this.#suspected;
    this.#suspected = new Set();
    return suspected;
  }

  #mayReuseSeqs({ policy }: BucketState): boolean {
    // A leader bucket has a writer id of its own.
    if (policy.usesConsensus) return false;
    return this.#isRestart && this.#core.writerId === this.#storedWriterId;
  }

  /** Call it for each local write. It records the writes that no neighbour can receive yet. */
  onLocalWrite(bucket: BucketState, firstSeq: number, lastSeq: number): void {
    // An earlier neighbour may have been outdated, so the next one must check the writes too.
    const isFirstWrite = firstSeq === bucket.ownSeqAtOpen + 1;
    if (isFirstWrite && this.#mayReuseSeqs(bucket) && !this.#isShared(bucket)) bucket.withholdsWrites = true;
    // If the id may be new, only its withheld writes need a check.
    if (bucket.ownSeqAtOpen === 0) return;
    const isOffline = activeLinks(this.#core).length === 0;
    if (!isOffline) return;
    const earlier = this.#offlineWrites.get(bucket) ?? NO_INTERVALS;
    this.#offlineWrites.set(bucket, add(earlier, firstSeq, lastSeq));
  }

  #isShared({ name }: BucketState): boolean {
    return [...this.#core.links.values()].some(({ shared }) => shared.has(name));
  }

  /** Returns the sequence numbers of the local writes that no other peer can have received. */
  #getUnsentSeqs(bucket: BucketState): Intervals {
    const { withholdsWrites, ownSeq, ownSeqAtOpen } = bucket;
    if (withholdsWrites && ownSeq > ownSeqAtOpen) return [ownSeqAtOpen + 1, ownSeq];
    return this.#offlineWrites.get(bucket) ?? NO_INTERVALS;
  }

  /**
   * Checks the first complete version vector that a neighbour sends.
   *
   * The neighbour cannot have received the writes that this peer withheld or made offline. If its vector
   * contains the ids of those writes anyway, the neighbour must have different writes with the same ids. That
   * means that the local store was rolled back, for example to a disk snapshot.
   */
  onRemoteVector(bucket: BucketState, covered: VersionVector): void {
    const reused = intersect(this.#getUnsentSeqs(bucket), covered.get(this.#core.writerId));
    this.releaseWrites(bucket);
    if (reused.length > 0) this.#retire(bucket, DIFFERENT_WRITES);
  }

  /**
   * Stops tracking the writes that this peer made offline, once a neighbour has requested this peer's writes.
   * From then on, other peers may legitimately have the offline writes.
   */
  onGraft(link: Link, { buckets }: Graft): void {
    for (const [name, wanted] of buckets) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (bucket && wanted.get(this.#core.writerId).length > 0) this.releaseWrites(bucket);
    }
  }

  /** Call it before other peers can receive the local writes of the bucket. */
  releaseWrites(bucket: BucketState): void {
    bucket.withholdsWrites = false;
    this.#offlineWrites.delete(bucket);
  }

  /**
   * Checks the known version vectors for writes that carry the local writer id but were never made locally.
   * Call this method after each message that can extend a vector.
   */
  check(link: Link): void {
    for (const bucket of this.#core.buckets.values()) {
      const claimedSeq = Math.max(
        this.#getLastSeq(bucket.vector),
        this.#getLastSeq(bucket.gcWatermark),
        this.#getLastSeq(link.vectors.get(bucket.name)),
      );
      if (claimedSeq > bucket.ownSeq) this.#retire(bucket, UNKNOWN_WRITES);
    }
  }

  /** Returns the highest sequence number that a vector has for this peer's writer id. */
  #getLastSeq(vector: VersionVector | undefined): number {
    return vector ? highest(vector.get(this.#core.writerId)) : 0;
  }

  /**
   * Marks this peer's writer id for replacement. The store is an older copy, or has lost writes that were
   * already sent to other peers.
   */
  #retire(bucket: BucketState, evidence: string): void {
    this.#suspected.add(bucket);
    this.#core.writerRetiredReason ??= `another peer has ${evidence}`;
  }
}
