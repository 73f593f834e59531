import { highest, subtract } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import { findPeerWithWrites } from './outdated-neighbours.ts';

/** Whether this peer may apply the pending rules of a bucket to its stored values now. */
export function mayApplyRules(core: ReplicaCore, bucket: BucketState): boolean {
  if (bucket.copy !== 'serving') return false;
  // A delta delivers a rule before the earlier writes, and these may make its tombstones needless.
  if (bucket.activeSync) return false;
  // The delete of a record would even win against an earlier write that has removed its tag.
  return !bucket.policy.mergesFields || !awaitsEarlierWrites(core, bucket);
}

/** Whether another peer can fill a gap in the vector, such as one that an interrupted delta has left. */
function awaitsEarlierWrites(core: ReplicaCore, bucket: BucketState): boolean {
  const gaps = new VersionVector();
  for (const [writerId, set] of bucket.vector.entries()) {
    const missing = subtract([1, highest(set)], set);
    if (missing.length > 0) gaps.addAll(writerId, missing);
  }
  return gaps.size > 0 && findPeerWithWrites(core, bucket, (vector) => vector.overlaps(gaps)) !== undefined;
}
