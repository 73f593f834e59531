/** Judges a layout by the true labels of the peers, without the code that has computed it. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketDefinition } from '../../../src/model/placement/statements.ts';
import { listStoredNames } from '../../../src/model/placement/stored-names.ts';
import { formatPeer, type PlacementCluster } from './cluster.ts';
import type { ClusterModel } from './model.ts';

/** Returns the peers of each shard, as the first peer knows them. */
export function readLayout({ world, running }: PlacementCluster, definition: BucketDefinition): SimPeer[][] {
  return listStoredNames(definition).map((stored) => {
    const ids = running[0]?.replica.core.placement.listAssigned(stored) ?? [];
    return world.peers.filter(({ replica }) => ids.includes(replica.peerId));
  });
}

/** Describes a rule that the layout of a sharded bucket breaks, or returns `undefined`. */
export function findLayoutFault(
  cluster: PlacementCluster,
  model: ClusterModel,
  definition: BucketDefinition,
): string | undefined {
  const eligible = cluster.running.filter(
    (peer) => model.getPeer(peer).stage === 'member' && model.isMatch(peer, definition),
  );
  if (definition.shards === undefined || eligible.length === 0) return undefined;
  const layout = readLayout(cluster, definition);
  const size = Math.min(definition.replicas ?? 0, eligible.length);
  const getZone = (peer: SimPeer): unknown => {
    const labels = model.getPeer(peer).labels.at(-1);
    // A peer without the label is a zone of its own.
    return labels?.['zone'] ?? peer;
  };
  const countZonePairs = (peers: readonly SimPeer[]): number => {
    let pairs = 0;
    for (const peer of peers) {
      const laterPeers = peers.filter(({ index }) => index > peer.index);
      pairs += laterPeers.filter((later) => getZone(later) === getZone(peer)).length;
    }
    return pairs;
  };
  const countShards = (peer: SimPeer): number => layout.filter((peers) => peers.includes(peer)).length;
  for (const [shard, peers] of layout.entries()) {
    const text = `shard ${shard} of ${definition.name}@${definition.id} is on [${peers.map(formatPeer).join()}]`;
    if (peers.length !== size || peers.some((peer) => !eligible.includes(peer))) {
      return `${text}, but should be on ${size} of [${eligible.map(formatPeer).join()}]`;
    }
    // No single move may improve the spread over the zones, or the load at an equal spread.
    for (const from of peers) {
      for (const to of eligible.filter((peer) => !peers.includes(peer))) {
        const afterMove = peers.map((peer) => (peer === from ? to : peer));
        const gain = countZonePairs(peers) - countZonePairs(afterMove);
        if (gain > 0) return `${text}, although ${formatPeer(to)} is in another zone`;
        if (gain === 0 && countShards(from) > countShards(to) + 1) {
          return `${text}, although ${formatPeer(to)} has fewer shards`;
        }
      }
    }
  }
  return undefined;
}
