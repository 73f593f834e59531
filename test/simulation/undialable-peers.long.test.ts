import { expect, test } from '@jest/globals';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';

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

test('when half of the peers in a partial view cannot be dialled, all peers keep their links and receive every write', () => {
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
});
