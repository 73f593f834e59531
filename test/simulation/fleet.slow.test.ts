/** Clusters of durable peers with the default settings, most of them beyond the mesh limit. */
import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import { BUCKET, buildPeerUrl, World } from '../../simulator/world.ts';
import type { BucketName } from '../../src/model/base/ids.ts';
import type { Link } from '../../src/protocol/link-state.ts';
import { activeLinks, findLink, gossipLinks } from '../../src/replica/core/replica-core.ts';
import { sampleRows } from '../tools/long.ts';

const SEEDS = [0, 1, 2].map(buildPeerUrl);

function startFleet(size: number, seed = 1, getOptions?: (index: number) => Partial<SimPeerOptions>): World {
  const world = new World(seed, { network: { delayMs: [1, 20] } });
  for (let i = 0; i < size; i++) {
    world.addPeer({ peers: SEEDS, ...getOptions?.(i) });
    world.run(world.now + 300);
  }
  world.run(world.now + 10_000);
  return world;
}

/** Returns whether a condition holds in time. It is checked every 50 ms, because a check may visit every peer. */
function within(world: World, ms: number, isDone: () => boolean): boolean {
  const deadline = world.now + ms;
  while (!isDone() && world.now < deadline) world.run(Math.min(world.now + 50, deadline));
  return isDone();
}

const haveAll = (peers: readonly SimPeer[], key: string, bucket = BUCKET): boolean =>
  peers.every((peer) => peer.view.get(bucket, key).length > 0);

function listNeighbours(world: World, peer: SimPeer): SimPeer[] {
  const ids = gossipLinks(peer.replica.core).map(({ hello }) => hello?.peer);
  return world.running.filter(({ replica }) => ids.includes(replica.peerId));
}

/** Returns the messages that a peer receives in a minute, on average, while `work` runs. */
function countMessages(world: World, work: () => void): number {
  let messages = 0;
  const startedAt = world.now;
  world.observer.delivered = () => {
    messages++;
  };
  work();
  const minutes = (world.now - startedAt) / 60_000;
  return messages / minutes / world.running.length;
}

function writeTwicePerSecond(world: World, count: number): void {
  for (let i = 0; i < count; i++) {
    world.random.pick(world.running)?.set(`key ${i}`, 'value');
    world.run(world.now + 500);
  }
}

test('a peer among 45 receives about as many messages as a peer among 15', () => {
  const [small, large] = [15, 45].map((size) => {
    const world = startFleet(size);
    world.run(world.now + 120_000);
    const idle = countMessages(world, () => world.run(world.now + 60_000));
    const busy = countMessages(world, () => writeTwicePerSecond(world, 60));
    return { idle, busy };
  });
  expect(large?.idle).toBeLessThan(1.3 * Number(small?.idle));
  expect(large?.busy).toBeLessThan(1.3 * Number(small?.busy));
}, 120_000);

test('a seed that stays down does not make the peers replace a lost link with many dials', () => {
  const world = startFleet(20);
  world.peers[1]?.crash();
  world.run(world.now + 90_000);
  const victim = world.peers[10] as SimPeer;
  const lostLinks = gossipLinks(victim.replica.core).length;
  let hellos = 0;
  world.observer.delivered = (_from, _to, type) => {
    if (type === 'hello') hellos++;
  };
  victim.crash();
  world.run(world.now + 10_000);
  const newLinks = hellos / 2;
  expect(newLinks).toBeLessThanOrEqual(3 * lostLinks);
});

describe.each([10, 30])('among %i peers, a write reaches all within 2 s', (size) => {
  test.each([
    ['writer', false],
    ['writer', true],
    ['relay', false],
    ['relay', true],
  ])('if its %s crashes halfway through the broadcast (silently: %s)', (role, silent) => {
    for (const seed of sampleRows([1, 2, 3, 4, 5, 6, 7, 8], 2)) {
      const world = startFleet(size, seed, () => ({ flushMs: [0, 1] }));
      const writer = world.peers[5] as SimPeer;
      // The first writes build the tree, after which most links are lazy.
      for (let i = 0; i < 6; i++) {
        writer.set(`warm-up ${i}`, 'value');
        world.run(world.now + 500);
      }
      world.run(world.now + 2_000);
      const victim = role === 'writer' ? writer : (listNeighbours(world, writer)[0] as SimPeer);
      const [, ...unreached] = listNeighbours(world, victim).filter((peer) => peer !== writer);
      for (const peer of unreached) world.network.partitionOneWay(victim, peer, 'drop');
      writer.set('last', 'value');
      world.run(world.now + 50);
      // If the only open link of the writer is lazy, the write leaves it later.
      const hasSurvivor = () => world.running.some((peer) => peer !== victim && haveAll([peer], 'last'));
      expect(within(world, 1_000, hasSurvivor)).toBe(true);
      victim.crash({ silent });
      if (!silent) world.network.heal();
      expect(within(world, 1_950, () => haveAll(world.running, 'last'))).toBe(true);
    }
  });
});

describe('among 40 peers', () => {
  const isDownEverywhere = (world: World, victims: readonly SimPeer[]): (() => boolean) => {
    const ids = victims.map(({ replica }) => replica.peerId);
    return () => world.running.every(({ replica }) => ids.every((id) => replica.liveness.isDown(id)));
  };
  const isAllUp = (world: World): boolean =>
    world.running.every(({ replica }) =>
      world.running.every((other) => !replica.liveness.isDown(other.replica.peerId)),
    );

  test.each([
    ['crashes', 16_000, (peer: SimPeer) => peer.crash()],
    ['fails silently', 22_000, (peer: SimPeer) => peer.crash({ silent: true })],
    ['leaves', 2_000, (peer: SimPeer) => peer.leave()],
  ])('all report the newest peer as down soon after it %s', (_name, withinMs, end) => {
    const world = startFleet(40);
    const victim = world.peers.at(-1) as SimPeer;
    const isReported = isDownEverywhere(world, [victim]);
    end(victim);
    expect(within(world, withinMs, isReported)).toBe(true);
  });

  test('all report a peer that crashes together with its neighbours', () => {
    const world = startFleet(40);
    const hidden = world.peers[20] as SimPeer;
    const victims = [hidden, ...listNeighbours(world, hidden)];
    const isReported = isDownEverywhere(world, victims);
    for (const victim of victims) victim.crash();
    expect(within(world, 20_000, isReported)).toBe(true);
  });

  test('the sides of a long partition rejoin, although no seed is running', () => {
    const world = startFleet(40);
    for (const seed of world.peers.slice(0, SEEDS.length)) seed.crash();
    world.network.split(new Set(world.peers.filter(({ index }) => index % 2 === 0)));
    world.run(world.now + 120_000);
    world.peers[10]?.set('left', 'value');
    world.peers[11]?.set('right', 'value');
    world.network.heal();
    const hasHealed = (): boolean =>
      haveAll(world.running, 'left') && haveAll(world.running, 'right') && isAllUp(world);
    expect(within(world, 60_000, hasHealed)).toBe(true);
  }, 120_000);

  test('tombstones are collected', () => {
    const world = startFleet(40);
    world.peers[7]?.set('key', 'value');
    world.peers[7]?.delete('key');
    world.run(world.now + 1_000);
    expect(within(world, 120_000, () => world.peers.every(({ bucket }) => bucket.collectable === 0))).toBe(
      true,
    );
  });

  test('a bucket that only three configs list is replicated by push', () => {
    const rare = 'rare' as BucketName;
    const policies = { [BUCKET]: 'lww', [rare]: 'lww' } as const;
    const world = startFleet(40, 1, (index) => (index % 12 === 11 ? { policies } : {}));
    const holders = world.peers.filter(({ index }) => index % 12 === 11);
    holders[0]?.write(rare, { key: 'key', value: '1' });
    expect(within(world, 100, () => haveAll(holders, 'key', rare))).toBe(true);
  });

  test('a peer whose config lists all others links to only a few', () => {
    const peers = Array.from({ length: 40 }, (_, index) => buildPeerUrl(index));
    const world = startFleet(40, 1, () => ({ peers }));
    for (const { replica } of world.peers) expect(activeLinks(replica.core).length).toBeLessThanOrEqual(8);
  });

  test('a topic message reaches all peers although its idle publisher has lost a link', () => {
    const world = startFleet(40);
    const publisher = world.peers[20] as SimPeer;
    const publish = (): void =>
      publisher.take({ kind: 'publish', messages: [{ request: 1, topic: 'news', message: '1' }] });
    publish();
    world.run(world.now + 10_000);
    listNeighbours(world, publisher)[0]?.crash();
    world.run(world.now + 500);
    const receivers = new Set<SimPeer>();
    world.observer.handled = (peer, _input, { deliveries = [] }) => {
      if (deliveries.some((delivery) => 'topic' in delivery)) receivers.add(peer);
    };
    publish();
    world.run(world.now + 500);
    expect(receivers.size).toBe(world.running.length);
  });
});

describe('on-demand links', () => {
  /** Starts a fleet in which one peer has called all the others. */
  function startWithCaller(): { world: World; caller: SimPeer } {
    const world = startFleet(20);
    const caller = world.peers[10] as SimPeer;
    const others = world.peers.filter((peer) => peer !== caller);
    const pinned = others.map(({ url, replica }) => ({ peer: replica.peerId, name: 'holder', url }));
    caller.replica.core.addresses.pin('calls', pinned);
    within(world, 20_000, () => activeLinks(caller.replica.core).length === others.length);
    world.run(world.now + 10_000);
    return { world, caller };
  }

  test('carry no gossip, and at most two pings a minute', () => {
    const { world, caller } = startWithCaller();
    const findCallerLink = (peer: SimPeer): Link | undefined =>
      findLink(caller.replica.core, peer.replica.peerId);
    const linksBefore = world.peers.map(findCallerLink);
    const received: { from: SimPeer; kind: string }[] = [];
    world.observer.delivered = (from, to, kind) => {
      if (to === caller) received.push({ from, kind });
    };
    writeTwicePerSecond(world, 120);
    // Some of the links have joined the view meanwhile.
    const idle = world.peers.filter((peer) => {
      const link = findCallerLink(peer);
      return link?.isOnDemand && linksBefore.includes(link);
    });
    const kinds = received.filter(({ from }) => idle.includes(from)).map(({ kind }) => kind);
    expect(idle.length).toBeGreaterThan(5);
    expect(kinds.filter((kind) => kind !== 'ping' && kind !== 'pong')).toEqual([]);
    expect(kinds.length).toBeLessThanOrEqual(2 * idle.length);
  });

  test('refill the view of a peer that has no other peer to dial', () => {
    const { world, caller } = startWithCaller();
    for (const neighbour of listNeighbours(world, caller)) neighbour.crash();
    world.run(world.now + 2_000);
    world.running.at(-1)?.set('key', 'value');
    expect(within(world, 200, () => haveAll(world.running, 'key'))).toBe(true);
  });
});
