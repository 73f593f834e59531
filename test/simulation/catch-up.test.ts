import { expect, test } from '@jest/globals';
import { World } from '../../simulator/world.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { CatchUpTracker } from '../../src/runtime/inspection/catch-up-tracker.ts';
import { getRaftGroup, LeaderCluster } from './leader/cluster.ts';

test('a peer catches up although a neighbour is ahead at every check', () => {
  const world = new World(1);
  const source = world.addPeer();
  const joiner = world.addPeer({ peers: [source.url] });
  world.run(2_000);
  const { replica } = joiner;
  const links = activeLinks(replica.core);
  const tracker = new CatchUpTracker();
  const writeAndCheck = (): string | undefined => {
    source.set('key', 'value');
    // The neighbour's announcement arrives before the write does.
    links[0]?.vectors.get(source.bucket.name)?.merge(source.bucket.vector);
    return tracker.measure(replica, links).source;
  };
  expect(writeAndCheck()).toEqual(source.url);
  expect(writeAndCheck()).toEqual(source.url);
  world.run(world.now + 1_000);
  expect(writeAndCheck()).toBeUndefined();
});

test('a restarted voter is catching up until it has the committed writes', () => {
  const cluster = new LeaderCluster(1);
  const leader = cluster.add([0, 1, 2]);
  cluster.add([0, 1, 2]);
  const lagging = cluster.add([0, 1, 2]);
  cluster.within(2_000);
  lagging.leave();
  for (let i = 0; i < 300; i++) {
    cluster.send(leader, { do: 'write', ops: [{ key: `k${i}`, value: '1' }], leaderOnlyAck: false });
  }
  cluster.within(1_000);
  lagging.start();
  const group = getRaftGroup(lagging);
  expect(cluster.world.run(cluster.world.now + 2_000, () => group.isCatchingUp)).toBe(true);
  expect(cluster.world.run(cluster.world.now + 5_000, () => !group.isCatchingUp)).toBe(true);
  expect(group.leadership.commitIndex).toBe(getRaftGroup(leader).leadership.commitIndex);
});

test('a voter that lost its disk is catching up until the leader has restored its vote', () => {
  const cluster = new LeaderCluster(1);
  const leader = cluster.add([0, 1, 2]);
  cluster.add([0, 1, 2]);
  const wiped = cluster.add([0, 1, 2]);
  cluster.within(2_000);
  wiped.wipe();
  wiped.start();
  const group = getRaftGroup(wiped);
  expect(cluster.within(2_000, () => group.isCatchingUp)).toBe(true);
  expect(cluster.within(30_000, () => !group.isCatchingUp)).toBe(true);
  expect(getRaftGroup(leader).leadership.voters.map(({ id }) => id)).toContain(wiped.replica.peerId);
});
