import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const PEERS = 5;
const LINKS = 10;
const PINGS_PER_MINUTE = 12;
const MAX_ROUNDS_PER_MINUTE = 8;

/** Builds a converged, idle full mesh of five peers with some data. */
function buildMesh(seed: number): World {
  const world = new World(seed);
  const first = world.addPeer();
  for (let i = 1; i < PEERS; i++) world.addPeer({ peers: [first.url] });
  for (let i = 0; i < 50; i++) {
    (world.random.pick(world.peers) as SimPeer).set(`k${i % 20}`, `v${i}`);
    world.run(world.now + 50);
  }
  world.run(world.now + MINUTE_MS);
  return world;
}

/** Runs one minute and counts the messages by type. */
function runOneMinute(world: World): Map<string, number> {
  const before = new Map(world.network.sent);
  world.run(world.now + MINUTE_MS);
  const sent = new Map<string, number>();
  for (const [kind, total] of world.network.sent) {
    const count = total - (before.get(kind) ?? 0);
    if (count > 0) sent.set(kind, count);
  }
  return sent;
}

describe('an idle cluster', () => {
  test('sends only pings and occasional digests, and handles few turns', () => {
    const world = buildMesh(1);
    expect(world.isConverged).toBe(true);
    expect(world.network.size).toBe(LINKS);
    const steps = world.steps;
    const sent = runOneMinute(world);
    expect([...sent.keys()].sort()).toEqual(['digest', 'ping', 'pong', 'same']);
    // One ping per direction every 5 s, and one anti-entropy round per peer every 7.5 to 15 s.
    expect(sent.get('ping')).toBeLessThanOrEqual(LINKS * 2 * PINGS_PER_MINUTE);
    expect(sent.get('digest')).toBeLessThanOrEqual(PEERS * MAX_ROUNDS_PER_MINUTE);
    expect(world.steps - steps).toBeLessThan(1000);
  });

  test('does not request deferred writes repeatedly', () => {
    const world = buildMesh(2);
    const [ahead] = world.peers as [SimPeer];
    // Restart without links, because neighbours would reveal that the clock is wrong.
    ahead.crash();
    ahead.start();
    ahead.options.skewMs = 2 * HOUR_MS;
    ahead.set('from', 'the future');
    ahead.options.skewMs = 0;
    const holders = (): number => world.peers.filter((peer) => peer.bucket.deferred.size > 0).length;
    // It can take minutes until all peers have deferred the write. Each peer must first run anti-entropy with
    // the writer, but peers pick their anti-entropy partners at random.
    expect(world.run(world.now + 3 * MINUTE_MS, () => holders() === 4)).toBe(true);
    const sent = runOneMinute(world);
    expect(sent.get('deltaRequest') ?? 0).toBe(0);
    expect(sent.get('vectors') ?? 0).toBeLessThanOrEqual(PEERS * MAX_ROUNDS_PER_MINUTE * 2);
    // Other writes still replicate. The deferred write is applied once the clocks reach its timestamp.
    for (const peer of world.peers) peer.set('mine', peer.url);
    world.run(world.now + MINUTE_MS);
    world.skipTime(2 * HOUR_MS);
    expect(world.run(world.now + MINUTE_MS, () => world.isConverged)).toBe(true);
  });

  test('does not redial rapidly after a peer is removed', () => {
    const world = buildMesh(3);
    const [a, b] = world.peers as [SimPeer, SimPeer];
    a.take({ kind: 'removePeer', request: 1, target: b.url });
    world.run(world.now + MINUTE_MS);
    const { dials } = world.network;
    world.run(world.now + MINUTE_MS);
    // The redial backoff is at most 5 s in the simulation, and jitter can shorten it to a quarter of that.
    expect(world.network.dials - dials).toBeLessThanOrEqual(60);
    const linkedIds = [...a.replica.core.links.values()].map((link) => link.hello?.peer);
    expect(linkedIds).not.toContain(b.replica.peerId);
  });

  test('replaces half-open links without a storm of dials', () => {
    const world = buildMesh(4);
    const { dials } = world.network;
    for (let i = 0; i < LINKS; i++) world.network.halfOpen(i);
    world.run(world.now + 20_000);
    expect(world.network.size).toBe(LINKS);
    expect(world.network.dials - dials).toBeLessThan(40);
  });
});
