import { describe, expect, test } from '@jest/globals';
import { decodeMessage } from '../../src/protocol/codec.js';
import type { PeerMessage } from '../../src/protocol/messages.js';
import { activeLinks } from '../../src/replica/core/replica-core.js';
import type { SimPeer } from '../../simulator/sim-peer.js';
import { buildPeerUrl, World } from '../../simulator/world.js';
import { sampleRows, longTest } from '../tools/long.js';

/** The only message types that a hostile "sink" peer sends. They are just enough to keep its links open. */
const KEEPALIVE_TYPES: ReadonlySet<PeerMessage['type']> = new Set([
  'hello',
  'goodbye',
  'ping',
  'pong',
  'ack',
  'peers',
]);

/** Adds "sink" peers, which connect to all other peers, cannot be dialled, and forward nothing. */
function addSinks(world: World, count: number): void {
  const peers = world.peers.map(({ url }) => url);
  const sinks = new Set<SimPeer>();
  for (let i = 0; i < count; i++) {
    sinks.add(world.addPeer({ peers, settings: { url: null, discovery: false }, durable: false }));
  }
  world.network.tamper = (from, _, bytes) => {
    if (!sinks.has(from)) return bytes;
    return KEEPALIVE_TYPES.has(decodeMessage(bytes).type) ? bytes : undefined;
  };
}

/**
 * Writes at each peer in turn. Returns the longest time for a write to reach all `peers`, in milliseconds.
 */
function measureSlowestWrite(world: World, peers: readonly SimPeer[]): number {
  let longest = 0;
  for (const [i, writer] of peers.entries()) {
    const begun = world.now;
    writer.set(`of ${i} at ${begun}`, 'x');
    const hasReachedAll = (): boolean => {
      const { vector } = writer.bucket;
      return peers.every((peer) => vector.within(peer.bucket.vector));
    };
    expect(world.run(world.now + 30_000, hasReachedAll)).toBe(true);
    longest = Math.max(longest, world.now - begun);
    world.run(world.now + 500);
  }
  return longest;
}

describe('peers that occupy links but forward nothing', () => {
  test.each(sampleRows([1, 2], 1))('do not disconnect a sparse cluster (seed %i)', (seed) => {
    const world = new World(seed);
    for (let i = 0; i < 8; i++) {
      const peers = i === 0 ? [] : [buildPeerUrl(world.random.integer(0, i - 1))];
      world.addPeer({ peers, settings: { fullMeshMaxPeers: 4, activeViewSize: 3 } });
      world.run(world.now + 300);
    }
    const honest = [...world.peers];
    world.run(20_000);
    addSinks(world, 2);
    world.run(world.now + 60_000);
    expect(measureSlowestWrite(world, honest)).toBeLessThan(500);
  });
});

longTest(
  'when half of the peers in a partial view cannot be dialled, all peers keep their links and receive every write',
  () => {
    const world = new World(4);
    for (let i = 0; i < 40; i++) {
      const isHidden = i % 2 === 1;
      // The seed is an earlier peer that can be dialled, which means one with an even index.
      const dialablePeers = Math.max(1, Math.ceil(i / 2));
      const seedUrl = buildPeerUrl(2 * world.random.integer(0, dialablePeers - 1));
      const address = isHidden ? { url: null } : {};
      world.addPeer({
        peers: i === 0 ? [] : [seedUrl],
        settings: { fullMeshMaxPeers: 12, ...address },
        durable: false,
      });
      world.run(world.now + 200);
    }
    world.run(world.now + 20_000);
    const { dials } = world.network;
    for (let i = 0; i < 30; i++) {
      world.run(world.now + 1_000);
      const links = world.peers.map(({ replica }) => activeLinks(replica.core).length);
      expect(Math.min(...links)).toBeGreaterThanOrEqual(3);
      expect(Math.max(...links)).toBeLessThanOrEqual(12);
    }
    // Peers must not keep closing existing links to make room for new ones. Each peer replaces about one link
    // per minute.
    expect(world.network.dials - dials).toBeLessThan(120);
    expect(measureSlowestWrite(world, world.peers)).toBeLessThan(500);
  },
);
