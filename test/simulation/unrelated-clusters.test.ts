import { describe, expect, test } from '@jest/globals';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl, World } from '../../simulator/world.ts';
import { decodeMessage, encodeMessage } from '../../src/protocol/codec.ts';

/** Several dials with the longest backoff. */
const REDIALS_MS = 20_000;

const has = (peer: SimPeer, key: string): boolean => peer.view.get(BUCKET, key).length > 0;
const wait = (world: World, ms = REDIALS_MS): boolean => world.run(world.now + ms);
const converge = (world: World): boolean => world.run(world.now + 3 * REDIALS_MS, () => world.isConverged);
const listRefusals = (peer: SimPeer): string[] =>
  peer.replica.overlay.refusedPeers.list.map(({ code }) => code);

/** Starts peers that each dial the one before them, and writes `key`. */
function startChain(world: World, key: string, length: number, options: Partial<SimPeerOptions> = {}) {
  const first = world.peers.length;
  const peers = Array.from({ length }, (_, i) =>
    world.addPeer({ ...options, peers: i === 0 ? [] : [buildPeerUrl(first + i - 1)] }),
  ) as [SimPeer, SimPeer, SimPeer];
  peers[0].set(key, '1');
  wait(world, 8_000);
  return peers;
}

/** Stops `former`, and lets `successor` answer at its address. */
function takeAddress(world: World, former: SimPeer, successor: SimPeer): void {
  const peerAt = world.peerAt.bind(world);
  former.crash();
  world.peerAt = (url) => (url === former.url ? successor : peerAt(url));
}

describe.each([
  ['on disk', { durable: true }],
  ['in memory', { durable: false }],
])('a cluster %s', (_, options) => {
  function startClusters() {
    const world = new World(1);
    const shop = startChain(world, 'shop', 3, options);
    const blog = startChain(world, 'blog', 2, options);
    takeAddress(world, shop[0], blog[1]);
    wait(world);
    return { world, shop, blog };
  }

  test('refuses another cluster at the address of a former neighbour', () => {
    const { shop, blog } = startClusters();
    expect(shop.slice(1).some((peer) => has(peer, 'blog'))).toBe(false);
    expect(blog.some((peer) => has(peer, 'shop'))).toBe(false);
    expect(listRefusals(shop[1])).toEqual(['CLUSTER_MISMATCH']);
    expect(listRefusals(blog[1])).toEqual(['CLUSTER_MISMATCH', 'CLUSTER_MISMATCH']);
    // With an address of the shop, the blog would dial a peer that it has never met.
    expect(blog.some((peer) => peer.replica.core.addresses.get(shop[1].url))).toBe(false);
  });

  test('merges with that cluster after addPeer at one of its peers', () => {
    const { world, shop, blog } = startClusters();
    shop[1].request({ kind: 'addPeer', url: shop[0].url });
    wait(world, 3 * REDIALS_MS);
    expect(has(shop[2], 'blog')).toBe(true);
    expect(has(blog[0], 'shop')).toBe(true);
    expect(world.running.flatMap(listRefusals)).toEqual([]);
  });

  test('takes back neighbours that lost their data, met each other first, and have written', () => {
    const world = new World(1);
    const [first, second, survivor] = startChain(world, 'old', 3, options);
    survivor.stop(10_000);
    for (const peer of [first, second]) {
      peer.wipe();
      peer.start();
    }
    first.set('new', '1');
    wait(world);
    expect(converge(world)).toBe(true);
    expect(has(survivor, 'new')).toBe(true);
  });
});

test('the refusal survives a restart of both peers', () => {
  const world = new World(1);
  const [former, shop] = startChain(world, 'shop', 2);
  const [other, blog] = startChain(world, 'blog', 2);
  takeAddress(world, former, blog);
  wait(world);
  for (const peer of [shop, blog, other]) peer.crash();
  for (const peer of [shop, blog]) peer.start();
  wait(world);
  expect(has(shop, 'blog')).toBe(false);
  expect(has(blog, 'shop')).toBe(false);
});

test('addPeer of a linked neighbour does not admit a later cluster at its address', () => {
  const world = new World(1);
  const [former, shop] = startChain(world, 'shop', 2);
  const [, blog] = startChain(world, 'blog', 2);
  shop.request({ kind: 'addPeer', url: former.url });
  takeAddress(world, former, blog);
  wait(world);
  expect(has(shop, 'blog')).toBe(false);
});

test('a neighbour counts as former although no dial has reached it', () => {
  const world = new World(1);
  const [, blog] = startChain(world, 'blog', 2);
  const shop = world.addPeer({ peers: [buildPeerUrl(3)] });
  const peerAt = world.peerAt.bind(world);
  world.peerAt = (url) => (url === buildPeerUrl(3) ? undefined : peerAt(url));
  const former = world.addPeer({ peers: [shop.url] });
  wait(world);
  takeAddress(world, former, blog);
  wait(world);
  expect(listRefusals(shop)).toEqual(['CLUSTER_MISMATCH']);
});

test('a lone peer with data joins at the address of a former neighbour', () => {
  const world = new World(1);
  const [former, shop] = startChain(world, 'shop', 2);
  const [lone] = startChain(world, 'lone', 1);
  takeAddress(world, former, lone);
  wait(world);
  expect(has(shop, 'lone')).toBe(true);
  expect(has(lone, 'shop')).toBe(true);
});

test('a wiped neighbour rejoins although a new peer has reached it first', () => {
  const world = new World(1);
  const [wiped, survivor] = startChain(world, 'old', 2);
  survivor.crash();
  wiped.wipe();
  wiped.start();
  const added = world.addPeer({ peers: [wiped.url] });
  wait(world, 8_000);
  survivor.start();
  wait(world);
  expect(has(added, 'old')).toBe(true);
});

test('two sites that wrote before they first met merge', () => {
  const world = new World(1);
  const [north] = startChain(world, 'north', 2);
  const south = world.addPeer();
  const gateway = world.addPeer({ peers: [south.url, north.url] });
  const peerAt = world.peerAt.bind(world);
  world.peerAt = (url) => (url === north.url ? undefined : peerAt(url));
  south.set('south', '1');
  wait(world);
  expect(has(gateway, 'north')).toBe(false);
  world.peerAt = peerAt;
  expect(converge(world)).toBe(true);
  expect(has(north, 'south')).toBe(true);
});

test('a peer of protocol 18, which lists no peers, is accepted at the address of a former neighbour', () => {
  const world = new World(1);
  const [wiped, survivor] = startChain(world, 'old', 2);
  world.network.tamper = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== 'hello' || ![from, to].includes(wiped)) return bytes;
    const older = { ...message, protocol: [18, 18] as const };
    delete older.knownPeers;
    delete older.expectsMember;
    return encodeMessage(older);
  };
  survivor.crash();
  wiped.wipe();
  wiped.start();
  wiped.set('new', '1');
  survivor.start();
  expect(converge(world)).toBe(true);
  expect(has(wiped, 'old')).toBe(true);
});
