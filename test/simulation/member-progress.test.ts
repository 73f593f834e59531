import { expect, test } from '@jest/globals';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { type BucketName, DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import { Random } from '../../src/model/base/random.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { listPeers } from '../../src/runtime/inspection/peer-list.ts';
import { listSeeds } from '../tools/seeds.ts';

const MINUTE_MS = 60_000;
const ORDERS = 'orders' as BucketName;

/** Opens one peer for each list, which has the indexes of the peers that it dials. Discovery is off. */
function openSites(dials: number[][], options: Partial<SimPeerOptions>[] = [], seed = 1) {
  const world = new World(seed);
  const peers = dials.map((seeds, i) =>
    world.addPeer({ discovery: false, peers: seeds.map(buildPeerUrl), ...options[i] }),
  );
  const run = (ms: number) => world.run(world.now + ms);
  run(MINUTE_MS);
  return { world, run, peers: peers as [SimPeer, SimPeer, SimPeer, ...SimPeer[]] };
}

const getTime = (at: SimPeer, member: SimPeer) => at.replica.getCompleteUpTo(member.replica.peerId);

const listStates = ({ replica }: SimPeer) =>
  listPeers(replica.core, activeLinks(replica.core), replica)
    .toSorted((a, b) => String(a.name).localeCompare(String(b.name), 'en', { numeric: true }))
    .map(({ state }) => state);

test('the time advances for idle members, also behind a relay and with a wrong clock', () => {
  const { world, run, peers } = openSites([[], [0], [1]], [{}, { skewMs: 40_000 }, { skewMs: -40_000 }]);
  const [office, region, shop] = peers;
  run(10 * MINUTE_MS);
  for (const member of [region, shop]) {
    expect(getTime(office, member)).toBeGreaterThan(world.time - 30_000);
    expect(getTime(office, member)).toBeLessThanOrEqual(world.time);
  }
});

test('the time stops at a cut, survives a crash of the office, and advances after the heal', () => {
  const { world, run, peers } = openSites([[], [0], [0]]);
  const [office, shop] = peers;
  const cutAt = world.time;
  world.network.partition(office, shop);
  run(5 * MINUTE_MS);
  const time = getTime(office, shop);
  expect(time).toBeGreaterThan(cutAt - 15_000);
  expect(time).toBeLessThanOrEqual(cutAt);
  office.crash({ kept: 1 });
  office.start();
  expect(getTime(office, shop)).toBe(time);
  const healedAt = world.time;
  world.network.heal();
  run(MINUTE_MS);
  expect(getTime(office, shop)).toBeGreaterThan(healedAt);
});

test('the time follows a clock that is set back during a cut, also after a crash', () => {
  const { world, run, peers } = openSites([[], [0], [0]], [{ skewMs: 50_000 }]);
  const [office, shop] = peers;
  const cutAt = world.time;
  world.network.partition(office, shop);
  run(MINUTE_MS);
  Object.assign(office.options, { skewMs: 0 });
  run(MINUTE_MS);
  const time = getTime(office, shop);
  expect(time).toBeGreaterThan(cutAt - 15_000);
  expect(time).toBeLessThanOrEqual(cutAt);
  restart(office, 1);
  expect(getTime(office, shop)).toBe(time);
});

test('a clean stop keeps the time of an idle member', () => {
  const { run, peers } = openSites([[], [0], [0]]);
  const [office, shop] = peers;
  run(10 * MINUTE_MS);
  const time = getTime(office, shop);
  office.leave();
  office.start();
  expect(getTime(office, shop)).toBe(time);
});

test('only the buckets that a peer holds count, also one that it adds later', () => {
  const { world, run, peers } = openSites([[], [0], [1]], [{}, {}, { policies: { orders: 'lww' } }]);
  const [office, , shop] = peers;
  shop.write(ORDERS, { key: 'order', value: '1' });
  const writtenAt = world.time;
  run(MINUTE_MS);
  expect(getTime(office, shop)).toBeGreaterThan(writtenAt);
  // The relay does not hold the bucket, so the order cannot arrive.
  office.leave();
  Object.assign(office.options, { policies: { orders: 'lww' } });
  office.start();
  run(MINUTE_MS);
  expect(getTime(office, shop)).toBeNull();
});

test('the time advances for a member that writes to more buckets than a report lists', () => {
  const policies = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`b${i}`, 'lww' as const]));
  const { world, run, peers } = openSites([[], [0]], [{ policies }, { policies }]);
  const [office, shop] = peers;
  for (let step = 0; step < 60; step++) {
    for (const bucket of Object.keys(policies)) shop.write(bucket as BucketName, { key: 'k', value: '1' });
    run(3_000);
  }
  expect(getTime(office, shop)).toBeGreaterThan(world.time - 90_000);
});

test.each(listSeeds(4))('the time is never later than a missing write, with seed %i', (seed) => {
  const random = Random.fromNumber(seed);
  const skews = [0, 30_000, -20_000, 0].map((skewMs) => ({ skewMs }));
  const { world, run, peers } = openSites([[], [0], [1], [0]], skews, seed);
  const writes: { author: SimPeer; time: number; isAt: (peer: SimPeer) => boolean }[] = [];
  world.observer.acknowledged = (author, written) => {
    for (const { entry } of written) {
      const isAt = ({ bucket }: SimPeer) => bucket.vector.covers(entry);
      writes.push({ author, time: world.time, isAt });
    }
  };
  let proven = 0;
  for (let step = 0; step < 150; step++) {
    const peer = random.pick(peers) as SimPeer;
    const other = random.pick(peers.filter((candidate) => candidate !== peer)) as SimPeer;
    const chance = random.float();
    if (chance < 0.08) world.network.partition(peer, other);
    else if (chance < 0.16) world.network.heal();
    else if (chance < 0.22) world.network.lagBetween(peer, other, 3_000, 20_000);
    else if (chance < 0.28) restart(peer, random.float());
    else peer.write(DEFAULT_BUCKET, { key: `k${step}`, value: '1' });
    run(4_000 * random.float());
    for (const observer of peers) {
      const due = writes.filter(
        ({ author, time }) => time + observer.options.skewMs <= (getTime(observer, author) ?? 0),
      );
      expect(due.filter(({ isAt }) => !isAt(observer))).toEqual([]);
      proven += due.length;
    }
  }
  expect(proven).toBeGreaterThan(1_000);
});

function restart(peer: SimPeer, kept: number): void {
  peer.crash({ kept });
  peer.start();
}

test('an idle shop sends and stores no more in a large star than in a small one', () => {
  const measure = (shops: number) => {
    const { world, run, peers } = openSites([[], ...Array.from({ length: shops }, () => [0])]);
    const [office, shop] = peers;
    run(4 * MINUTE_MS);
    let commits = 0;
    world.observer.handled = (_peer, _input, { persist }) => {
      if (persist) commits++;
    };
    const countBytes = () => shop.bytesSent + shop.replica.core.counters.bytesReceived;
    const before = countBytes();
    run(5 * MINUTE_MS);
    expect(commits).toBe(0);
    expect(new Set(listStates(office))).toEqual(new Set(['connected']));
    expect(listStates(shop)).toEqual(['connected', ...Array.from({ length: shops - 1 }, () => 'alive')]);
    return countBytes() - before;
  };
  expect(measure(24)).toBeLessThan(1.3 * measure(6));
});

test('the sites behind a lost relay are down, and stay so after a restart', () => {
  const { run, peers } = openSites([[], [0], [1], [0]]);
  const [office, region] = peers;
  const otherShop = peers[3] as SimPeer;
  expect(listStates(otherShop)).toEqual(['connected', 'alive', 'alive']);
  region.crash();
  run(5 * MINUTE_MS);
  expect(listStates(otherShop)).toEqual(['connected', 'down', 'down']);
  restart(office, 1);
  run(MINUTE_MS);
  expect(listStates(office)).toEqual(['down', 'down', 'connected']);
  region.start();
  run(MINUTE_MS);
  expect(listStates(otherShop)).toEqual(['connected', 'alive', 'alive']);
});

test('a cycle of links does not keep a lost site alive', () => {
  const { run, peers } = openSites([[], [0], [0, 1], [0]]);
  const [, first, second] = peers;
  (peers[3] as SimPeer).crash();
  run(10_000);
  expect(listStates(first).at(-1)).toBe('down');
  expect(listStates(second).at(-1)).toBe('down');
});

test('a site that was evicted for its silence stays listed', () => {
  const settings = { evictAfterMs: 4 * MINUTE_MS };
  const { run, peers } = openSites([[], [0], [0]], [{ settings }, { settings }, { settings }]);
  const [office, shop] = peers;
  shop.crash();
  run(6 * MINUTE_MS);
  expect(office.replica.members.listActive()).toHaveLength(2);
  expect(listStates(office)).toEqual(['down', 'connected']);
});

test('the former identity of a replaced site is not listed, also behind a relay', () => {
  const { run, peers } = openSites([[], [0], [0]]);
  const [office, shop, otherShop] = peers;
  shop.wipe();
  shop.start();
  run(2 * MINUTE_MS);
  expect(listStates(office)).toEqual(['connected', 'connected']);
  expect(listStates(otherShop)).toEqual(['connected', 'alive']);
});
