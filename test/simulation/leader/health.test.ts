import { beforeEach, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Leadership } from '../../../src/model/consensus/leadership.js';
import { assemblyOf, Stage } from './stage.js';

let stage: Stage;
let [leader, second, third, observer] = [] as unknown as [SimPeer, SimPeer, SimPeer, SimPeer];

beforeEach(() => {
  stage = new Stage(1);
  const add = (): SimPeer => stage.add([0, 1, 2]);
  [leader, second, third, observer] = [add(), add(), add(), add()];
  stage.within(2_000);
  for (const peer of stage.world.peers)
    expect(view(peer)).toMatchObject({ leader: { id: leader.replica.peerId } });
});

const view = (peer: SimPeer): Leadership => assemblyOf(peer).leadership;

test('every peer reports how many more voters may fail', () => {
  expect([leader, second, observer].map((peer) => view(peer).failureTolerance)).toEqual([1, 1, 1]);
  third.crash();
  stage.within(2_000);
  for (const peer of [leader, second, observer])
    expect(view(peer)).toMatchObject({ failureTolerance: 0, warning: expect.stringContaining(third.url) });
  second.crash();
  stage.within(2_000);
  expect(view(leader)).toMatchObject({
    failureTolerance: -1,
    warning: expect.stringContaining('--recover-quorum'),
  });
});

test('a non-voter reports no leader when the voters cannot reach each other', () => {
  const { network } = stage.world;
  const voters = [leader, second, third];
  for (const from of voters) for (const to of voters) if (from !== to) network.cut(from, to);
  stage.within(3_000);
  expect(stage.leaders).toEqual([]);
  expect(view(observer).leader).toBeNull();
  network.heal();
  expect(stage.within(20_000, () => view(observer).leader !== null)).toBe(true);
});

test('a non-voter reports no leader when it is partitioned from the voters', () => {
  stage.world.network.split(new Set([observer]));
  stage.within(3_000);
  expect(view(observer)).toMatchObject({ leader: null, failureTolerance: -2 });
});

test('a non-voter does not report the stored leader after a restart', () => {
  for (const peer of stage.world.peers) peer.leave();
  observer.start();
  stage.within(100);
  expect(view(observer).leader).toBeNull();
});

test('a non-voter in a large cluster reports the leader without a link to it', () => {
  stage = new Stage(1);
  const peers = Array.from({ length: 20 }, () =>
    stage.add([0], { settings: { fullMeshMaxPeers: 6, activeViewSize: 4 } }),
  );
  stage.within(30_000);
  const [voter, ...others] = peers as [SimPeer, ...SimPeer[]];
  expect(others.some((peer) => view(peer).voters[0]?.linked === false)).toBe(true);
  for (const peer of others)
    expect(view(peer)).toMatchObject({ leader: { id: voter.replica.peerId }, failureTolerance: 0 });
  voter.crash();
  expect(stage.within(30_000, () => others.every((peer) => view(peer).leader === null))).toBe(true);
});
