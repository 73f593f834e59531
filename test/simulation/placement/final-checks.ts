/** The checks that apply once all faults have ended. */
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { type BucketName, CATALOG_BUCKET } from '../../../src/model/base/ids.js';
import { Violation } from '../violation.js';
import { formatPeer, getCopyState, type PlacementCluster } from './cluster.js';
import type { ClusterModel, ExpectedBucket } from './model.js';
import { checkWiped } from './safety-checks.js';

/** Lists the peers that must hold a bucket at the end. */
function listExpectedHolders(peers: readonly SimPeer[], bucket: ExpectedBucket): readonly SimPeer[] {
  return peers[0]?.replica.core.placement.catalog.get(bucket) ? peers : [];
}

function findDifference(name: BucketName, [first, ...others]: readonly SimPeer[]): string | undefined {
  if (!first) return undefined;
  const { vector, stateHash } = first.getBucket(name);
  const other = others.find((peer) => {
    const bucket = peer.getBucket(name);
    return !bucket.vector.equals(vector) || bucket.stateHash.toText() !== stateHash.toText();
  });
  const describe = (peer: SimPeer): string => `${formatPeer(peer)} ${peer.getBucket(name).vector.toText()}`;
  return other && `${name} differs: ${describe(first)}, ${describe(other)}`;
}

/** Describes what keeps the cluster from being converged, or returns `undefined`. */
export function findDivergence({ world }: PlacementCluster, model: ClusterModel): string | undefined {
  const peers = world.running;
  const catalogs = findDifference(CATALOG_BUCKET, peers);
  if (catalogs !== undefined) return catalogs;
  for (const history of model.histories.values()) {
    const { name } = history;
    const holders = listExpectedHolders(peers, model.getOwner(history));
    for (const peer of peers) {
      const [state, expected] = [getCopyState(peer, name), holders.includes(peer) ? 'serving' : undefined];
      if (state !== expected)
        return `${name} is ${state ?? 'absent'} at ${formatPeer(peer)}, but should be ${expected ?? 'absent'}`;
    }
    const difference = findDifference(name, holders);
    if (difference !== undefined) return difference;
    const uncollected = holders.find((peer) => peer.getBucket(name).tombstones > 0);
    if (uncollected) return `${formatPeer(uncollected)} keeps tombstones of ${name}`;
  }
  return undefined;
}

/** Checks that a converged cluster reflects every acknowledged write and change of a bucket. */
export function checkOutcome(cluster: PlacementCluster, model: ClusterModel): void {
  for (const peer of cluster.world.running)
    for (const [label, bucket] of model.buckets) {
      const { catalog } = peer.replica.core.placement;
      const revision = catalog.get(bucket)?.revision ?? 0;
      if (bucket.deletion === 'acknowledged' && revision > 0)
        throw new Violation('deleted bucket', `${formatPeer(peer)} still defines ${label}`);
      const isDeleted = bucket.deletion !== undefined && revision === 0;
      if (!isDeleted && revision < bucket.acknowledgedRevision)
        throw new Violation('lost', `${formatPeer(peer)} has only revision ${revision} of ${label}`);
      if (catalog.find(bucket.name).length > 1) cluster.count('conflicts checked');
      for (const history of bucket.histories) {
        const copy = peer.replica.core.buckets.get(history.name);
        if (!copy) checkWiped(peer, history);
        else
          cluster.count(
            'final reads',
            history.checkReads(peer, (one) => one.isAcknowledged, 'lost'),
          );
      }
    }
  checkCoverage(cluster, model);
}

/** Some copy must cover each acknowledged write, even if a later write has replaced its value. */
function checkCoverage({ world }: PlacementCluster, model: ClusterModel): void {
  for (const history of model.histories.values()) {
    const copies = world.running.flatMap(({ replica }) => replica.core.buckets.get(history.name) ?? []);
    if (copies.length === 0 && model.getOwner(history).deletion) continue;
    for (const write of history.writes)
      if (write.isAcknowledged && !copies.some(({ vector }) => vector.covers(write)))
        throw new Violation('lost', `no copy of ${history.name} has ${write.writerId}.${write.seq}`);
  }
}
