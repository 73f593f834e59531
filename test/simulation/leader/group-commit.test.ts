import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

const write = (key: string, { leaderOnlyAck = false } = {}): LeaderCommand => ({
  do: 'write',
  ops: [{ key, value: '1' }],
  leaderOnlyAck,
});

/** Starts three voters with a fixed one-way network delay, and with flushes of 1 ms. */
function start(delayMs: number): { cluster: LeaderCluster; leader: SimPeer } {
  const cluster = new LeaderCluster(1, { delayMs: [delayMs, delayMs] });
  for (let i = 0; i < 3; i++) cluster.add([0, 1, 2], { flushMs: [1, 1] });
  cluster.within(1_000);
  return { cluster, leader: cluster.leaders[0] as SimPeer };
}

/** Sends each command in its own turn. Returns the milliseconds until each response, in order of arrival. */
function measureLatencies(cluster: LeaderCluster, leader: SimPeer, commands: LeaderCommand[]): number[] {
  const { world } = cluster;
  const sentAt = world.now;
  const latencies: number[] = [];
  for (const command of commands) {
    cluster.send(leader, command, (outcome) => {
      expect(outcome).toHaveProperty('rows');
      latencies.push(Math.round(world.now - sentAt));
    });
  }
  cluster.within(500, () => latencies.length === commands.length);
  return latencies;
}

test('writes that arrive during a round share the next round, which starts at the commit', () => {
  const { cluster, leader } = start(1);
  const { flushes } = leader.replica.core;
  const commands = ['a', 'b', 'c', 'd'].map((key) => write(key));
  // A round takes 3 ms: the delay in each direction, and a flush.
  expect(measureLatencies(cluster, leader, commands)).toEqual([3, 6, 6, 6]);
  expect(leader.replica.core.flushes - flushes).toBe(2);
});

test('on a slow network, a write waits at most 10 ms for its round', () => {
  const { cluster, leader } = start(20);
  expect(measureLatencies(cluster, leader, [write('a'), write('b')])).toEqual([41, 51]);
});

test('a write with a leader-only ack enters the log without waiting for the previous round', () => {
  const { cluster, leader } = start(20);
  const { log } = getRaftGroup(leader).context;
  cluster.send(leader, write('a'));
  cluster.send(leader, write('b', { leaderOnlyAck: true }));
  expect(log.lastIndex - log.commitIndex).toBe(2);
});
