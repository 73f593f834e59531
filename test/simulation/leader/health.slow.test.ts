import { beforeEach, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { Leadership } from '../../../src/model/consensus/leadership.ts';
import { findWriteError } from '../../../src/runtime/inspection/find-write-error.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

let cluster: LeaderCluster;
let leader: SimPeer;
let second: SimPeer;
let third: SimPeer;
let observer: SimPeer;

beforeEach(() => {
  cluster = new LeaderCluster(1);
  const add = (): SimPeer => cluster.add([0, 1, 2]);
  leader = add();
  second = add();
  third = add();
  observer = add();
  cluster.within(2_000);
  for (const peer of cluster.world.peers) {
    expect(view(peer)).toMatchObject({ leader: { id: leader.replica.peerId } });
  }
});

const view = (peer: SimPeer): Leadership => getRaftGroup(peer).leadership;
const getNamedLeader = (peer: SimPeer): string | undefined =>
  (view(peer).leader ?? view(peer).presumedLeader)?.id;

test('every peer reports how many more voters may fail', () => {
  expect([leader, second, observer].map((peer) => view(peer).failureTolerance)).toEqual([1, 1, 1]);
  third.crash();
  cluster.within(2_000);
  for (const peer of [leader, second, observer]) {
    expect(view(peer)).toMatchObject({ failureTolerance: 0, warning: expect.stringContaining(third.url) });
  }
  second.crash();
  cluster.within(2_000);
  expect(view(leader)).toMatchObject({
    failureTolerance: -1,
    warning: expect.stringContaining('--recover-quorum'),
  });
});

test('a non-voter reports no leader when the voters cannot reach each other', () => {
  const { network } = cluster.world;
  const voters = [leader, second, third];
  for (const from of voters) {
    for (const to of voters) {
      if (from !== to) network.partition(from, to);
    }
  }
  cluster.within(3_000);
  expect(cluster.leaders).toEqual([]);
  expect(view(observer).leader).toBeNull();
  network.heal();
  expect(cluster.within(20_000, () => view(observer).leader !== null)).toBe(true);
});

test('a non-voter reports no leader when it is partitioned from the voters', () => {
  cluster.world.network.split(new Set([observer]));
  cluster.within(3_000);
  // The observer reaches no voter, which is two fewer than a majority.
  expect(view(observer)).toMatchObject({ leader: null, failureTolerance: -2 });
});

test('a non-voter does not report the stored leader after a restart', () => {
  for (const peer of cluster.world.peers) peer.leave();
  observer.start();
  cluster.within(100);
  expect(view(observer).leader).toBeNull();
});

test('a non-voter in a large cluster only presumes the leader without a link to it', () => {
  cluster = new LeaderCluster(1);
  const peers = Array.from({ length: 20 }, () =>
    cluster.add([0], { settings: { fullMeshMaxPeers: 6, activeViewSize: 4 } }),
  );
  cluster.within(30_000);
  const [voter, ...others] = peers as [SimPeer, ...SimPeer[]];
  expect(others.some((peer) => view(peer).voters[0]?.linked === false)).toBe(true);
  for (const peer of others) {
    expect(getNamedLeader(peer)).toBe(voter.replica.peerId);
    const { leader: confirmedLeader, voters } = view(peer);
    const isConfirmed = confirmedLeader !== null;
    expect(isConfirmed).toBe(voters[0]?.linked);
    expect(view(peer).failureTolerance).toBe(0);
  }
  voter.crash();
  const isLeaderForgotten = (): boolean => others.every((peer) => getNamedLeader(peer) === undefined);
  expect(cluster.within(30_000, isLeaderForgotten)).toBe(true);
});

test('without discovery, a non-voter only presumes a leader whose address is not among its seeds', () => {
  cluster = new LeaderCluster(1);
  const voter = cluster.add([0], { discovery: false });
  const neighbour = cluster.add([0], { discovery: false, peers: [voter.url] });
  const distant = cluster.add(undefined, { discovery: false, peers: [neighbour.url], forward: false });
  cluster.within(5_000);
  expect(view(distant)).toMatchObject({
    leader: null,
    presumedLeader: { id: voter.replica.peerId },
    voters: [{ linked: false, state: 'up' }],
  });
  const conditions = { core: distant.replica.core, storeError: undefined, now: 0, wall: 0 };
  expect(findWriteError(conditions, 'default', view(distant))?.message).toContain('no link to the leader');
  neighbour.leave();
  cluster.within(100);
  expect(getNamedLeader(distant)).toBeUndefined();
  neighbour.start();
  expect(cluster.within(5_000, () => getNamedLeader(distant) !== undefined)).toBe(true);
  voter.crash();
  expect(cluster.within(30_000, () => getNamedLeader(distant) === undefined)).toBe(true);
});

test('a non-voter reports a write error while it cannot dial the leader', () => {
  const waitMs = 10_000;
  cluster = new LeaderCluster(1);
  const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
  leader = cluster.add([0], { settings });
  const others = Array.from({ length: 9 }, () => cluster.add([0], { settings }));
  cluster.within(waitMs);
  const distant = others.find((peer) => getRaftGroup(peer).leadership.presumedLeader) as SimPeer;
  const conditions = { core: distant.replica.core, storeError: undefined, now: 0, wall: 0 };
  const getCode = (): string | undefined => findWriteError(conditions, 'default', view(distant))?.code;
  expect(getCode()).toBeUndefined();
  cluster.world.network.partition(leader, distant);
  const lock = { do: 'lock', mode: 'exclusive', ttlMs: 100, waitMs: 0, waitedMs: 0, by: 'test' } as const;
  expect(cluster.execute(distant, { ...lock, name: 'job', id: 'test' })).toMatchObject({
    code: 'NOT_LEADER',
  });
  cluster.within(4 * waitMs, () => getCode() !== undefined);
  expect(getCode()).toBe('NOT_LEADER');
  cluster.world.network.heal();
  cluster.within(waitMs, () => getCode() === undefined);
  expect(getCode()).toBeUndefined();
});
