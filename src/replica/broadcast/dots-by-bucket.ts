import { getOrCreate } from '../../model/base/collections.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../core/bucket-state.js';

/** The versions of some writes, in several buckets. */
export type DotsByBucket = Map<BucketState, VersionVector>;

export const getOrCreateVector = (dots: DotsByBucket, bucket: BucketState): VersionVector =>
  getOrCreate(dots, bucket, () => new VersionVector());
