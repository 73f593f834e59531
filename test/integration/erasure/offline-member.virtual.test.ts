/** `clear` and `invalidate` reach the earlier writes of a member that was offline. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readdirSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConfigInput, Database, Peer } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { findInFiles } from '../../tools/find-in-files.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { Fixture, readTableSize } from '../ephemeral/fixture.ts';
import { restore, saveBackup } from '../restore/fixture.ts';

useVirtualTime();

/** Longer than any rule of 0.1.0 lasted. */
const OUTAGE_MS = 65_000;
const BUCKETS = {
  default: { policy: 'lww' },
  points: { policy: 'counter' },
  cards: { policy: 'set' },
  notes: { policy: 'siblings' },
} as const;

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});
afterEach(() => fixture.close());

const open = (name: string, peers: readonly Peer[] = [], config: Partial<ConfigInput> = {}): Promise<Peer> =>
  fixture.openPeer({
    name,
    dataDir: join(fixture.folder, name),
    buckets: BUCKETS,
    labels: { site: name },
    peers: peers.map(({ url }) => url),
    ...config,
  });

/** Lets the clock advance, so that the next call is later than the last one. */
const tick = (): Promise<void> => sleep(10);
const listKeys = (db: Database, bucket = 'default'): Promise<string[]> => db.keys({ bucket }).toArray();

const waitForMembers = (peer: Peer, count: number): Promise<unknown> =>
  eventually('the members are known', async () => (await readTableSize(peer, 'members')) === count);

const waitForNoRules = (peer: Peer): Promise<unknown> =>
  eventually(
    'the rules are collected',
    async () => (await readTableSize(peer, 'invalidation_entries')) === 0,
    {
      withinMs: 25_000,
      everyMs: 1_000,
    },
  );

async function openPair() {
  const office = await open('office');
  const { peer: shop, proxy } = await fixture.openBehindProxy(office, {
    name: 'shop',
    labels: { site: 'shop' },
    dataDir: join(fixture.folder, 'shop'),
    buckets: BUCKETS,
  });
  await waitForMembers(office, 2);
  await waitForMembers(shop, 2);
  const cut = async (): Promise<void> => {
    await shop.removePeer(`127.0.0.1:${proxy.port}`);
    await eventually('the link closes', async () => (await readTableSize(shop, 'links')) === 0);
  };
  const heal = async (target = office): Promise<void> => {
    await shop.addPeer(target.url);
    await shop.whenSynced();
    await target.whenSynced();
  };
  return { office, shop, proxy, cut, heal };
}

test('the office never shows an erased write, and keeps the later ones', async () => {
  const { office, shop, cut, heal } = await openPair();
  await cut();
  await shop.set('order/1', 'early', { tags: ['zoe'] });
  await shop.set('order/2', 'other', { tags: ['max'] });
  await shop.set('zoe/address', 'early');
  await shop.set('zoe/renewed', 'early');
  await tick();
  await office.invalidate({ tag: 'zoe' });
  await office.clear({ prefix: 'zoe/' });
  await tick();
  await shop.touch('zoe/renewed', { ttlMs: 3_600_000 });
  await shop.set('order/3', 'later', { tags: ['zoe'] });
  await shop.set('zoe/phone', 'later');
  const seen: unknown[] = [];
  const watching = (async () => {
    for await (const { key, value } of office.watch()) {
      if (key === 'end') return;
      seen.push(value);
    }
  })();
  await sleep(OUTAGE_MS);
  await heal();
  await office.set('end', 1);
  await watching;
  expect(seen.toSorted()).toEqual(['later', 'later', 'other']);
  for (const peer of [office, shop]) {
    await waitForNoRules(peer);
    expect(await listKeys(peer)).toEqual(['end', 'order/2', 'order/3', 'zoe/phone']);
  }
});

test('clear removes the earlier increments, members and siblings, also after a restart', async () => {
  const { office, shop, cut, heal } = await openPair();
  const write = async (by: number, text: string): Promise<void> => {
    await shop.incr('zoe', by, { bucket: 'points' });
    await shop.sadd('zoe', text, { bucket: 'cards' });
    await shop.set(`zoe/${text}`, text, { bucket: 'notes' });
    await tick();
  };
  await write(100, 'shared');
  await cut();
  await write(8, 'early');
  await shop.incr('zoe/unused', 5, { bucket: 'points' });
  await shop.incr('max', 7, { bucket: 'points' });
  await tick();
  for (const bucket of ['points', 'cards', 'notes']) await office.clear({ bucket, prefix: 'zoe' });
  await office.incr('zoe', 20, { bucket: 'points' });
  await tick();
  await write(3, 'later');
  await office.close();
  await sleep(OUTAGE_MS);
  const restarted = await open('office');
  await heal(restarted);
  for (const peer of [restarted, shop, restarted]) {
    expect(await listKeys(peer, 'points')).toEqual(['max', 'zoe']);
    expect(await peer.get('zoe', { bucket: 'points' })).toBe(23);
    expect(await peer.get('zoe', { bucket: 'cards' })).toEqual(['later']);
    expect(await listKeys(peer, 'notes')).toEqual(['zoe/later']);
    await waitForNoRules(peer);
  }
  expect(await shop.incr('zoe', 1, { bucket: 'points' })).toMatchObject({ value: 24 });
});

test('a new record with an invalidated tag gets no field of the erased one', async () => {
  const { office, shop, cut, heal } = await openPair();
  const options = { bucket: 'people', tags: ['zoe'] };
  await office.createBucket('people', { policy: 'record' });
  await shop.set('max', {}, { bucket: 'people' });
  await cut();
  await shop.set('zoe', { phone: 'erased' }, options);
  await tick();
  await office.bucket('people').invalidate({ tag: 'zoe' });
  await office.set('zoe', { name: 'Zoe' }, options);
  await heal();
  for (const db of [office, shop]) expect(await db.bucket('people').get('zoe')).toEqual({ name: 'Zoe' });
});

test('a peer that has joined since passes the rule on after its author is gone', async () => {
  const { office, shop, cut, heal } = await openPair();
  await cut();
  await shop.set('order', 1, { tags: ['zoe'] });
  await tick();
  await office.invalidate({ tag: 'zoe' });
  await sleep(OUTAGE_MS);
  const newcomer = await open('newcomer', [office]);
  await newcomer.whenSynced();
  await office.close();
  await heal(newcomer);
  expect(await listKeys(newcomer)).toEqual([]);
  expect(await listKeys(shop)).toEqual([]);
});

test('a holder applies a rule to the writes that its author has not received', async () => {
  const { office, shop, proxy } = await openPair();
  // A peer pushes its writes to a bucket only after it has heard from a neighbour.
  for (const bucket of ['default', 'cards']) await office.clear({ bucket, prefix: 'none' });
  await office.whenSynced();
  proxy.hold('towards');
  await shop.set('order', 1, { tags: ['zoe'], acks: 1 });
  await shop.sadd('zoe', 'card', { bucket: 'cards', acks: 1 });
  await shop.sadd('zz', 'card', { bucket: 'cards', acks: 1 });
  await tick();
  expect(await office.invalidate({ tag: 'zoe', acks: 1 })).toBe(0);
  expect(await office.clear({ bucket: 'cards', from: 'z', to: 'zz', acks: 1 })).toBe(0);
  await eventuallyPasses('the shop has erased them', async () => {
    expect(await listKeys(shop)).toEqual([]);
    expect(await listKeys(shop, 'cards')).toEqual(['zz']);
  });
});

test('the rules of a sharded bucket move with it', async () => {
  const { office, shop, cut, heal } = await openPair();
  const successor = await open('successor', [office]);
  const bucket = 'orders';
  await office.createBucket(bucket, { shards: 2, replicas: 2, on: ['site=office', 'site=shop'] });
  const waitForCopies = ({ id }: Peer, at: Peer): Promise<unknown> =>
    eventually('the copies serve', async () => {
      const { placement } = await at.showBucket(bucket);
      return placement.every(({ holders }) =>
        holders.some((holder) => holder.id === id && holder.state === 'serving'),
      );
    });
  await waitForCopies(shop, shop);
  await cut();
  const keys = ['zoe/1', 'zoe/2', 'zoe/3', 'zoe/4', 'max'];
  for (const key of keys) await shop.set(key, 1, { bucket });
  await tick();
  await office.clear({ bucket, prefix: 'zoe/' });
  await sleep(OUTAGE_MS);
  await office.updateBucket(bucket, { on: ['site=successor', 'site=shop'] });
  await waitForCopies(successor, successor);
  await office.close();
  await heal(successor);
  expect(await listKeys(successor, bucket)).toEqual(['max']);
  expect(await listKeys(shop, bucket)).toEqual(['max']);
});

test('after an erasure, a heal and compact, no file has the erased value or the rule', async () => {
  const email = 'zoe.martin@example.org';
  const street = '14 rue des Acacias';
  const { office, shop, cut, heal } = await openPair();
  const other = await open('other', [office]);
  const write = async (id: string): Promise<void> => {
    await shop.set(`order/${id}`, { street }, { tags: [email] });
    await shop.set(`${email}/${id}`, street, { bucket: 'notes' });
    await shop.sadd(email, street + id, { bucket: 'cards' });
    await shop.incr(email, 4, { bucket: 'points' });
  };
  await write('shared');
  await shop.set('order/kept', 'an order of another customer');
  await cut();
  await write('offline');
  await tick();
  await office.invalidate({ tag: email });
  for (const bucket of ['points', 'cards', 'notes']) await office.clear({ bucket, prefix: email });
  await sleep(OUTAGE_MS);
  const { kept } = await office.compact();
  expect(kept).toContainEqual(
    expect.objectContaining({
      bucket: 'default',
      kind: 'rules',
      waitingFor: [{ id: shop.id, name: 'shop' }],
    }),
  );
  await heal();
  for (const peer of [shop, office, other]) expect((await peer.compact()).kept).toEqual([]);
  expect(findInFiles(fixture.folder, street)).toEqual([]);
  expect(findInFiles(fixture.folder, email)).toEqual([]);
  expect(findInFiles(fixture.folder, 'an order of another customer')).toHaveLength(3);
});

const BURST = 16;

/**
 * The shop adds `BURST` points before the erasure and again after it, while it is cut off.
 * @param pauseMs an extra pause between two increments, except around the erasure
 */
async function eraseBusyCounter(email: string, pauseMs = 0) {
  const points = { bucket: 'points' };
  const { office, shop, cut, heal } = await openPair();
  const sell = async (): Promise<void> => {
    for (let i = 0; i < BURST; i++) {
      if (i > 0 && pauseMs > 0) await sleep(pauseMs);
      await shop.incr(email, 1, points);
      await tick();
    }
  };
  await cut();
  await sell();
  await office.clear({ ...points, prefix: email });
  await tick();
  await sell();
  await heal();
  return { office, shop, kept: await office.get(email, points) };
}

test('a counter that is busy during the cut shows no erased increment', async () => {
  const { kept } = await eraseBusyCounter('zoe.martin@example.org', 1_000);
  expect(kept).toBe(BURST);
});

test('a counter that is busy during the cut keeps its later increments, until a second erasure', async () => {
  const email = 'zoe.martin@example.org';
  const { office, shop, kept } = await eraseBusyCounter(email);
  expect(kept).toBe(BURST);
  await office.clear({ bucket: 'points', prefix: email });
  for (const peer of [shop, office]) expect((await peer.compact()).kept).toEqual([]);
  expect(findInFiles(fixture.folder, email)).toEqual([]);
});

/** Cuts the record of the clean stop, as a power cut does. The next start takes a new writer id. */
function tearLog(dataDir: string): void {
  const segments = readdirSync(dataDir).filter((name) => name.endsWith('.log'));
  const last = join(dataDir, `${Math.max(...segments.map((name) => parseInt(name)))}.log`);
  truncateSync(last, statSync(last).size - 1);
}

test('no file keeps an erased counter that a member has incremented before its crash', async () => {
  const email = 'zoe.martin@example.org';
  const points = { bucket: 'points' };
  const office = await open('office');
  const crashed = await open('shop', [office]);
  await waitForMembers(office, 2);
  await crashed.incr(email, 71_717_171, points);
  await crashed.close();
  tearLog(join(fixture.folder, 'shop'));
  await office.clear({ ...points, prefix: email });
  const shop = await open('shop', [office]);
  await shop.whenSynced();
  for (const peer of [shop, office]) expect((await peer.compact()).kept).toEqual([]);
  expect(findInFiles(fixture.folder, email)).toEqual([]);
  expect(findInFiles(fixture.folder, '71717171')).toEqual([]);
});

test('a cluster that is rebuilt from a backup keeps the rules', async () => {
  const { office, cut } = await openPair();
  await cut();
  await office.set('zoe/address', 1);
  const earlier = await saveBackup(office, fixture.folder);
  await office.clear({ prefix: 'zoe/' });
  const restoreFrom = await saveBackup(office, fixture.folder);
  const rebuilt = await fixture.openWith(
    { cluster: TEST_CLUSTER, dataDir: join(fixture.folder, 'rebuilt'), buckets: BUCKETS },
    { restoreFrom },
  );
  expect(await readTableSize(rebuilt, 'invalidation_entries')).toBe(1);
  // A restore is a later write.
  await restore(rebuilt, earlier);
  await waitForNoRules(rebuilt);
  expect(await listKeys(rebuilt)).toEqual(['zoe/address']);
});

test.each(['lww', 'record', 'siblings', 'leader'] as const)(
  'in a bucket of %s, the writes after clear stay at every peer',
  async (policy) => {
    const { office, shop } = await openPair();
    await office.createBucket('orders', { policy });
    const orders = office.bucket('orders');
    await orders.set('a', { round: 1 });
    await orders.clear({ all: true });
    await orders.set('a', { round: 2 });
    await shop.set('b', { round: 2 }, { bucket: 'orders' });
    for (const peer of [office, shop]) await waitForNoRules(peer);
    for (const peer of [office, shop]) expect(await listKeys(peer, 'orders')).toEqual(['a', 'b']);
  },
);

test.each(['stays idle', 'increments after the heal', 'crashes before the heal'])(
  'no file keeps the erased amount of a counter that a shop increments again during the cut, and then %s',
  async (sequel) => {
    const points = { bucket: 'points' };
    const pair = await openPair();
    const { office, cut, heal } = pair;
    let { shop } = pair;
    await cut();
    await shop.incr('zoe', 71_717_100, points);
    await tick();
    await office.clear({ ...points, prefix: 'zoe' });
    await tick();
    await shop.incr('zoe', 3, points);
    if (sequel === 'crashes before the heal') {
      await shop.set('the write that is torn', 1);
      await shop.close();
      tearLog(join(fixture.folder, 'shop'));
      shop = await open('shop');
      await shop.addPeer(office.url);
      await shop.whenSynced();
    } else {
      await heal();
    }
    const added = sequel === 'stays idle' ? 0 : 4;
    if (added > 0) await shop.incr('zoe', added, points);
    for (const peer of [office, shop]) {
      expect((await peer.compact()).kept).toEqual([]);
      expect(await peer.get('zoe', points)).toBe(3 + added);
    }
    expect(findInFiles(fixture.folder, '717171')).toEqual([]);
  },
);

test('compact names the shop that must still remove an erased amount from its total', async () => {
  const points = { bucket: 'points' };
  const { office, shop, cut, heal } = await openPair();
  await shop.incr('zoe', 5, points);
  await cut();
  await office.clear({ ...points, prefix: 'zoe' });
  await tick();
  await shop.incr('zoe', 3, points);
  await heal();
  await shop.close();
  const { kept } = await office.compact();
  expect(kept).toContainEqual(
    expect.objectContaining({ kind: 'values', waitingFor: [{ id: shop.id, name: 'shop' }] }),
  );
});
