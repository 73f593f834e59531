import type { BucketName } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { CopyQueries } from './copy-queries.ts';
import type { LocalCopies } from './local-copies.ts';

/** A copy stays this long after its last reply, because the call then reads its session token or awaits acks. */
const REPLY_GRACE_MS = 100;

/** Hands over and drops the complete copies that this peer is no longer assigned. */
export class Handover {
  readonly #core: ReplicaCore;
  readonly #copies: LocalCopies;
  readonly #queries: CopyQueries;
  /** The writes that each `leaving` copy had when it stopped serving and acknowledging. */
  readonly #vectors = new WeakMap<BucketState, VersionVector>();
  /** The flush that answers the last writes of the `leaving` copies, and the time at which it completed. */
  #flush = { mark: 0, completedAt: -Infinity };

  constructor(core: ReplicaCore, copies: LocalCopies, queries: CopyQueries) {
    this.#core = core;
    this.#copies = copies;
    this.#queries = queries;
  }

  /** Performs the next step for an unassigned copy. Call it periodically. */
  advance(turn: Turn, bucket: BucketState): void {
    // Even an empty copy must stay while it is the only complete one, because new copies need it to join.
    const isNeeded = bucket.isVoter || !this.#isReplaced(bucket.name);
    if (isNeeded) {
      this.#copies.update(turn, bucket, 'serving');
      return;
    }
    if (bucket.copy === 'serving') {
      this.#vectors.set(bucket, bucket.vector.clone());
      this.#copies.update(turn, bucket, 'leaving');
      this.#flush = { mark: turn.requestFlush(this.#core), completedAt: Infinity };
    }
    const dots = this.#listWrites(bucket);
    // Ask the neighbours directly. With outdated announcements, two leaving peers could each rely on the
    // other's copy. With fresh reports, the second peer to leave learns that the first no longer serves.
    const sources = this.#queries.poll(turn, bucket);
    const isConfirmed = sources.some(({ latest }) => latest?.isServing && dots.within(latest.vector));
    if (!isConfirmed) return;
    // A call that the copy has accepted would end with an unknown outcome.
    const lastReplyAt = Math.max(bucket.idleSince, this.#flush.completedAt);
    if (turn.now < lastReplyAt + REPLY_GRACE_MS) return;
    // Every assigned peer must have the writes, or the drop would leave them with too few copies.
    if (!this.#isAnnounced(bucket.name, dots)) return;
    this.#copies.drop(turn, bucket);
  }

  onFlushed({ now }: Turn, mark: number): void {
    if (mark < this.#flush.mark) return;
    // `completedAt` is `Infinity` while the flush is pending. Later flushes must not move it forward.
    this.#flush.completedAt = Math.min(this.#flush.completedAt, now);
  }

  /** Whether the bucket has assigned peers, and all of them serve it. */
  #isReplaced(name: BucketName): boolean {
    const { placement, isRecovered } = this.#core;
    const assigned = placement.listAssigned(name);
    const servingCopies = placement.listCopies(name).filter(({ state }) => state === 'serving');
    const serving = new Set(servingCopies.map(({ peer }) => peer));
    return isRecovered && assigned.length > 0 && assigned.every((peer) => serving.has(peer));
  }

  /**
   * Returns the writes that the new holders must have: those from before the copy began to leave, and this
   * peer's own. Own writes may have new versions since then, if this peer has replaced a reused writer id.
   */
  #listWrites(bucket: BucketState): VersionVector {
    const { writerId } = this.#core;
    const whenLeaving = this.#vectors.get(bucket) ?? bucket.vector;
    const dots = bucket.vector.intersect(whenLeaving);
    if (bucket.ownSeq > 0) dots.addAll(writerId, bucket.vector.get(writerId));
    return dots;
  }

  #isAnnounced(name: BucketName, dots: VersionVector): boolean {
    const { placement, members } = this.#core;
    return placement.listAssigned(name).every((peer) => {
      const announced = members.get(peer)?.vectors ?? [];
      return announced.some(([bucket, vector]) => bucket === name && dots.within(vector));
    });
  }
}
