import { expect, test } from '@jest/globals';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { sampleRows, isLong, longTest } from '../tools/long.ts';

/** Returns each running peer's neighbours. A link counts only if it is active at both ends. */
function buildGraph(world: World): Map<SimPeer, SimPeer[]> {
  const byId = new Map(world.running.map((peer) => [peer.replica.peerId, peer]));
  const listLinked = (peer: SimPeer): SimPeer[] => {
    const ids = activeLinks(peer.replica.core).flatMap(({ hello }) => hello?.peer ?? []);
    return ids.flatMap((id) => byId.get(id) ?? []);
  };
  const listMutual = (peer: SimPeer): SimPeer[] =>
    listLinked(peer).filter((neighbour) => listLinked(neighbour).includes(peer));
  return new Map(world.running.map((peer) => [peer, listMutual(peer)]));
}

/** Returns the distance from the first peer to each reachable peer. */
function distances(graph: ReadonlyMap<SimPeer, readonly SimPeer[]>): number[] {
  const [first] = graph.keys();
  if (!first) return [];
  const reached = new Map([[first, 0]]);
  // Breadth-first search: the loop also visits the peers that it adds.
  for (const [peer, distance] of reached) {
    for (const other of graph.get(peer) ?? []) {
      if (!reached.has(other)) reached.set(other, distance + 1);
    }
  }
  return [...reached.values()];
}

/** Builds a cluster whose peers join one at a time, each through a random earlier peer. */
function buildCluster(size: number, seed: number): World {
  const world = new World(seed);
  for (let i = 0; i < size; i++) {
    const seedPeer = world.random.pick(world.peers);
    world.addPeer({ peers: seedPeer ? [seedPeer.url] : [], settings: { fullMeshMaxPeers: 10 } });
    world.run(world.now + 100);
  }
  return world;
}

/** Asserts the connectivity and degrees expected of a stable partial view. */
function expectViews(world: World): void {
  const graph = buildGraph(world);
  const degrees = [...graph.values()].map((others) => others.length);
  expect(distances(graph)).toHaveLength(world.running.length);
  // A random graph of degree 4.5 reaches 120 peers in 3.5 steps on average.
  expect(Math.max(...distances(graph))).toBeLessThanOrEqual(7);
  expect(Math.min(...degrees)).toBeGreaterThanOrEqual(4);
  expect(Math.max(...degrees)).toBeLessThanOrEqual(8);
  const mean = degrees.reduce((sum, degree) => sum + degree, 0) / degrees.length;
  expect(mean).toBeGreaterThanOrEqual(4);
  expect(mean).toBeLessThan(5.5);
}

function crash(world: World, count: number): void {
  const victims = [...world.running];
  world.random.shuffle(victims);
  for (const peer of victims.slice(0, count)) peer.crash();
}

longTest('120 peers keep a few links each, and recover when 50% and then 80% of them crash', () => {
  const world = buildCluster(120, 1);
  world.run(world.now + 10_000);
  expectViews(world);
  crash(world, 60);
  world.run(world.now + 3_000);
  expectViews(world);
  crash(world, 48);
  world.run(world.now + 5_000);
  expectViews(world);
});

test('a full mesh of the maximum size forms completely when all peers dial at the same time', () => {
  for (const seed of sampleRows([2, 3], 1)) {
    const world = new World(seed);
    for (let i = 0; i <= 12; i++) {
      const peers = Array.from({ length: i }, (_, earlier) => buildPeerUrl(earlier));
      world.addPeer({ peers, settings: { fullMeshMaxPeers: 12, activeViewSize: 4 }, durable: false });
    }
    const isWhole = (): boolean =>
      world.peers.every(({ replica }) => activeLinks(replica.core).length === 12);
    expect(world.run(60_000, isWhole)).toBe(true);
    world.run(world.now + 60_000);
    expect(isWhole()).toBe(true);
  }
});

test('in a partial view, a seed peer that starts last and dials no peer is soon linked', () => {
  const seedCount = isLong ? 5 : 1;
  for (const late of [200, 3_000, 60_000]) {
    for (let seed = 1; seed <= seedCount; seed++) {
      const world = new World(seed);
      const settings = { fullMeshMaxPeers: 2, activeViewSize: 3 };
      const peers = Array.from({ length: 8 }, (_, i) => buildPeerUrl(i));
      for (let i = 0; i < 7; i++) world.addPeer({ peers, settings, durable: false });
      world.run(late);
      const last = world.addPeer({ settings, durable: false });
      const isLinked = (): boolean => activeLinks(last.replica.core).length > 0;
      // 15 s is the longest interval between two dials of the same address.
      expect(world.run(late + 15_000, isLinked)).toBe(true);
    }
  }
});
