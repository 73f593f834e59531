import { afterEach, expect, jest, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { Turn } from '../../../src/replica/core/turn.ts';
import { LeaderCluster } from './cluster.ts';

afterEach(() => void jest.restoreAllMocks());

test('a follower does not acknowledge a write that a bug has kept from its disk', () => {
  const cluster = new LeaderCluster(1);
  const peers = [cluster.add([0, 1, 2]), cluster.add([0, 1, 2]), cluster.add([0, 1, 2])];
  cluster.within(2_000);
  const leader = cluster.leaders[0] as SimPeer;
  const [follower, absent] = peers.filter((peer) => peer !== leader) as [SimPeer, SimPeer];
  absent.crash();

  // The bug strikes after the follower has appended the write in memory.
  const bug = new TypeError('a mistake');
  const { observer } = cluster.world;
  observer.handling = (peer, input) => {
    if (peer !== follower || input.kind !== 'received') return;
    delete observer.handling;
    jest.spyOn(Turn.prototype, 'putRaftLogChange').mockImplementationOnce(() => {
      throw bug;
    });
  };
  let outcome: unknown;
  const write = { do: 'write', ops: [{ key: 'paid', value: '1' }], leaderOnlyAck: false } as const;
  cluster.send(leader, write, (result) => {
    outcome = result;
  });
  const runUntilAnswered = () => cluster.world.run(cluster.world.now + 2_000, () => outcome !== undefined);
  try {
    runUntilAnswered();
  } catch (error) {
    // As the supervisor does.
    if (error !== bug) throw error;
    follower.crash();
    follower.start();
    runUntilAnswered();
  }
  expect(outcome).toHaveProperty('rows');

  leader.crash();
  follower.crash();
  follower.start();
  absent.start();
  expect(cluster.within(5_000, () => absent.view.get(BUCKET, 'paid').length > 0)).toBe(true);
});
