import { expect, test } from '@jest/globals';
import { World } from '../../simulator/world.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';

test.each([1, 2, 3])(
  'a retiring peer replicates without counting, and is then forgotten (seed %i)',
  (seed) => {
    const world = new World(seed);
    const first = world.addPeer();
    const second = world.addPeer({ peers: [first.url] });
    const leaver = world.addPeer({ peers: [first.url] });
    const others = [first, second].map(({ replica }) => replica);
    world.run(2_000);
    leaver.set('last', 'write');
    leaver.take({ kind: 'retire' });
    world.run(20_000);
    expect(world.isConverged).toBe(true);
    expect(others.map(({ members }) => members.listActive().length)).toEqual([2, 2]);

    const replies: string[] = [];
    world.observer.handled = (_peer, _input, effects) => {
      for (const { outcome } of effects.replies) {
        replies.push('isReached' in outcome ? `${outcome.holders.length} holders` : 'evicted');
      }
    };
    const { name: bucket, vector: dots } = leaver.bucket;
    leaver.take({ kind: 'confirm', request: 1, bucket, dots, wanted: 3, withinMs: 1_000 });
    world.run(22_000);
    leaver.take({ kind: 'evictSelf', request: 2 });
    world.run(60_000);
    expect(replies).toEqual(['2 holders', 'evicted']);
    for (const { core } of others) {
      expect(core.members.isBanned(leaver.replica.peerId)).toBe(true);
      expect(activeLinks(core).length).toBe(1);
      expect(core.addresses.get(leaver.url)).toBeUndefined();
    }
  },
);

test('a peer that refuses an evicted one is not advised to delete its own data', () => {
  const world = new World(1);
  const evicted = world.addPeer();
  const member = world.addPeer({ peers: [evicted.url] });
  world.run(2_000);
  const logs: string[] = [];
  world.observer.handled = (peer, _input, effects) => {
    if (peer === member) logs.push(JSON.stringify(effects.logEvents));
  };
  member.request({ kind: 'evict', target: evicted.replica.peerId });
  world.run(20_000);
  expect(logs.join()).toContain('EVICTED');
  expect(logs.join()).not.toContain('--accept-data-loss');
});

test('a peer on another machine with the same name and loopback address replaces no member', () => {
  const world = new World(1);
  const hub = world.addPeer();
  const take = hub.take.bind(hub);
  // Make every link of the hub appear to come from another machine.
  hub.take = (input) => {
    if (input.kind === 'linkOpened') take({ ...input, remote: '192.0.2.1' });
    else take(input);
  };
  const options = { peers: [hub.url], settings: { name: 'app', url: 'http://127.0.0.1:3001' } };
  const offline = world.addPeer(options);
  world.run(10_000);
  offline.crash();
  world.addPeer(options);
  world.run(70_000);
  expect(hub.replica.members.listActive()).toHaveLength(3);
});
