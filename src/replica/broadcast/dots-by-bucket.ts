import { getOrCreate } from '../../model/base/collections.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';

/** The versions of some writes, in several buckets. */
export type DotsByBucket = Map<BucketState, VersionVector>;

export const getOrCreateVector = (dots: DotsByBucket, bucket: BucketState): VersionVector =>
  getOrCreate(dots, bucket, () => new VersionVector());
