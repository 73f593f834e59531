import { avalanche, fnv1a } from '../base/hashes.ts';
import type { BucketName, PeerId } from '../base/ids.ts';

interface RankedHolder {
  readonly peer: PeerId;
  readonly zone: string | undefined;
  /** Whether other peers can dial it. */
  readonly hasUrl: boolean;
}

/**
 * Orders the holders of a stored bucket by their right to decide. Each peer forwards its conditions to the first
 * one that it can reach.
 *
 * Holders with an address come first, because the others reach only the peers that they dial. Then come the largest
 * zones, so that a small site does not decide for a data centre. Rendezvous hashing (Thaler and Ravishankar, 1998)
 * spreads the buckets over the rest.
 */
export function rankHolders(bucket: BucketName, holders: readonly RankedHolder[]): PeerId[] {
  const byZone = Map.groupBy(holders, ({ zone }) => zone);
  const scored = holders.map(({ peer, zone, hasUrl }) => ({
    peer,
    reach: Number(hasUrl),
    zoneSize: byZone.get(zone)?.length ?? 0,
    weight: avalanche(fnv1a(`${bucket} ${peer}`)),
  }));
  scored.sort(
    (a, b) =>
      b.reach - a.reach || b.zoneSize - a.zoneSize || b.weight - a.weight || (a.peer < b.peer ? -1 : 1),
  );
  return scored.map(({ peer }) => peer);
}
