import { expect, test } from '@jest/globals';
import type { PeerId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { computeLayout, type ShardCandidate } from '../../../../src/model/placement/layout.ts';
import { listStoredNames } from '../../../../src/model/placement/stored-names.ts';
import type { SimPeer } from '../../../../simulator/sim-peer.ts';
import { CatalogCluster, read } from './cluster.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** The holders of each shard. */
type Table = readonly (readonly PeerId[])[];

const listPeers = (count: number, zones = 0): ShardCandidate[] =>
  Array.from({ length: count }, (_, i) => ({
    peer: `p${10 + i}` as PeerId,
    zone: zones > 0 ? `z${i % zones}` : undefined,
  }));
const createEmpty = (shards: number): Table => Array.from({ length: shards }, () => []);
const countMoves = (before: Table, after: Table): number => {
  const newHolders = after.flatMap((peers, shard) => peers.filter((peer) => !before[shard]?.includes(peer)));
  return newHolders.length;
};
const countShards = (table: Table, peer: PeerId): number =>
  table.filter((peers) => peers.includes(peer)).length;

test('a layout is complete, spans the zones, and is stable, whatever the previous one was', () => {
  const random = Random.fromNumber(1);
  for (let seed = 0; seed < 100; seed++) {
    let previous = createEmpty(random.integer(1, 40));
    for (let change = 0; change < 4; change++) {
      const zones = random.integer(0, 4);
      // Choose a random subset. One peer is always included, so that the subset is never empty.
      const candidates = listPeers(12, zones).filter((_, i) => i === change || random.float() < 0.6);
      const request = { candidates, replicas: random.integer(1, 5), seed };
      const layout = computeLayout({ ...request, previous });
      const size = Math.min(request.replicas, candidates.length);
      const countZones = (peers: readonly PeerId[]): number => {
        const chosen = candidates.filter(({ peer }) => peers.includes(peer));
        // A peer without a zone counts as a zone of its own.
        const chosenZones = chosen.map(({ peer, zone }) => zone ?? peer);
        return new Set(chosenZones).size;
      };
      const availableZones = countZones(candidates.map(({ peer }) => peer));
      for (const holders of layout) {
        expect(holders).toHaveLength(size);
        expect(countZones(holders)).toBe(Math.min(size, availableZones));
      }
      expect(computeLayout({ ...request, previous: layout })).toEqual(layout);
      const loads = candidates.map(({ peer }) => countShards(layout, peer));
      if (zones === 0) expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
      previous = layout;
    }
  }
});

test.each([
  { shards: 16, replicas: 2, zones: 0 },
  { shards: 16, replicas: 2, zones: 3 },
  { shards: 256, replicas: 3, zones: 0 },
])(
  'with $shards shards, $replicas replicas and $zones zones, a seventh peer moves only its share',
  ({ shards, replicas, zones }) => {
    const six = listPeers(6, zones);
    const seven = listPeers(7, zones);
    const fairShare = (shards * replicas) / seven.length;
    const limit = 1.5 * fairShare;
    for (let seed = 0; seed < 20; seed++) {
      const before = computeLayout({ previous: createEmpty(shards), candidates: six, replicas, seed });
      const after = computeLayout({ previous: before, candidates: seven, replicas, seed });
      expect(countMoves(before, after)).toBeLessThanOrEqual(limit);
      const shrunk = computeLayout({ previous: after, candidates: seven.slice(1), replicas, seed });
      expect(countMoves(after, shrunk)).toBeLessThanOrEqual(limit);
    }
  },
);

test('shards follow joins and decommissions, at most four at a time, but not crashes', () => {
  const cluster = new CatalogCluster();
  const first = cluster.add();
  const second = cluster.add();
  const third = cluster.add();
  cluster.run(2_000);
  const definition = cluster.change(first, {
    do: 'create',
    name: 'events',
    policy: 'lww',
    shards: 24,
    replicas: 2,
  });
  const shards = listStoredNames(definition);
  for (const stored of shards) first.write(stored, { key: 'key', value: '1' });
  const countCopiesAt = (peer: SimPeer): number =>
    shards.filter((stored) => read(peer, stored, 'key') === '1').length;
  const countCopies = (): number[] => cluster.world.running.map(countCopiesAt);
  cluster.run(30_000);
  expect(countCopies()).toEqual([16, 16, 16]);

  const fourth = cluster.add();
  const { buckets } = fourth.replica.core;
  let mostJoining = 0;
  cluster.world.run(cluster.world.now + 30_000, () => {
    const joining = [...buckets.values()].filter(({ copy }) => copy === 'joining');
    mostJoining = Math.max(mostJoining, joining.length);
    return false;
  });
  expect(countCopies()).toEqual([12, 12, 12, 12]);
  expect(mostJoining).toBe(4);

  second.take({ kind: 'vacate' });
  cluster.run(30_000);
  expect(countCopies()).toEqual([16, 0, 16, 16]);

  third.crash();
  cluster.run(60_000);
  expect(countCopies()).toEqual([16, 0, 16]);
  first.take({ kind: 'evict', request: 1, target: third.replica.peerId });
  cluster.run(30_000);
  expect(countCopies()).toEqual([24, 0, 24]);
  // The creation, the join, the decommission and the eviction each publish one layout.
  expect(first.replica.core.placement.catalog.getLayout(definition)?.revision).toBe(4);
});

test('two peers that keep disagreeing about the candidates publish less and less often', () => {
  const cluster = new CatalogCluster();
  const first = cluster.add();
  const second = cluster.add();
  cluster.run(2_000);
  second.replica.core.placement.listShardCandidates = () => [
    { peer: second.replica.peerId, zone: undefined },
  ];
  const definition = cluster.change(first, { do: 'create', name: 'events', policy: 'lww', shards: 2 });
  cluster.run(1_200_000);
  const revision = first.replica.core.placement.catalog.getLayout(definition)?.revision;
  expect(revision).toBeGreaterThan(2);
  expect(revision).toBeLessThan(15);
});
