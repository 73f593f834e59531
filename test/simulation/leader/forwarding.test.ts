import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { BUCKET } from '../../../simulator/world.js';
import type { LeaderCommand } from '../../../src/model/consensus/leader-command-types.js';
import { ELECTION_MS, getRaftGroup, LeaderCluster } from './cluster.js';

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
  const write: LeaderCommand = { do: 'write', ops: [{ key: 'a', value: '1' }], leaderOnlyAck: false };
  expect(forwardOverBrokenLink(write)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

describe('a call that reaches a former leader', () => {
  const write = (value: string): LeaderCommand => ({
    do: 'write',
    ops: [{ key: 'a', value }],
    leaderOnlyAck: false,
  });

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
