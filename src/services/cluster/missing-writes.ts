import type { BucketName } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { PeerVectors } from '../../replica/core/inputs-and-effects.ts';

/** The writes that a vector must cover, by bucket. */
export type Target = [BucketName, VersionVector][];

/** Returns another peer's vector of a bucket, if its copy replicates with the local one. */
export function findVector(
  { copies }: PeerVectors,
  { name, policy }: BucketState,
): VersionVector | undefined {
  const remote = copies.get(name);
  // Two configs may give one name different policies.
  return remote?.policy === policy.name ? remote.vector : undefined;
}

/** Lists the writes that any of the peers has and that these local copies lack. */
export function listMissingWrites(buckets: readonly BucketState[], peers: readonly PeerVectors[]): Target {
  const target: Target = [];
  for (const bucket of buckets) {
    let missing: VersionVector | undefined;
    for (const peer of peers) {
      const remote = findVector(peer, bucket);
      if (!remote || remote.within(bucket.vector)) continue;
      const dots = remote.minus(bucket.vector);
      if (missing) missing.merge(dots);
      else missing = dots;
    }
    if (missing) target.push([bucket.name, missing]);
  }
  return target;
}

/** Lists the peers that have writes which these local copies lack. */
export const listPeersAhead = (
  buckets: readonly BucketState[],
  peers: readonly PeerVectors[],
): PeerVectors[] => peers.filter((peer) => listMissingWrites(buckets, [peer]).length > 0);
