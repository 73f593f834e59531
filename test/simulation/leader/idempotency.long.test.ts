import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

test('an idempotency record in a leader bucket lasts ten minutes across an election, and then expires everywhere', () => {
  const cluster = new LeaderCluster(1);
  const { world } = cluster;
  const peers = [0, 1, 2].map(() => cluster.add([0, 1, 2]));
  const [first, second] = peers as [SimPeer, SimPeer];
  const increment = (peer: SimPeer): unknown =>
    cluster.execute(peer, {
      do: 'write',
      ops: [{ key: 'n', increment: 1, idempotencyKey: 'key' }],
      leaderOnlyAck: false,
    });
  world.run(1_000);
  expect(increment(first)).toMatchObject({ rows: [{ sum: 1 }] });
  first.crash();
  world.run(599_000);
  expect(increment(second)).toMatchObject({ rows: [{ sum: 1 }] });
  // The expired idempotency record is deleted on time, although one voter is down.
  world.run(605_000);
  expect(second.replica.core.idempotency.bytes).toBe(0);
  first.start();
  world.run(670_000);
  for (const peer of peers) {
    expect(peer.replica.core.idempotency.bytes).toBe(0);
    expect(getRaftGroup(peer).context.log.isConsistent).toBe(true);
  }
  expect(increment(first)).toMatchObject({ rows: [{ sum: 2 }] });
});
