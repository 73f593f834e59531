import { describe, expect, test } from '@jest/globals';
import { encodeMessage } from '../../src/protocol/codec.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { MAX_ATTEMPT_MS } from '../../src/services/call-waits.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../simulator/world.ts';

/**
 * For each peer, the indexes of its seed peers. Discovery is off, so peers connect only to their seed peers.
 */
const TOPOLOGIES: Readonly<Record<string, readonly (readonly number[])[]>> = {
  line: [[], [0], [1], [2], [3]],
  ring: [[], [0], [1], [2], [3, 0]],
  star: [[], [0], [0], [0], [0]],
  triangle: [[], [0], [0, 1]],
  mesh: [[], [0], [0, 1], [0, 1, 2], [0, 1, 2, 3]],
};

function build(topology: readonly (readonly number[])[], seed: number): World {
  const world = new World(seed);
  for (const seeds of topology) {
    const peers = seeds.map((i) => (world.peers[i] as SimPeer).url);
    world.addPeer({ peers, discovery: false });
  }
  world.run(world.now + 5_000);
  return world;
}

/** Returns the number of `push` messages and delta entries sent in each direction of each link. */
const readTraffic = (world: World): { pushes: number; deltas: number }[] =>
  world.peers.flatMap(({ replica }) =>
    activeLinks(replica.core).map(({ traffic }) => ({
      pushes: traffic.pushesSent,
      deltas: traffic.deltasSent,
    })),
  );

describe.each(Object.entries(TOPOLOGIES))('%s', (_, topology) => {
  const links = topology.reduce((sum, seeds) => sum + seeds.length, 0);

  test.each([1, 2, 3])(
    'a write reaches every peer and crosses each link at most once per direction (seed %i)',
    (seed) => {
      const world = build(topology, seed);
      expect(world.network.size).toBe(links);
      const before = readTraffic(world);
      (world.peers[seed % topology.length] as SimPeer).set('key', 'value');
      expect(world.run(world.now + 2_000, () => world.isConverged)).toBe(true);
      world.run(world.now + 2_000);
      const after = readTraffic(world);
      expect(after).toHaveLength(2 * links);
      for (const { pushes } of after) expect(pushes).toBeLessThanOrEqual(1);
      // Every peer except the writer received a `push` message.
      const pushes = after.reduce((sum, row) => sum + row.pushes, 0);
      expect(pushes).toBeGreaterThanOrEqual(topology.length - 1);
      expect(after.map(({ deltas }) => deltas)).toEqual(before.map(({ deltas }) => deltas));
      // Many anti-entropy rounds later, no further writes have been sent.
      const { sent } = world.network;
      const digests = sent.get('digest') ?? 0;
      world.run(world.now + 300_000);
      expect((sent.get('digest') ?? 0) - digests).toBeGreaterThan(10 * links);
      expect(readTraffic(world)).toEqual(after);
    },
  );
});

test('new peers with one seed join the full mesh within seconds', () => {
  const world = new World(5);
  const first = world.addPeer();
  for (let i = 0; i < 7; i++) world.addPeer({ peers: [first.url] });
  const isMesh = (): boolean =>
    world.peers.every(({ replica }) => activeLinks(replica.core).length === world.peers.length - 1);
  expect(world.run(5_000, isMesh)).toBe(true);
  world.addPeer({ peers: [(world.peers[3] as SimPeer).url] });
  expect(world.run(world.now + 5_000, isMesh)).toBe(true);
});

test('a peer that a prune has cut off gets the next write before its sessions time out', () => {
  const world = build([[], [0], [1]], 1);
  const [writer, relay, last] = world.peers as [SimPeer, SimPeer, SimPeer];
  writer.set('first', '1');
  world.run(world.now + 20_000);
  // Concurrent prunes of two links have the same effect.
  const prune = encodeMessage({ type: 'prune', writerIds: [writer.replica.core.writerId] });
  for (const { id } of activeLinks(last.replica.core)) world.network.send(last, id, prune);
  world.run(world.now + 100);
  expect(relay.replica.core.counters.prunesReceived).toBe(1);

  writer.set('second', '1');
  const hasArrived = (): boolean => last.view.get(BUCKET, 'second').length > 0;
  expect(world.run(world.now + 0.6 * MAX_ATTEMPT_MS, hasArrived)).toBe(true);
});
