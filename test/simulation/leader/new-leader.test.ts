import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import type { PeerId } from '../../../src/model/base/ids.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

const getPeerId = (peer: SimPeer): PeerId => getRaftGroup(peer).context.core.self.peer;
const isVoter = (peer: SimPeer): boolean => getRaftGroup(peer).context.log.bucket.isVoter;

/** Makes a follower the only voter of a bucket that should have three, and returns once it leads. */
function handOver() {
  const cluster = new LeaderCluster(1, { delayMs: [5, 5] });
  const seeds = [0, 1, 2, 3].map(buildPeerUrl);
  const peers = seeds.map(() => cluster.add(3, { peers: seeds }));
  // The rounds of anti-entropy slow down in an idle cluster, and then repair nothing during the test.
  cluster.within(30_000);
  const [former] = cluster.leaders as [SimPeer];
  const successor = peers.find((peer) => peer !== former && isVoter(peer)) as SimPeer;
  const spare = peers.find((peer) => !isVoter(peer)) as SimPeer;
  cluster.execute(former, { do: 'voters', peers: [getPeerId(successor)] });
  const isElected = (): boolean => getRaftGroup(successor).role === 'leader';
  expect(cluster.world.run(cluster.world.now + 2_000, isElected)).toBe(true);
  return { cluster, former, successor, spare };
}

test('a new leader pushes its first write to the former leader and to a non-voter', () => {
  const { cluster, former, successor, spare } = handOver();
  cluster.within(60);
  expect(getRaftGroup(former).knownLeader?.peer).toBe(getPeerId(successor));
  expect(getRaftGroup(spare).knownLeader?.peer).toBe(getPeerId(successor));
});

test('a busy new leader fills a vacancy without waiting for a round of anti-entropy', () => {
  const { cluster, successor, spare } = handOver();
  for (let i = 0; i < 1_000 && !isVoter(spare); i++) {
    cluster.send(successor, { do: 'write', ops: [{ key: `key${i}`, value: '1' }], leaderOnlyAck: false });
    cluster.world.run(cluster.world.now + 2);
  }
  expect(isVoter(spare)).toBe(true);
});
