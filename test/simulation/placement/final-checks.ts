/** The checks that apply once all faults have ended. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { type BucketName, CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import { toCanonicalText } from '../../../src/model/placement/statements.ts';
import { parseStoredName } from '../../../src/model/placement/stored-names.ts';
import { STAMP_ZERO } from '../../../src/model/timestamp.ts';
import { Violation } from '../violation.ts';
import { formatPeer, getCopyState, type PlacementCluster } from './cluster.ts';
import type { BucketHistory } from './history.ts';
import { findLayoutFault, readLayout } from './layout-checks.ts';
import type { ClusterModel } from './model.ts';
import { checkWiped } from './safety-checks.ts';

/** Lists the running peers that must hold a stored bucket at the end. */
export function listExpectedHolders(
  cluster: PlacementCluster,
  model: ClusterModel,
  history: BucketHistory,
): SimPeer[] {
  const peers = cluster.running;
  const definition = peers[0]?.replica.core.placement.catalog.get(model.getOwner(history));
  if (!definition) return [];
  const { shard } = parseStoredName(history.name);
  const matching = peers.filter((peer) => model.isMatch(peer, definition));
  if (matching.some((peer) => model.getPeer(peer).stage === 'member')) {
    if (shard === undefined) return matching;
    return readLayout(cluster, definition)[shard] ?? [];
  }
  // If no member matches, the copies stay where they are. The bucket must have at least one.
  const holders = peers.filter((peer) => {
    if (getCopyState(peer, history.name) !== undefined) return true;
    return shard === undefined && matching.includes(peer);
  });
  return holders.length > 0 ? holders : peers;
}

/** The vector also shows whether a peer lacks statements that have no effect. */
function formatCatalog({ replica: { core } }: SimPeer): string {
  const version = core.buckets.get(CATALOG_BUCKET)?.vector.toText();
  const definitions = core.placement.catalog.list().map(toCanonicalText);
  return `${version} ${definitions.sort().join()}`;
}

function findDifference(name: BucketName, [first, ...others]: readonly SimPeer[]): string | undefined {
  if (!first) return undefined;
  const { vector, stateHash } = first.getBucket(name);
  const differing = others.find((peer) => {
    const bucket = peer.getBucket(name);
    return !bucket.vector.equals(vector) || bucket.stateHash.toText() !== stateHash.toText();
  });
  const describe = (peer: SimPeer): string => `${formatPeer(peer)} ${peer.getBucket(name).vector.toText()}`;
  return differing && `${name} differs: ${describe(first)}, ${describe(differing)}`;
}

/** Describes what keeps the cluster from being converged, or returns `undefined`. */
export function findDivergence(cluster: PlacementCluster, model: ClusterModel): string | undefined {
  const peers = cluster.running;
  const catalogs = new Set(peers.map(formatCatalog));
  if (catalogs.size > 1) return `the catalogs differ: ${[...catalogs].join(' and ')}`;
  const members = peers.filter((peer) => model.getPeer(peer).stage === 'member');
  for (const peer of peers) {
    const urls = peer.replica.members.listActive().map(({ url }) => url);
    const listed = urls.sort().join();
    if (listed !== members.map(({ url }) => url).join()) {
      return `${formatPeer(peer)} has the members ${listed}`;
    }
  }
  for (const definition of peers[0]?.replica.core.placement.catalog.list() ?? []) {
    const fault = findLayoutFault(cluster, model, definition);
    if (fault !== undefined) return fault;
  }
  for (const history of model.histories.values()) {
    const { name } = history;
    const holders = listExpectedHolders(cluster, model, history);
    for (const peer of peers) {
      const state = getCopyState(peer, name);
      const expected = holders.includes(peer) ? 'serving' : undefined;
      if (state !== expected) {
        return `${name} is ${state ?? 'absent'} at ${formatPeer(peer)}, but should be ${expected ?? 'absent'}`;
      }
    }
    const holderIds = new Set<string | undefined>(holders.map(({ replica }) => replica.peerId));
    const stale = holders.find(({ replica }) => {
      const sharingLinks = [...replica.core.links.values()].filter(({ shared }) => shared.has(name));
      return sharingLinks.some(({ hello }) => !holderIds.has(hello?.peer));
    });
    if (stale) return `${formatPeer(stale)} shares ${name} with a peer that does not hold it`;
    const difference = findDifference(name, holders);
    if (difference !== undefined) return difference;
    const uncollected = holders.find((peer) => peer.getBucket(name).collectable > 0);
    if (uncollected) return `${formatPeer(uncollected)} keeps tombstones of ${name}`;
  }
  return undefined;
}

/** Checks that a converged cluster reflects every acknowledged write and change of a bucket. */
export function checkOutcome(cluster: PlacementCluster, model: ClusterModel): void {
  for (const peer of cluster.running) {
    for (const [label, bucket] of model.buckets) {
      const { catalog } = peer.replica.core.placement;
      const revision = catalog.get(bucket)?.revision ?? 0;
      if (bucket.deletion === 'acknowledged' && revision > 0) {
        throw new Violation('deleted bucket', `${formatPeer(peer)} still defines ${label}`);
      }
      const isDeleted = bucket.deletion !== undefined && revision === 0;
      if (!isDeleted && revision < bucket.acknowledgedRevision) {
        throw new Violation('lost', `${formatPeer(peer)} has only revision ${revision} of ${label}`);
      }
      if (catalog.find(bucket.name).length > 1) cluster.count('conflicts checked');
      for (const history of bucket.histories) {
        const copy = peer.replica.core.buckets.get(history.name);
        if (!copy) {
          checkWiped(peer, history);
        } else {
          const checked = history.checkReads(peer, (write) => write.isAcknowledged, 'lost');
          cluster.count('final reads', checked);
        }
      }
    }
  }
  checkCoverage(cluster, model);
}

/** Checks that a quorum of `all` counts exactly the members that hold a bucket. */
export function checkQuorums(cluster: PlacementCluster, model: ClusterModel): void {
  const { world } = cluster;
  for (const history of model.histories.values()) {
    const bucket = history.name;
    const holders = listExpectedHolders(cluster, model, history).filter(
      (peer) => model.getPeer(peer).stage === 'member',
    );
    const peer = world.random.pick(holders);
    if (!peer) continue;
    const expected = `${holders.length} of ${holders.length}`;
    const isInformed = watchAnnouncements(cluster, peer);
    const wasInformed = isInformed();
    let result = countQuorum(cluster, peer, bucket);
    // Only anti-entropy carries an announcement beyond the neighbours, so the labels may be outdated.
    if (result !== expected && !wasInformed) {
      world.run(world.now + 60_000, isInformed);
      result = countQuorum(cluster, peer, bucket);
    }
    if (result !== expected) {
      throw new Violation(
        'quorum',
        `${formatPeer(peer)} counts ${result} for ${bucket}, which has ${holders.length} holders`,
      );
    }
    cluster.count('quorums checked');
  }
}

/** Returns a predicate: has `peer` received everything that the members have announced until now? */
function watchAnnouncements({ running }: PlacementCluster, peer: SimPeer): () => boolean {
  const announced = running.flatMap(({ replica }) => replica.members.own ?? []);
  return () =>
    announced.every((record) => {
      const received = peer.replica.members.get(record.peer)?.number ?? STAMP_ZERO;
      return received >= record.number;
    });
}

/** Asks all holders to confirm the peer's writes. Returns a text such as `2 of 3`. */
function countQuorum(cluster: PlacementCluster, peer: SimPeer, bucket: BucketName): string | undefined {
  const dots = peer.getBucket(bucket).vector.clone();
  let result: string | undefined;
  cluster.request(
    peer,
    (request) => ({ kind: 'confirm', request, bucket, dots, wanted: 'all', withinMs: 10_000 }),
    (outcome) => {
      result = 'isReached' in outcome ? `${outcome.holders.length} of ${outcome.members}` : '';
    },
  );
  cluster.world.run(cluster.world.now + 11_000, () => result !== undefined);
  return result;
}

/** Some copy must cover each acknowledged write, even if a later write has replaced its value. */
function checkCoverage({ running }: PlacementCluster, model: ClusterModel): void {
  for (const history of model.histories.values()) {
    const copies = running.flatMap(({ replica }) => replica.core.buckets.get(history.name) ?? []);
    if (copies.length === 0 && model.getOwner(history).deletion) continue;
    for (const write of history.writes) {
      if (write.isAcknowledged && !copies.some(({ vector }) => vector.covers(write))) {
        throw new Violation('lost', `no copy of ${history.name} has ${write.writerId}.${write.seq}`);
      }
    }
  }
}
