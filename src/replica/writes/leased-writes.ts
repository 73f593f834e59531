/* Stores the result of a load in an `lww` bucket. See "Load leases" in docs/internals/decisions.md. */
import type { WriterId } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { WriteContent } from '../../model/policies/policy.ts';
import { toVersionRef } from '../../model/renewals-and-invalidations.ts';
import { createLeaseError, type LoadStart } from '../../model/write-op.ts';
import type { BucketState } from '../core/bucket-state.ts';

/** @throws RumeurError `PRECONDITION_FAILED` if the key may have been deleted since the load started */
export function checkLoad(bucket: BucketState, key: string, cell: Cell, start: LoadStart): void {
  if (cell.some(({ stamp }) => stamp >= start.stamp)) throw createLeaseError(key);
  // A load can take longer than the collection of a tombstone.
  const { removals, droppedUpTo } = bucket;
  if (removals.hasRemovalSince(key, start.stamp)) throw createLeaseError(key);
  const hasForgottenMore = removals.forgotten.dots.count() !== start.forgottenRemovals;
  if (hasForgottenMore && droppedUpTo >= start.stamp) throw createLeaseError(key);
}

/**
 * Ranks the bucket's next write by the start of its load. A delete or an invalidation that another peer has
 * accepted since then wins, even if it is still in transit.
 */
export function rankByLoadStart(
  content: WriteContent,
  bucket: BucketState,
  writerId: WriterId,
  { stamp }: LoadStart,
): WriteContent {
  const amends = toVersionRef({ stamp, writerId, seq: bucket.ownSeq + 1 });
  return { ...content, meta: { ...content.meta, amends } };
}
