import { beforeEach, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';

const EVICT_AFTER_MS = 600_000;

let world: World;
let seed: SimPeer;
let newcomer: SimPeer;

const within = (ms: number, done?: () => boolean): boolean => world.run(world.now + ms, done);

beforeEach(() => {
  world = new World(1);
  seed = world.addPeer();
  seed.set('key', 'old');
  within(1_000);
  seed.leave();
  newcomer = world.addPeer({ peers: [seed.url], settings: { evictAfterMs: EVICT_AFTER_MS } });
  newcomer.set('key', 'new');
  newcomer.delete('key');
  within(60_000);
});

test('a delete at a peer that has not reached its seed yet removes the older value of that seed', () => {
  seed.start();
  expect(within(60_000, () => world.isConverged)).toBe(true);
  expect(seed.bucket.permanentKeys).toBe(0);
});

test('a seed that never answers delays the collection no longer than a silent member', () => {
  expect(within(EVICT_AFTER_MS, () => newcomer.bucket.collectable === 0)).toBe(true);
});
