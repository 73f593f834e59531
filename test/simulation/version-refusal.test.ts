import { expect, test } from '@jest/globals';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { decodeMessage, encodeMessage } from '../../src/protocol/codec.ts';
import { findVersionRefusal } from '../../src/replica/overlay/version-refusal.ts';

const SETTLE_MS = 30_000;

/** Starts a cluster, and restarts its first `count` peers with a protocol that the others lack. */
function upgrade(size: number, count: number, options: Partial<SimPeerOptions> = {}): SimPeer[] {
  const world = new World(1);
  const peers = Array.from({ length: size }, (_, i) =>
    world.addPeer({ ...options, peers: i === 0 ? [] : [buildPeerUrl(0)] }),
  );
  world.run(SETTLE_MS);
  const upgraded = peers.slice(0, count);
  world.network.tamper = (from, to, bytes) => {
    if (upgraded.includes(from) === upgraded.includes(to)) return bytes;
    const message = decodeMessage(bytes);
    return message.type === 'hello' ? encodeMessage({ ...message, protocol: [99, 99] }) : bytes;
  };
  for (const peer of upgraded) {
    peer.crash();
    peer.start();
  }
  world.run(world.now + SETTLE_MS);
  return peers;
}

/** A tie stops only a starting peer. */
function judge({ replica }: SimPeer): string {
  const refusal = findVersionRefusal(replica.core);
  if (!refusal) return 'ready';
  return refusal.isOutnumbered ? 'unready' : 'tie';
}

test.each([
  [2, 1, ['tie', 'tie']],
  [3, 1, ['unready', 'ready', 'ready']],
  [3, 2, ['ready', 'ready', 'unready']],
  [4, 2, ['tie', 'tie', 'tie', 'tie']],
  [5, 2, ['unready', 'unready', 'ready', 'ready', 'ready']],
])('of %i peers with %i incompatible ones, the majority stays ready', (size, count, expected) => {
  expect(upgrade(size, count).map(judge)).toEqual(expected);
});

test('in a partial view, only the incompatible peer is not ready, although it has no seed', () => {
  const settings = { fullMeshMaxPeers: 4, activeViewSize: 3 };
  const [upgraded, ...others] = upgrade(8, 1, { settings }).map(judge);
  expect(upgraded).toBe('unready');
  expect(new Set(others)).toEqual(new Set(['ready']));
});

test('peers that have returned empty do not outnumber the peer with the data', () => {
  const last = upgrade(3, 2, { durable: false }).at(-1) as SimPeer;
  expect(judge(last)).toBe('tie');
});
