import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import { filterVisible } from '../../src/model/ttl.ts';
import { isLong } from '../tools/long.ts';
import { type Fields, RecordHistory } from '../tools/record-history.ts';
import { listSeeds } from '../tools/seeds.ts';

const KEYS = ['a', 'b', 'c'];
const settings = { durableWatermarkIntervalMs: 100, dialBackoffMs: [20, 200] } as const;
let world: World;

const within = (ms: number, done?: () => boolean): boolean => world.run(world.now + ms, done);

function read(peer: SimPeer, key: string): Fields | undefined {
  const cell = peer.bucket.policy.resolve(peer.view.get(DEFAULT_BUCKET, key));
  const [entry] = filterVisible(cell, () => world.time);
  return entry && (JSON.parse(entry.value as string) as Fields);
}

/** The last peer is no member, so the others collect tombstones without it. */
function createWorld(seed: number, members: number): SimPeer[] {
  world = new World(seed, { policies: { [DEFAULT_BUCKET]: 'record' } });
  const first = world.addPeer({ settings });
  for (let i = 1; i < members; i++) world.addPeer({ peers: [first.url], settings });
  world.addPeer({ peers: [first.url], settings: { ...settings, temporary: true } });
  within(2_000);
  return [...world.peers];
}

const isMerged = (peer: SimPeer): boolean =>
  KEYS.every((key) => peer.view.get(DEFAULT_BUCKET, key).length <= 1);

function heal(): void {
  world.network.heal();
  expect(within(60_000, () => world.isConverged && world.running.every(isMerged))).toBe(true);
}

function isolate(peer: SimPeer): void {
  world.network.split(new Set([peer]));
}

const patch = (peer: SimPeer, name: string): void =>
  peer.write(DEFAULT_BUCKET, { key: 'a', patch: [[name, '1']], maxBytes: Infinity });

test.each(listSeeds(isLong ? 200 : 3))(
  'under partitions, restarts and collections, records stay whole and lose no change (seed %i)',
  (seed) => {
    const peers = createWorld(seed, 3);
    const random = world.stream('test');
    const histories = new Map(KEYS.map((key) => [key, new RecordHistory(key, random)]));
    const checkEach = (check: 'expectWhole' | 'expectFinal'): void => {
      for (const [key, history] of histories) {
        for (const peer of peers) history[check](read(peer, key));
      }
    };
    const runAndHeal = (): void => {
      for (let step = 0; step < 80; step++) {
        const peer = random.pick(peers) as SimPeer;
        const key = random.pick(KEYS) as string;
        const choice = random.float();
        if (choice < 0.1) world.network.split(new Set(peers.filter(() => random.float() < 0.4)));
        else if (choice < 0.15) isolate(peers.at(-1) as SimPeer);
        else if (choice < 0.2) world.network.heal();
        else if (choice < 0.23) restart(peer);
        else peer.write(DEFAULT_BUCKET, (histories.get(key) as RecordHistory).draw(read(peer, key)));
        within(random.pick([2, 2, 50, 1_000]) as number);
        checkEach('expectWhole');
      }
      heal();
      checkEach('expectFinal');
    };
    runAndHeal();
    for (const [key, history] of histories) history.stopDeleting(read(peers[0] as SimPeer, key));
    runAndHeal();
  },
);

function restart(peer: SimPeer): void {
  peer.leave();
  peer.start();
}

test.each([
  ['stays deleted', undefined],
  ['gives no field to its successor', { fresh: 1 }],
])('a record that was changed offline %s after its tombstone is collected', (_name, successor) => {
  const [office, other, till] = createWorld(1, 2) as [SimPeer, SimPeer, SimPeer];
  office.write(DEFAULT_BUCKET, { key: 'a', value: '{"old":1}' });
  heal();
  isolate(till);
  office.delete('a');
  const isCollected = (): boolean => office.bucket.collectable + other.bucket.collectable === 0;
  expect(within(30_000, isCollected)).toBe(true);
  if (successor) office.write(DEFAULT_BUCKET, { key: 'a', value: JSON.stringify(successor) });
  within(10);
  patch(till, 'late');
  heal();
  for (const peer of world.peers) expect(read(peer, 'a')).toEqual(successor);
});

test('a record that was renewed offline gives no field to its successor after it has expired and is collected', () => {
  const [office, , till] = createWorld(1, 2) as [SimPeer, SimPeer, SimPeer];
  office.write(DEFAULT_BUCKET, { key: 'a', value: '{"old":1}', expiresAt: Math.ceil(world.time) + 2_000 });
  heal();
  isolate(till);
  till.write(DEFAULT_BUCKET, { key: 'a', touch: true });
  expect(within(200_000, () => office.bucket.collectable === 0)).toBe(true);
  office.write(DEFAULT_BUCKET, { key: 'a', value: '{"fresh":1}' });
  heal();
  for (const peer of world.peers) expect(read(peer, 'a')).toEqual({ fresh: 1 });
});

test('an expired write stays while a concurrent renewal needs its field', () => {
  const [office, shop] = createWorld(1, 2) as [SimPeer, SimPeer];
  office.write(DEFAULT_BUCKET, { key: 'a', value: '{"old":1}', expiresAt: Math.ceil(world.time) + 2_000 });
  heal();
  isolate(shop);
  office.write(DEFAULT_BUCKET, { key: 'a', touch: true });
  within(10);
  patch(shop, 'note');
  within(200_000);
  // With a new writer id, the shop is no longer the author that merges at once.
  shop.crash();
  shop.start();
  heal();
  within(5_000);
  for (const peer of world.peers) expect(read(peer, 'a')).toEqual({ old: 1, note: 1 });
});

test('a peer merges the conflicts that it had before a restart', () => {
  const [office, shop, till] = createWorld(1, 2) as [SimPeer, SimPeer, SimPeer];
  till.leave();
  isolate(shop);
  office.write(DEFAULT_BUCKET, { key: 'a', value: '{"x":1}' });
  within(10);
  shop.write(DEFAULT_BUCKET, { key: 'a', value: '{"y":1}' });
  world.network.heal();
  expect(within(10_000, () => !isMerged(office))).toBe(true);
  shop.crash();
  restart(office);
  expect(isMerged(office)).toBe(false);
  expect(within(15_000, () => isMerged(office))).toBe(true);
  expect(read(office, 'a')).toEqual({ x: 1, y: 1 });
});
