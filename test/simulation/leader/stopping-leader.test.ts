import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { ELECTION_MS, getRaftGroup, LeaderCluster } from './cluster.ts';

const WRITES = 100;
const RESIGN_AT = 20;
const LEAVE_AT = 60;

test.each([
  ['a follower', 1],
  ['a non-voter', 3],
])('every write that %s forwards during the shutdown of the leader succeeds, in order', (_, index) => {
  const cluster = new LeaderCluster(1, { delayMs: [5, 5] });
  const peers = Array.from({ length: 4 }, () => cluster.add([0, 1, 2]));
  cluster.within(2_000);
  const leader = cluster.leaders[0] as SimPeer;
  const writer = peers[index] as SimPeer;
  expect(writer.index).not.toBe(leader.index);
  const outcomes: (number | string)[] = [];
  for (let n = 0; n < WRITES; n++) {
    if (n === RESIGN_AT) leader.take({ kind: 'resign' });
    if (n === LEAVE_AT) leader.leave();
    const ops = [{ key: 'a', value: String(n) }];
    cluster.send(writer, { do: 'write', ops, leaderOnlyAck: false }, (outcome) => {
      outcomes.push(outcome instanceof Error ? outcome.code : n);
    });
    cluster.world.run(cluster.world.now + 2);
  }
  cluster.within(2_000);
  expect(outcomes).toEqual(Array.from({ length: WRITES }, (_unused, n) => n));
  expect(writer.view.get(BUCKET, 'a')).toMatchObject([{ value: String(WRITES - 1) }]);
});

test.each([1, 2, 3, 4, 5, 6])('the two remaining voters do not split their votes (seed %i)', (seed) => {
  const delayMs = ELECTION_MS / 4;
  const cluster = new LeaderCluster(seed, { delayMs: [delayMs, delayMs] });
  for (let i = 0; i < 3; i++) cluster.add([0, 1, 2]);
  cluster.within(3_000);
  const leader = cluster.leaders[0] as SimPeer;
  const { term } = getRaftGroup(leader).leadership;
  leader.leave();
  cluster.within(3_000);
  expect(cluster.leaders.map((peer) => getRaftGroup(peer).leadership.term)).toEqual([term + 1]);
});
