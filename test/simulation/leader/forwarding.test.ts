import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import type { LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import { ELECTION_MS, getRaftGroup, LeaderCluster } from './cluster.ts';

const write = (value: string): LeaderCommand => ({
  do: 'write',
  ops: [{ key: 'a', value }],
  leaderOnlyAck: false,
});

/** Forwards a command from a follower, and breaks every link before the command reaches the leader. */
function forwardOverBrokenLink(command: LeaderCommand): unknown {
  const cluster = new LeaderCluster(1, { delayMs: [5, 5] });
  for (let i = 0; i < 3; i++) cluster.add([0, 1, 2]);
  cluster.within(1_000);
  const follower = cluster.world.peers.find((peer) => peer !== cluster.leaders[0]) as SimPeer;
  let outcome: unknown;
  cluster.send(follower, command, (result) => (outcome = result));
  for (let i = 0; i < 3; i++) cluster.world.network.breakLink(i);
  cluster.within(2_000, () => outcome !== undefined);
  return outcome;
}

test('a follower forwards a read again after it loses its link to the leader', () => {
  expect(forwardOverBrokenLink({ do: 'read' })).toEqual({});
});

test('a follower does not forward a write again, because the leader may have received it', () => {
  expect(forwardOverBrokenLink(write('1'))).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

describe('a voter that is paused for longer than the election timeout', () => {
  function startCluster() {
    const cluster = new LeaderCluster(1, { delayMs: [5, 5] });
    const [leader, second, third] = Array.from({ length: 3 }, () => cluster.add([0, 1, 2]));
    cluster.within(2_000);
    expect(cluster.leaders).toEqual([leader]);
    return { cluster, leader: leader as SimPeer, followers: [second, third] as [SimPeer, SimPeer] };
  }

  test('gets the result of a write that it has forwarded', () => {
    const { cluster, followers } = startCluster();
    const [follower] = followers;
    let outcome: unknown;
    cluster.send(follower, write('1'), (result) => (outcome = result));
    follower.stop(3 * ELECTION_MS);
    // In Node.js, the overdue timers run before the sockets are read.
    follower.take({ kind: 'wake' });
    cluster.within(2_000, () => outcome !== undefined);
    expect(outcome).toHaveProperty('rows');
  });

  test('still replaces a frozen leader, if it is paused again and again', () => {
    const { cluster, leader, followers } = startCluster();
    leader.stop(10_000);
    for (const follower of followers) follower.slowDown(60, 10_000);
    const isReplaced = (): boolean => cluster.leaders.some((peer) => peer !== leader);
    expect(cluster.within(1_200, isReplaced)).toBe(true);
  });
});

describe('a call that reaches a former leader', () => {
  function startCluster() {
    const cluster = new LeaderCluster(1, { delayMs: [5, 5] });
    const peers = Array.from({ length: 4 }, () => cluster.add([0, 1, 2]));
    cluster.within(2_000);
    const [leader, second, third, nonVoter] = peers as [SimPeer, SimPeer, SimPeer, SimPeer];
    expect(cluster.leaders.map(({ index }) => index)).toEqual([0]);
    const outcomes: string[] = [];
    const send = (peer: SimPeer, command: LeaderCommand): void =>
      cluster.send(peer, command, (outcome) => outcomes.push(outcome instanceof Error ? outcome.code : 'OK'));
    return { cluster, leader, followers: [second, third], nonVoter, outcomes, send };
  }

  /** The followers stall, as on an overloaded machine. This returns as soon as the leader has stepped down. */
  function stall({ world }: LeaderCluster, leader: SimPeer, followers: readonly SimPeer[]): void {
    for (const follower of followers) follower.stop(3 * ELECTION_MS);
    expect(world.run(world.now + 1_000, () => getRaftGroup(leader).role !== 'leader')).toBe(true);
  }

  test.each([
    ['before', 0],
    ['after', 40],
  ])('waits for the election, if it starts %s its peer has heard of the step-down', (_, delayMs) => {
    const { cluster, leader, followers, nonVoter, outcomes, send } = startCluster();
    stall(cluster, leader, followers);
    cluster.within(delayMs);
    send(nonVoter, write('1'));
    send(nonVoter, write('2'));
    send(nonVoter, { do: 'read' });
    cluster.within(2_000);
    expect(outcomes).toEqual(['OK', 'OK', 'OK']);
    expect(nonVoter.view.get(BUCKET, 'a')).toMatchObject([{ value: '2' }]);
  });

  test('is not repeated after that peer is elected again and has executed a later call', () => {
    const { cluster, leader, followers, nonVoter, outcomes, send } = startCluster();
    const { network } = cluster.world;
    // The former leader wins the next election, because its log is the longest.
    for (const follower of followers) follower.crash();
    cluster.send(leader, write('0'));
    stall(cluster, leader, []);
    followers[0]?.start();
    send(nonVoter, write('1'));
    cluster.world.run(cluster.world.now + 2);
    network.lagBetween(nonVoter, leader, 700, 1);
    send(nonVoter, write('2'));
    cluster.within(2_000);
    expect(outcomes).toEqual(['NOT_LEADER', 'OK']);
    expect(nonVoter.view.get(BUCKET, 'a')).toMatchObject([{ value: '2' }]);
  });

  test('is not repeated after a later write whose outcome is unknown', () => {
    const { cluster, leader, followers, nonVoter, outcomes, send } = startCluster();
    const { network } = cluster.world;
    stall(cluster, leader, followers);
    send(nonVoter, write('1'));
    cluster.world.run(cluster.world.now + 2);
    network.lagBetween(nonVoter, leader, 700, 1);
    send(nonVoter, write('2'));
    cluster.within(50);
    leader.crash();
    cluster.within(2_000);
    expect(outcomes).toEqual(['NOT_LEADER', 'OUTCOME_UNKNOWN']);
  });

  test('moves to the new leader, if it is a local read', () => {
    const { cluster, leader, followers, outcomes, send } = startCluster();
    for (const follower of followers) cluster.world.network.partitionOneWay(leader, follower, 'hold');
    send(leader, { do: 'read' });
    cluster.within(1_000, () => getRaftGroup(leader).role !== 'leader');
    cluster.world.network.heal();
    cluster.within(2_000);
    expect(getRaftGroup(leader).role).toBe('follower');
    expect(outcomes).toEqual(['OK']);
  });
});
