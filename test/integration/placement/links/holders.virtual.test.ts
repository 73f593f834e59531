import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../../simulator/sim-peer.ts';
import type { BucketName, PeerId } from '../../../../src/model/base/ids.ts';
import { toStoredName } from '../../../../src/model/placement/stored-names.ts';
import type { Quorum } from '../../../../src/model/quorum.ts';
import type { ReplicaReply } from '../../../../src/replica/core/inputs-and-effects.ts';
import { findLink } from '../../../../src/replica/core/replica-core.ts';
import { selectRingNeighbours } from '../../../../src/replica/overlay/ring-links.ts';
import type { ReplicaSettings } from '../../../../src/replica/replica.ts';
import { CatalogCluster, read } from '../core/cluster.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LYON = { labels: { shop: 'lyon' } };

function createOrders(cluster: CatalogCluster, at: SimPeer): BucketName {
  const name = 'orders';
  const on = ['shop=lyon'];
  const stored = toStoredName(cluster.change(at, { do: 'create', name, policy: 'lww', on }));
  cluster.run(20_000);
  return stored;
}

function addPeers(
  cluster: CatalogCluster,
  count: number,
  settings: Partial<ReplicaSettings> = {},
): SimPeer[] {
  return Array.from({ length: count }, () => cluster.add({ settings }));
}

/** Writes a key, and returns the outcome of waiting for its acks. */
function confirm(cluster: CatalogCluster, peer: SimPeer, bucket: BucketName, wanted: Quorum): unknown {
  const allReplies: ReplicaReply[] = [];
  cluster.world.observer.handled = (_peer, _input, { replies }) => {
    allReplies.push(...replies);
  };
  peer.write(bucket, { key: 'k', value: '1' });
  cluster.run(100);
  const dots = peer.getBucket(bucket).vector.clone();
  peer.take({ kind: 'confirm', request: 1, bucket, dots, wanted, withinMs: 2_000 });
  cluster.run(3_000);
  return allReplies[0]?.outcome;
}

test('ring neighbours choose each other, and connect all holders, also those that cannot be dialled', () => {
  for (const size of [1, 2, 3, 5, 9, 70]) {
    const holders = Array.from({ length: size }, (_, i) => {
      // In the larger rings, three holders in five cannot be dialled.
      const lacksUrl = i % 5 > 1 && size > 5;
      return {
        peer: String(i).padStart(3, '0') as PeerId,
        url: lacksUrl ? null : 'url',
      };
    });
    const graph = new Map(
      holders.map((holder) => {
        const neighbours = new Set(selectRingNeighbours(holders, holder.peer));
        return [holder, neighbours];
      }),
    );
    // A breadth-first search: the loop also visits the holders that it adds to the set.
    const reached = new Set(holders.slice(0, 1));
    for (const holder of reached) {
      for (const neighbour of graph.get(holder) ?? []) {
        expect(graph.get(neighbour)?.has(holder)).toBe(true);
        // At least one end of the link can be dialled.
        expect([holder.url, neighbour.url]).toContain('url');
        reached.add(neighbour);
      }
    }
    expect(reached.size).toBe(size);
    if (size <= 5) {
      for (const neighbours of graph.values()) expect(neighbours.size).toBe(size - 1);
    }
  }
});

test('the holders of a bucket link to each other in a partial view, and stay linked', () => {
  const cluster = new CatalogCluster();
  const holderIndexes = [3, 11, 19];
  const view = { fullMeshMaxPeers: 8, activeViewSize: 4 };
  const peers = Array.from({ length: 24 }, (_, i) => {
    const seeds = cluster.world.peers.slice(-1).map(({ url }) => url);
    const settings = holderIndexes.includes(i) ? { ...view, ...LYON } : view;
    const peer = cluster.add({ peers: seeds, settings });
    cluster.run(200);
    return peer;
  });
  cluster.run(30_000);
  const holders = peers.filter((_, i) => holderIndexes.includes(i));
  const orders = createOrders(cluster, holders[0] as SimPeer);
  const findLinkId = (from: SimPeer, to: SimPeer) => findLink(from.replica.core, to.replica.peerId)?.id;
  const listLinks = (): unknown[] => {
    const ids = holders.flatMap((from) => holders.map((to) => findLinkId(from, to)));
    return ids.filter((id) => id !== undefined);
  };
  const links = listLinks();
  // Each of the three links is listed at both of its ends.
  expect(links.length).toBe(6);
  expect(holders.every(({ replica }) => replica.isPartialView)).toBe(true);
  expect(confirm(cluster, holders[1] as SimPeer, orders, 'all')).toMatchObject({
    isReached: true,
    members: 3,
  });
  cluster.run(90_000);
  expect(listLinks()).toEqual(links);
}, 60_000);

test('pruning the tree of one bucket does not stop the pushes of a placed bucket', () => {
  const cluster = new CatalogCluster();
  // The writes of `default` reach c faster through b, which does not hold `orders`.
  const a = cluster.add({ discovery: false, settings: LYON });
  cluster.add({ discovery: false });
  const c = cluster.add({ discovery: false, settings: LYON });
  cluster.run(10_000);
  const orders = createOrders(cluster, a);
  cluster.world.network.lagBetween(a, c, 50, 60_000);
  for (let i = 0; i < 10; i++) {
    a.set(`k${i}`, 'v');
    cluster.run(200);
  }
  const link = findLink(a.replica.core, c.replica.peerId);
  const countPushes = (write: () => void): number => {
    const before = link?.traffic.pushesSent ?? NaN;
    write();
    cluster.run(20);
    return (link?.traffic.pushesSent ?? NaN) - before;
  };
  expect(countPushes(() => a.set('last', 'v'))).toBe(0);
  expect(countPushes(() => a.write(orders, { key: 'k', value: '1' }))).toBe(1);
});

test('lazy push and anti-entropy reach the one other holder among many neighbours', () => {
  const cluster = new CatalogCluster();
  const view = { activeViewSize: 3 };
  const peers = Array.from({ length: 14 }, (_, i) => {
    const isHolder = i === 0 || i === 7;
    const settings = isHolder ? { ...view, ...LYON } : view;
    return cluster.add({ settings });
  });
  cluster.run(10_000);
  const a = peers[0] as SimPeer;
  const b = peers[7] as SimPeer;
  const orders = createOrders(cluster, a);
  const link = findLink(a.replica.core, b.replica.peerId);
  const { counters } = a.replica.core;
  // A full send window skips the push.
  const fullWindowBytes = 2 ** 30;
  const writeWithoutPush = (key: string, forMs: number): void => {
    if (link) link.flow.sent += fullWindowBytes;
    a.write(orders, { key, value: '1' });
    cluster.run(forMs);
    if (link) {
      link.flow.sent -= fullWindowBytes;
      link.flow.lagging = false;
    }
  };
  writeWithoutPush('announced', 20);
  cluster.run(a.replica.core.options.lazyPushIntervalMs + 400);
  expect(counters.pushesDropped).toBe(1);
  expect(read(b, orders, 'announced')).toBe('1');
  const rounds = link?.traffic.rounds ?? NaN;
  cluster.run(60_000);
  expect((link?.traffic.rounds ?? NaN) - rounds).toBeGreaterThanOrEqual(6);
}, 60_000);

test('quorums and tombstone collection do not wait for peers that do not hold the bucket', () => {
  const cluster = new CatalogCluster();
  const [a, b, c] = addPeers(cluster, 3, LYON) as [SimPeer, SimPeer, SimPeer];
  const others = addPeers(cluster, 4);
  cluster.run(10_000);
  const orders = createOrders(cluster, a);
  for (const other of others) other.crash();
  expect(confirm(cluster, a, orders, 'all')).toMatchObject({ isReached: true, members: 3 });
  a.write(orders, { key: 'k', value: null });
  cluster.run(30_000);
  expect([a, b, c].map((peer) => peer.getBucket(orders).collectable)).toEqual([0, 0, 0]);
  c.crash();
  expect(confirm(cluster, a, orders, 'majority')).toMatchObject({ isReached: true, members: 3 });
  expect(confirm(cluster, a, orders, 'all')).toMatchObject({ isReached: false, members: 3 });
  a.write(orders, { key: 'k', value: null });
  cluster.run(30_000);
  expect(a.getBucket(orders).collectable).toBe(1);
});

test('the quorum of a plain config bucket counts the members that declare it', () => {
  const cluster = new CatalogCluster();
  const own = 'own' as BucketName;
  const buckets = { default: { policy: 'lww' }, own: { policy: 'lww' } } as const;
  const [a] = addPeers(cluster, 2, { buckets }) as [SimPeer];
  addPeers(cluster, 3);
  cluster.run(20_000);
  expect(confirm(cluster, a, own, 'majority')).toMatchObject({ isReached: true, members: 2 });
});

test('the only copy counts for a quorum although its peer matches no selector', () => {
  const cluster = new CatalogCluster();
  const [a] = addPeers(cluster, 3) as [SimPeer];
  cluster.run(10_000);
  const orders = createOrders(cluster, a);
  expect(confirm(cluster, a, orders, 'majority')).toMatchObject({ isReached: true, members: 1 });
});
