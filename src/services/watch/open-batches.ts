/*
 * Implements the rule "whole cursors" in docs/internals/replication.md. The feed scans the newest writes first,
 * and reports the current state of their keys. That state can include a value of a much older batch: as a
 * renewal, a sibling or a part of a total. The batch is then open until the scan has passed it.
 */
import { highest } from '../../model/base/intervals.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { getVersion, type Version } from '../../model/renewals-and-invalidations.ts';
import { STAMP_ZERO, type Stamp } from '../../model/timestamp.ts';
import { isSameDot } from '../../model/vector/dot.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { REPORT_DELAY_MS } from '../kv/reads/partial-batches.ts';
import type { OpenBatchPosition } from './cursor-codec.ts';

/** What this peer knows about batches that have not arrived. */
export interface BatchArrivals {
  readonly bucket: BucketState;
  readonly now: () => number;
  /** Whether a repair has removed values, and the batches that deleted them are still to come. */
  readonly awaitsRepair?: boolean;
  /** Whether another peer can supply any of these writes. */
  readonly canFetchAny?: (dots: VersionVector) => boolean;
}

/** The atomic batches of which one feed reader has received only a part. */
export class OpenBatches {
  #oldest: Stamp | undefined;
  #awaited: VersionVector;
  /** When `#awaited` last grew. The end of the page sets it. */
  #awaitedSince: number | undefined;

  constructor(position?: OpenBatchPosition) {
    this.#oldest = position?.oldest;
    this.#awaited = position?.awaited ?? new VersionVector();
  }

  /** It is `undefined` if no batch is open. */
  get position(): OpenBatchPosition | undefined {
    return this.#oldest === undefined ? undefined : { oldest: this.#oldest, awaited: this.#awaited };
  }

  /** Whether writes of an open batch may follow `last` in the scan. They all have one timestamp. */
  mayFollow(last: Entry | undefined): boolean {
    if (last === undefined || this.#oldest === undefined) return false;
    return last.stamp >= this.#oldest;
  }

  /** Opens the other batches whose values appear in the change for `entry`. */
  recordChange(entry: Entry, stored: Cell, covered: VersionVector, local: VersionVector): void {
    if (entry.meta?.renewsBatch) this.#open(getVersion(entry), covered, local);
    if (stored.length === 1) return;
    for (const sibling of stored) {
      if (sibling.meta?.renewsBatch) this.#open(getVersion(sibling), covered, local);
      if (sibling.batch && !isSameDot(sibling, entry)) this.#open(sibling, covered, local);
    }
  }

  #open(write: Version, covered: VersionVector, local: VersionVector): void {
    if (covered.covers(write)) return;
    const { stamp, writerId, seq } = write;
    if (this.#oldest === undefined || stamp < this.#oldest) this.#oldest = stamp;
    if (local.covers(write) || this.#awaited.covers(write)) return;
    // One interval for each writer keeps the cursor short.
    const seqs = this.#awaited.get(writerId);
    const firstSeq = Math.min(seq, seqs[0] ?? seq);
    const lastSeq = Math.max(seq, highest(seqs));
    this.#awaited.add(writerId, firstSeq, lastSeq);
    this.#awaitedSince = undefined;
  }

  /**
   * Closes the batches if the reader now has all of them.
   * @param end the last write of the page in scan order, or `undefined` if no more follow
   */
  endPage(arrivals: BatchArrivals, end: Entry | undefined): void {
    // A repair does not know which batches have deleted the values.
    if (arrivals.awaitsRepair) {
      this.#oldest = STAMP_ZERO;
      return;
    }
    if (this.#oldest === undefined) return;
    if (this.#mayArrive(arrivals) || this.mayFollow(end)) return;
    this.#oldest = undefined;
    this.#awaited = new VersionVector();
  }

  /** A batch that no peer has is lost, and must not stay open. */
  #mayArrive({ bucket, now, canFetchAny }: BatchArrivals): boolean {
    const missing = this.#awaited.minus(bucket.vector);
    if (missing.size === 0) return false;
    this.#awaitedSince ??= now();
    // The other peers may not have reported the batch yet.
    if (now() - this.#awaitedSince < REPORT_DELAY_MS) return true;
    return canFetchAny?.(missing) ?? false;
  }
}
