import { beforeEach, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { getRaftGroup, LeaderCluster } from './leader/cluster.ts';

let world: World;
let first: SimPeer;
let second: SimPeer;

const within = (ms: number, done?: () => boolean): boolean => world.run(world.now + ms, done);
const addTemporary = (): SimPeer => world.addPeer({ peers: [first.url], settings: { temporary: true } });
const listAddresses = ({ replica }: SimPeer): string[] =>
  [...replica.core.addresses.active()].map(({ record }) => record.url);
const isCollected = (): boolean =>
  [first, second].every(({ bucket }) => bucket.permanentKeys + bucket.collectable === 0);

beforeEach(() => {
  world = new World(1);
  first = world.addPeer({ links: 8 });
  second = world.addPeer({ peers: [first.url] });
});

test('a crashed temporary peer leaves no member and no address, and its old disk restores no key', () => {
  const temporary = addTemporary();
  temporary.set('own', 'value');
  first.set('other', 'value');
  within(10_000);
  expect(world.isConverged).toBe(true);
  temporary.crash({ silent: true });
  first.delete('own');
  first.delete('other');
  expect(within(30_000, isCollected)).toBe(true);
  expect(first.replica.members.size).toBe(2);
  expect(listAddresses(first)).toEqual([second.url]);
  expect(listAddresses(second)).toEqual([first.url]);
  temporary.start();
  expect(temporary.bucket.permanentKeys).toBe(2);
  expect(within(30_000, () => world.isConverged)).toBe(true);
  expect(world.peers.map(({ bucket }) => bucket.permanentKeys)).toEqual([0, 0, 0]);
});

test('a member that restarts as a temporary peer stops blocking tombstone collection', () => {
  const settings = { temporary: false };
  const third = world.addPeer({ peers: [first.url], settings });
  first.set('key', 'value');
  within(10_000);
  third.leave();
  settings.temporary = true;
  third.start();
  within(5_000);
  third.crash();
  first.delete('key');
  expect(within(60_000, isCollected)).toBe(true);
});

test('the configured address of a temporary peer is not shared', () => {
  const temporary = addTemporary();
  const third = world.addPeer({ peers: [temporary.url] });
  within(10_000);
  expect(listAddresses(first).sort()).toEqual([second.url, third.url]);
});

test('a temporary peer does not share its own address in a partial view', () => {
  world = new World(1);
  const settings = { fullMeshMaxPeers: 2, activeViewSize: 3 };
  const seed = world.addPeer({ settings });
  const others = Array.from({ length: 3 }, () => world.addPeer({ peers: [seed.url], settings }));
  const permanent = [seed, ...others];
  const peers = permanent.map(({ url }) => url);
  const temporary = world.addPeer({ peers, settings: { ...settings, temporary: true } });
  within(120_000);
  expect(temporary.replica.core.isPartialView).toBe(true);
  expect(permanent.flatMap(listAddresses)).not.toContain(temporary.url);
});

test('temporary peers cause no partial view, and leave links for permanent peers', () => {
  for (let i = 0; i < 9; i++) addTemporary();
  within(10_000);
  const third = world.addPeer({ peers: [first.url] });
  third.set('key', 'value');
  within(10_000);
  const { core } = first.replica;
  expect(core.isPartialView).toBe(false);
  expect(activeLinks(core).filter(({ hello }) => !hello?.temporary)).toHaveLength(2);
  expect(world.isConverged).toBe(true);
});

test('a temporary peer becomes a voter neither by the config, nor by a change, nor by a recovery', () => {
  const settings = { temporary: true };
  const blocked = new LeaderCluster(1);
  const listed = [blocked.add([0, 1]), blocked.add([0, 1], { settings })];
  blocked.within(2_000);
  for (const peer of listed) expect(getRaftGroup(peer).leadership.warning).toContain('is temporary');

  const cluster = new LeaderCluster(1);
  const voter = cluster.add([0]);
  const temporary = cluster.add([0], { settings });
  cluster.within(2_000);
  const change = cluster.execute(temporary, { do: 'voters', peers: [temporary.replica.peerId] });
  expect(change).toMatchObject({ code: 'ARGUMENT_INVALID' });
  voter.crash();
  cluster.within(2_000);
  expect(cluster.recoverQuorum(temporary)).toMatchObject({ message: expect.stringContaining('temporary') });
});

test('a peer that was admitted as temporary cannot link as a permanent peer', () => {
  within(2_000);
  const liar = world.addPeer({ peers: [first.url] });
  const identify = (peer: SimPeer) => {
    const isGuest = peer === liar ? (true as const) : undefined;
    return { key: peer.url, url: null, isGuest };
  };
  world.network.authenticate = () => identify;
  within(10_000);
  expect(activeLinks(first.replica.core).map(({ hello }) => hello?.url)).toEqual([second.url]);
  expect(first.replica.members.size).toBe(2);
});
