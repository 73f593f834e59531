import { describe, expect, test } from '@jest/globals';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { sampleRows } from '../tools/long.ts';

const buildUrl = (i: number): string => `http://peer-${i}:1`;

describe('a cluster with more peers than the link limit', () => {
  test('replicates to a new peer when all existing peers are at the limit', () => {
    const world = new World(7);
    for (let i = 1; i <= 4; i++) world.addPeer({ peers: i > 1 ? [buildUrl(1)] : [], links: 3 });
    world.run(60_000);
    expect(world.peers.map((peer) => activeLinks(peer.replica.core).length)).toEqual([3, 3, 3, 3]);
    (world.peers[0] as SimPeer).set('a', 'x');
    world.addPeer({ peers: [1, 2, 3, 4].map(buildUrl), links: 3 });
    expect(world.run(world.now + 60_000, () => world.isConverged)).toBe(true);
  });

  test('merges two halves of a cluster that each reached the link limit while they were separate', () => {
    const world = new World(8);
    for (let i = 1; i <= 8; i++) {
      const firstOfHalf = i <= 4 ? 1 : 5;
      const peers = i === 1 ? [] : [buildUrl(firstOfHalf)];
      world.addPeer({ peers, links: 3 });
    }
    world.run(60_000);
    (world.peers[0] as SimPeer).take({ kind: 'addPeer', request: 99, url: buildUrl(5) });
    (world.peers[0] as SimPeer).set('k', 'left');
    (world.peers[5] as SimPeer).set('k', 'right');
    expect(world.run(world.now + 120_000, () => world.isConverged)).toBe(true);
  });

  test.each(sampleRows([1, 2, 3], 1))('connects twenty peers with six links each (seed %i)', (seed) => {
    const world = new World(seed);
    for (let i = 1; i <= 20; i++) {
      const peers = i === 1 ? [] : [buildUrl(world.random.integer(1, i - 1))];
      world.addPeer({ peers, links: 6 });
      world.run(world.now + 500);
    }
    world.run(world.now + 60_000);
    for (const peer of world.peers) expect(activeLinks(peer.replica.core).length).toBeLessThanOrEqual(6);
    for (const [i, peer] of world.peers.entries()) peer.set(`from ${i}`, 'x');
    expect(world.run(world.now + 60_000, () => world.isConverged)).toBe(true);
  });
});
