import type { BucketName, PeerId } from '../base/ids.ts';
import type { PlacementView } from './placement-view.ts';

/**
 * Returns the members that count for a write quorum: those that should hold the bucket, and those that still
 * serve it. During a handover, a quorum is therefore based on both the old and the new holders.
 */
export function findQuorumPeers(placement: PlacementView, bucket: BucketName): Set<PeerId> {
  const peers = new Set(placement.listAssigned(bucket));
  for (const { peer, state } of placement.listCopies(bucket)) {
    if (state === 'serving') peers.add(peer);
  }
  return peers;
}

/** Lists the distinct `zone` labels of some peers. A peer without that label belongs to no zone. */
export function listZones(placement: PlacementView, peers: Iterable<PeerId>): string[] {
  const zones = new Set<string>();
  for (const peer of peers) {
    const { zone } = placement.getLabels(peer);
    if (zone !== undefined) zones.add(zone);
  }
  return [...zones].sort();
}
