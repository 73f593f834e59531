import { expect, test } from '@jest/globals';
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl } from '../../../simulator/world.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import { ELECTION_MS, getRaftGroup, LeaderCluster } from './cluster.ts';

const NAMES = [BUCKET, 'b', 'c', 'd'];
const HEARTBEAT_MS = ELECTION_MS / 5;
const WRITE = { do: 'write', ops: [{ key: 'a', value: '1' }], leaderOnlyAck: false } as const;

const countLed = ({ replica }: SimPeer): number =>
  [...replica.raftGroups.values()].filter(({ role }) => role === 'leader').length;

/** Starts three voters. The first leads all buckets. */
function start(names = NAMES): { cluster: LeaderCluster; leader: SimPeer; followers: [SimPeer, SimPeer] } {
  const cluster = new LeaderCluster(1, { delayMs: [1, 1] });
  const bucket = { policy: 'leader', voters: [0, 1, 2].map(buildPeerUrl) } as const;
  const settings = {
    buckets: Object.fromEntries(names.map((name) => [name, bucket])),
    leader: { heartbeatMs: HEARTBEAT_MS, electionTimeoutMs: ELECTION_MS },
  };
  const add = (): SimPeer => cluster.add(undefined, { settings, flushMs: [1, 1] });
  const leader = add();
  const followers: [SimPeer, SimPeer] = [add(), add()];
  cluster.within(3 * ELECTION_MS);
  expect(countLed(leader)).toBe(names.length);
  return { cluster, leader, followers };
}

test('idle buckets share one message per voter and interval, also after a write to one of them', () => {
  const { cluster, leader, followers } = start();
  const { sent } = cluster.world.network;
  cluster.execute(leader, WRITE);
  cluster.within(ELECTION_MS);
  sent.clear();
  cluster.within(30 * HEARTBEAT_MS);
  expect(sent.get('append')).toBeUndefined();
  expect(sent.get('appendAck')).toBeUndefined();
  expect(sent.get('requestVote')).toBeUndefined();
  expect(sent.get('heartbeats')).toBe(30 * followers.length);
  expect(sent.get('heartbeatAcks')).toBe(10 * followers.length);
  expect(countLed(leader)).toBe(NAMES.length);
});

test('the heartbeats of many idle buckets are not acknowledged as a transfer', () => {
  const { cluster } = start(Array.from({ length: 20 }, (_, i) => `idle-bucket-${i}`));
  const { sent } = cluster.world.network;
  cluster.within(30 * HEARTBEAT_MS);
  sent.clear();
  cluster.within(30 * HEARTBEAT_MS);
  expect(sent.get('ack')).toBeUndefined();
});

test('every bucket replaces a silent leader within two election timeouts', () => {
  const { cluster, leader, followers } = start();
  for (const follower of followers) cluster.world.network.partition(leader, follower, 'lose');
  cluster.within(2 * ELECTION_MS);
  expect(countLed(followers[0]) + countLed(followers[1])).toBe(NAMES.length);
});

test('an idle leader steps down if it receives only acks of another term', () => {
  const { cluster, leader } = start();
  const staleAcks = encodeMessage({ type: 'heartbeatAcks', groups: [{ bucket: BUCKET, term: 0 }] });
  cluster.world.network.tamper = (_from, to, bytes) => (to === leader ? staleAcks : bytes);
  cluster.within(2 * ELECTION_MS + HEARTBEAT_MS);
  expect(countLed(leader)).toBe(0);
});

test.each([WRITE, { do: 'read' } as const])('heartbeat acks do not confirm a $do', (command) => {
  const { cluster, leader } = start();
  const { term } = getRaftGroup(leader).context.log.hardState;
  const acks = encodeMessage({ type: 'heartbeatAcks', groups: [{ bucket: BUCKET, term }] });
  cluster.world.network.tamper = (_from, _to, bytes) =>
    getMessageType(bytes) === 'appendAck' ? acks : bytes;
  expect(cluster.execute(leader, command)).toBeInstanceOf(Error);
});

test('a voter that misses the notice of a commit learns of it from the next heartbeat', () => {
  const { cluster, leader, followers } = start();
  cluster.execute(leader, WRITE);
  cluster.world.network.tamper = (_from, _to, bytes) =>
    getMessageType(bytes) === 'heartbeats' ? bytes : undefined;
  const { log } = getRaftGroup(followers[0]).context;
  expect(log.commitIndex).toBeLessThan(log.lastIndex);
  cluster.within(2 * HEARTBEAT_MS);
  expect(log.commitIndex).toBe(log.lastIndex);
});
