import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl, World } from '../../../simulator/world.ts';
import { backUp, restartEmpty } from './simulated-backup.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SEEDS = Array.from({ length: 20 }, (_, i) => i + 1);

const has = (peer: SimPeer, key: string): boolean => {
  const [entry] = peer.view.get(BUCKET, key);
  return typeof entry?.value === 'string';
};
const listRefused = (peer: SimPeer): string[] =>
  peer.replica.overlay.refusedPeers.list.map(({ name }) => name);

/** Starts peers that each dial the one before them. The key `lost` is newer than the backup. */
function startChain(seed: number, length: number, { discovery = true } = {}) {
  const world = new World(seed, { network: { delayMs: [1, 40] } });
  const peers = Array.from({ length }, (_, i) => {
    const seeds = i === 0 ? [] : [buildPeerUrl(i - 1)];
    return world.addPeer({ peers: seeds, discovery });
  }) as [SimPeer, SimPeer, SimPeer, SimPeer];
  const wait = (ms: number): boolean => world.run(world.now + ms);
  peers[0].setAll(['kept', 'deleted'], 'old');
  wait(2000);
  const restore = backUp(peers[0], world.time);
  peers[0].set('lost', 'old');
  wait(1000);
  return { world, peers, wait, restore };
}

test('a survivor and the rebuilt peers refuse each other until the survivor is emptied', () => {
  const { world, peers, wait, restore } = startChain(1, 3);
  const [survivor, rebuilt, empty] = peers;
  restore(rebuilt);
  empty.wipe();
  wait(10_000);
  expect(has(rebuilt, 'kept')).toBe(true);
  expect(has(rebuilt, 'lost')).toBe(false);
  expect(listRefused(survivor)).toEqual([rebuilt.url]);
  expect(listRefused(rebuilt)).toEqual([survivor.url]);
  restartEmpty(survivor);
  wait(10_000);
  empty.start();
  expect(world.run(world.now + 20_000, () => world.isConverged)).toBe(true);
  expect(peers.flatMap(listRefused)).toEqual([]);
  // The members of the lost cluster do not delay the collection of a tombstone.
  rebuilt.delete('deleted');
  wait(30_000);
  expect(peers.map(({ bucket }) => bucket.collectable)).toEqual([0, 0, 0]);
});

test('a peer stops reporting a survivor that is gone', () => {
  const { peers, wait, restore } = startChain(1, 2);
  restore(peers[1]);
  wait(10_000);
  peers[0].crash();
  expect(listRefused(peers[1])).toHaveLength(1);
  wait(40_000);
  expect(listRefused(peers[1])).toEqual([]);
});

test.each(SEEDS)('empty peers do not bridge two generations (seed %i)', (seed) => {
  const { world, peers, wait, restore } = startChain(seed, 4, { discovery: false });
  const [survivor, left, right, rebuilt] = peers;
  for (const peer of peers) peer.crash();
  for (const peer of [left, right]) restartEmpty(peer);
  // The empty peers are linked with each other when the two generations reach them.
  wait(1000);
  survivor.start();
  left.request({ kind: 'addPeer', url: survivor.url });
  wait(world.random.integer(0, 60));
  restore(rebuilt);
  wait(20_000);
  for (const peer of peers) {
    expect(has(peer, 'kept')).toBe(true);
    const isInOldGeneration = peer.replica.core.generation === undefined;
    expect(has(peer, 'lost')).toBe(isInOldGeneration);
  }
});

test('peers that restore different backups refuse each other', () => {
  const { world, peers, wait, restore } = startChain(1, 2);
  const restoreLaterBackup = backUp(peers[0], world.time, 'c');
  restoreLaterBackup(peers[0]);
  restore(peers[1]);
  wait(10_000);
  expect(has(peers[1], 'lost')).toBe(false);
  expect(peers.map((peer) => listRefused(peer).length)).toEqual([1, 1]);
});

test('a new peer that writes before its first handshake joins, and keeps the generation after a crash', () => {
  const { world, peers, wait, restore } = startChain(1, 2);
  const [rebuilt, added] = peers;
  restore(rebuilt);
  restartEmpty(added);
  added.set('early', 'new');
  wait(2000);
  added.crash();
  added.start();
  expect(added.replica.core.generation).toEqual(rebuilt.replica.core.generation);
  expect(world.isConverged).toBe(true);
  expect(has(rebuilt, 'early')).toBe(true);
  expect(rebuilt.hasLogged('link-refused')).toBe(false);
});

test('the only peer of the old cluster is a survivor, although it has only its own writes', () => {
  const { world, peers, wait, restore } = startChain(1, 1);
  const rebuilt = world.addPeer({ peers: [peers[0].url] });
  restore(rebuilt);
  wait(5000);
  expect(has(rebuilt, 'lost')).toBe(false);
  expect(listRefused(rebuilt).length).toBe(1);
});

test('a peer that loads the backup again much later brings no deleted key back', () => {
  const { world, peers, wait, restore } = startChain(1, 3);
  for (const peer of peers) restore(peer);
  peers[0].delete('deleted');
  wait(30_000);
  expect(peers[0].bucket.collectable).toBe(0);
  restore(peers[1]);
  expect(world.run(world.now + 30_000, () => world.isConverged)).toBe(true);
  expect(peers.map((peer) => has(peer, 'deleted'))).toEqual([false, false, false]);
});
