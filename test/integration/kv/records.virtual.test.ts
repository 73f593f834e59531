import { afterEach, describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput, Database, Peer } from '../../../src/index.ts';
import { sleep } from '../../../src/plumbing/async/abort.ts';
import { takeBackup } from '../../tools/backup.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { findInFiles } from '../../tools/find-in-files.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const VALUE_BYTES = 200_000;
const fixture = new PeerFixture({
  buckets: { default: { policy: 'record' } },
  limits: { valueBytes: VALUE_BYTES },
  gossip: { discovery: false, dialBackoffMs: [20, 200], durableWatermarkIntervalMs: 100 },
});
afterEach(() => fixture.close());

const expectCode = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });

interface Sites {
  readonly office: Peer;
  readonly shop: Peer;
  /** Runs `write` while the line is cut, and returns when both peers have all writes. */
  readonly apart: (write: () => Promise<unknown>) => Promise<void>;
}

async function openSites(config: ConfigInput = {}): Promise<Sites> {
  const office = await fixture.open('office', { ...config, advertise: 'http://127.0.0.1:1' });
  const line = fixture.track(await Proxy.to(office.port));
  const shop = await fixture.open('shop', { ...config, advertise: 'http://127.0.0.1:2', peers: [line.port] });
  await waitUntilLinked(office, shop);
  const apart = async (write: () => Promise<unknown>): Promise<void> => {
    await office.whenSynced();
    line.partition();
    await write();
    line.heal();
    await waitUntilLinked(office, shop);
    await eventuallyPasses('the peers are in sync', () => office.whenSynced());
  };
  return { office, shop, apart };
}

test.each([
  ['a plain bucket', {}],
  ['a sharded bucket', { shards: 2, replicas: 2 }],
])('in %s, every reader sees the changes of both sides as one object', async (_name, layout) => {
  const { office, shop, apart } = await openSites({ buckets: { menu: { policy: 'record', ...layout } } });
  const bucket = 'menu';
  const atOffice = office.bucket(bucket);
  const atShop = shop.bucket(bucket);
  const latte = { name: 'Latte', price: 500, size: 'L' };
  await eventuallyPasses('both peers have the bucket', async () => {
    await atShop.set('latte', latte, { tags: ['menu'] });
    await office.whenSynced();
    const { placement } = await office.showBucket(bucket);
    expect(placement.every(({ holders }) => holders.length === 2)).toBe(true);
  });
  const cache = [{ bucket, prefix: 'latte' }];
  const client = fixture.track(await connect(`http://127.0.0.1:${office.port}`, { cache })).bucket(bucket);
  const view = client.view();
  await client.get('latte');
  await apart(async () => {
    await atShop.set('latte', { name: 'Caffè latte', price: 500 }, { tags: ['menu'] });
    await atOffice.patch('latte', { price: 550 });
    await atShop.set('mocha', { name: 'Mocha' });
    await atOffice.set('mocha', { price: 600 });
  });
  const merged = { name: 'Caffè latte', price: 550 };
  for (const db of [atOffice, atShop]) {
    expect(await db.get('latte')).toEqual(merged);
    expect(await db.get('mocha')).toEqual({ name: 'Mocha', price: 600 });
    expect(await db.entries({ tag: 'menu' }).toArray()).toMatchObject([{ key: 'latte', value: merged }]);
    expect(await db.count()).toBe(2);
  }
  await eventuallyPasses('the view and the cache follow', async () => {
    expect(view.get('latte')).toEqual(merged);
    expect(await client.get('latte')).toEqual(merged);
  });
  const response = await fetch(`http://127.0.0.1:${shop.port}/key/latte?bucket=${bucket}`);
  expect(await response.json()).toHaveProperty('value', merged);
  expect((await atShop.explain('latte')).writes).toMatchObject([{ value: merged }]);
});

test('a delete wins against a later change, and no value that lost stays in a file', async () => {
  const { office, shop, apart } = await openSites();
  await office.setMany([
    ['zoe', { email: 'zoe@secret' }],
    ['max', { email: 'max@secret' }],
  ]);
  await apart(async () => {
    await office.delete('zoe');
    await office.patch('max', {}, { remove: ['email'] });
    await shop.patch('zoe', { phone: 'secret' });
    await shop.patch('max', { points: 8 });
  });
  expect(await shop.getMany(['zoe', 'max'])).toEqual([undefined, { points: 8 }]);
  await expectCode(shop.patch('zoe', { points: 1 }), 'NOT_FOUND');
  await shop.set('zoe', { points: 0 });
  expect(await office.get('zoe')).toEqual({ points: 0 });
  await office.compact();
  await shop.compact();
  expect(findInFiles(fixture.folder, 'secret')).toEqual([]);
});

test('clear and invalidate erase what the shop created earlier, with its later changes, and nothing else', async () => {
  const { office, shop, apart } = await openSites();
  const tags = ['zoe'];
  await office.set('untagged', { n: 1 }, { tags });
  await apart(async () => {
    await office.set('untagged', { n: 1 });
    await shop.set('order', { n: 1 }, { tags });
    await shop.set('tagged later', { n: 1 });
    await shop.set('zoe/address', { old: 1 });
    await sleep(10);
    await office.invalidate({ tag: 'zoe' });
    await office.clear({ prefix: 'zoe/' });
    await office.set('zoe/address', { fresh: 1 });
    await sleep(10);
    await shop.set('tagged later', { n: 1 }, { tags });
    for (const key of ['order', 'untagged', 'zoe/address']) await shop.patch(key, { late: 1 });
  });
  // The shop applies the rules to its stored records a second after their arrival.
  await eventuallyPasses('the shop has erased the order', async () =>
    expect(await shop.has('order')).toBe(false),
  );
  await sleep(3000);
  for (const db of [office, shop]) {
    const entries = await db.entries().toArray();
    expect(entries.map(({ key, value }) => [key, value])).toEqual([
      ['tagged later', { n: 1 }],
      ['untagged', { n: 1, late: 1 }],
      ['zoe/address', { fresh: 1 }],
    ]);
  }
});

test('a merge that exceeds the value limit or breaks a schema stays whole, and a patch repairs it', async () => {
  const { office, shop, apart } = await openSites();
  const text = 'x'.repeat(VALUE_BYTES - 100);
  await office.set('large', {});
  await office.set('range', { low: 1, high: 9 });
  await apart(async () => {
    await office.patch('large', { a: text });
    await shop.patch('large', { b: text });
    await office.patch('range', { low: 7 });
    await shop.patch('range', { high: 3 });
  });
  const client = fixture.track(await connect(`http://127.0.0.1:${office.port}`));
  expect(await client.get('large')).toEqual({ a: text, b: text });
  await expectCode(client.patch('large', { c: 1 }), 'TOO_LARGE');
  await client.patch('large', {}, { remove: ['a'] });
  expect(await client.get('large')).toEqual({ b: text });
  const schema = z.object({ low: z.number(), high: z.number() }).refine(({ low, high }) => low <= high);
  const ranges = client.bucket('default', { schema });
  await expectCode(ranges.get('range'), 'VALUE_INVALID');
  await ranges.patch('range', { high: 8 });
  expect(await ranges.get('range')).toEqual({ low: 7, high: 8 });
});

test('a backup, a restore and an export have the whole object with its TTL and tags', async () => {
  const peer = await fixture.open('one');
  await peer.set('latte', { price: 500, old: 1 }, { ttlMs: 1e7, tags: ['menu'] });
  await peer.patch('latte', { price: 550 }, { remove: ['old'] });
  const { value, expiresAt, tags } = (await peer.entry('latte')) ?? {};
  const backup = `${fixture.folder}/one.backup`;
  const exported = `${fixture.folder}/one.ndjson`;
  writeFileSync(backup, await takeBackup(peer));
  const run = async (...words: string[]): Promise<void> => {
    const { code, stderr } = await cli(['--url', peer.url, ...words]);
    if (code !== 0) throw new Error(stderr);
  };
  await run('export', exported);
  for (const words of [
    ['restore', backup],
    ['import', exported],
  ]) {
    await peer.delete('latte');
    await run(...words);
    expect(await peer.entry('latte')).toMatchObject({ value, expiresAt, tags });
  }
});

async function expectCounts(peer: Peer, keys: number): Promise<void> {
  expect(await peer.count()).toBe(keys);
  expect((await peer.status()).buckets['default']?.keys).toBe(keys);
}

test('the key counts of records are right after a merge', async () => {
  const { office, shop, apart } = await openSites();
  await office.set('patched', { n: 1 }, { ttlMs: 1e7 });
  await office.set('deleted', { n: 1 });
  await office.set('renewed', { n: 1 });
  await apart(async () => {
    for (const key of ['patched', 'deleted', 'renewed']) await shop.patch(key, { n: 2 });
    await office.patch('patched', { m: 2 });
    await office.delete('deleted');
    await office.touch('renewed', { ttlMs: 1e7 });
  });
  for (const peer of [office, shop]) {
    await eventuallyPasses('the records are merged', () => expectCounts(peer, 2));
  }
});

test('the key counts of records are right before a merge, also after a restart', async () => {
  const office = await fixture.open('office', { advertise: 'http://127.0.0.1:1' });
  const line = fixture.track(await Proxy.to(office.port));
  const shop = await fixture.open('shop', { advertise: 'http://127.0.0.1:2', peers: [line.port] });
  await waitUntilLinked(office, shop);
  for (const key of ['deleted', 'renewed']) await office.set(key, { n: 1 });
  await office.whenSynced();
  line.partition();
  for (const key of ['deleted', 'renewed']) await office.patch(key, { n: 2 });
  await sleep(10);
  // The shop has the newest writes, so the office waits for its merge.
  await shop.touch('renewed', { ttlMs: 1e7 });
  await shop.delete('deleted');
  line.heal();
  await eventually('the delete arrives', async () => (await office.count()) === 1, { everyMs: 1 });
  line.partition();
  await expectCounts(office, 1);
  await office.close();
  const restarted = await fixture.open('office');
  await eventuallyPasses('the TTLs are loaded', () => expectCounts(restarted, 1), { withinMs: 500 });
  await sleep(11_000);
  await expectCounts(restarted, 1);
});

describe('at one peer', () => {
  test('the writer of a record with a TTL counts it as a key, until it is gone', async () => {
    const peer = await fixture.open('one');
    await peer.set('a', { n: 1 }, { ttlMs: 5_000 });
    await peer.set('b', { n: 1 }, { ttlMs: 1e7 });
    await peer.set('c', { n: 1 });
    await expectCounts(peer, 3);
    await peer.patch('a', { n: 2 });
    await peer.touch('c', { ttlMs: 1e7 });
    await expectCounts(peer, 3);
    expect((await peer.status()).buckets['default']?.tombstones).toBe(0);
    await peer.delete('b');
    await expectCounts(peer, 2);
    await sleep(5_100);
    await expectCounts(peer, 1);
  });

  test('a view and a cache follow the writes and the expiry of a record with a TTL', async () => {
    const peer = await fixture.open('one');
    await peer.set('a', { n: 1 });
    const client = fixture.track(await connect(peer.url, { cache: [{ prefix: 'a' }] }));
    const view = client.view();
    await eventually('the view is loaded', () => view.get('a'));
    expect(view.get('a')).toEqual({ n: 1 });
    await client.get('a');
    await peer.set('a', { n: 2 }, { ttlMs: 3_000 });
    await eventuallyPasses('the write arrives', async () => {
      expect(view.get('a')).toEqual({ n: 2 });
      expect(await client.get('a')).toEqual({ n: 2 });
    });
    await sleep(3_100);
    expect(view.get('a')).toBeUndefined();
  });

  test('a record has a TTL, tags and versions, and survives a restart', async () => {
    const peer = await fixture.open('one');
    const { version } = await peer.set('a', { n: 1 }, { ttlMs: 1000, tags: ['t'], ifVersion: null });
    await peer.touch('a', { ttlMs: 60_000 });
    await expectCode(peer.set('a', { n: 2 }, { ifVersion: version }), 'PRECONDITION_FAILED');
    await peer.batch([
      { key: 'b', value: { old: 1 } },
      { key: 'b', deleted: true },
      { key: 'b', value: { n: 2 } },
      { key: 'b', value: { n: 1 }, ttlMs: 1000 },
    ]);
    await peer.batch([
      { key: 'd', deleted: true },
      { key: 'd', value: {} },
    ]);
    expect(await peer.invalidate({ prefix: 'd' })).toBe(1);
    await peer.atomic().patch('a', { m: 1 }).set('c', { n: 3 }).commit();
    expect(await peer.get('b')).toEqual({ n: 1 });
    await peer.close();
    await sleep(2000);
    const again = await fixture.open('one');
    expect(await again.getMany(['a', 'b', 'c'])).toEqual([{ n: 1, m: 1 }, undefined, { n: 3 }]);
    expect(await again.invalidate({ tag: 't' })).toBe(1);
    expect(await again.clear({ all: true })).toBe(1);
    await again.set('a', { fresh: 1 });
    expect(await again.entries().toArray()).toMatchObject([{ key: 'a', value: { fresh: 1 } }]);
  });

  test.each<[string, (db: Database) => Promise<unknown>, string]>([
    ['an array', (db) => db.set('key', [1]), 'VALUE_INVALID'],
    ['null', (db) => db.set('key', null), 'VALUE_INVALID'],
    ['bytes', (db) => db.set('key', new Uint8Array(100_000)), 'VALUE_INVALID'],
    [
      'a number in a batch',
      (db) =>
        db.setMany([
          ['other', {}],
          ['key', 1],
        ]),
      'VALUE_INVALID',
    ],
    ['a field __proto__', (db) => db.set('key', JSON.parse('{"__proto__":{}}')), 'VALUE_INVALID'],
    ['a patch beyond the limit', (db) => db.patch('key', { a: 'x'.repeat(VALUE_BYTES - 8) }), 'TOO_LARGE'],
    ['an ephemeral key', (db) => db.set('key', {}, { ephemeral: true }), 'UNSUPPORTED_BY_POLICY'],
    ['getOrSet', (db) => db.getOrSet('other', () => ({})), 'UNSUPPORTED_BY_POLICY'],
    ['incr', (db) => db.incr('key'), 'UNSUPPORTED_BY_POLICY'],
  ])('%s is refused, and changes nothing', async (_name, call, code) => {
    const peer = await fixture.openWith();
    await peer.set('key', { n: 1 });
    await expectCode(call(peer), code);
    expect(await peer.entries().toArray()).toMatchObject([{ key: 'key', value: { n: 1 } }]);
  });

  test('records take no values while a peer of 0.1.0 is linked', async () => {
    const peer = await fixture.openWith({ cluster: TEST_CLUSTER });
    await peer.set('key', { n: 1 });
    const outdated = await RawPeer.join(peer.url, { protocol: [18, 18] });
    fixture.track({ close: () => outdated.destroy() });
    await eventuallyPasses('the link is up', () => expectCode(peer.set('key', { n: 1 }), 'INVALID_STATE'));
    await expectCode(peer.createBucket('more', { policy: 'record' }), 'INVALID_STATE');
    expect(await peer.get('key')).toEqual({ n: 1 });
  });
});

describe.each(['record', 'lww'] as const)('in a bucket of the policy %s, across a cut,', (policy) => {
  const config = { buckets: { default: { policy } } };
  const HOUR_MS = 3_600_000;
  const readExpiry = async (peer: Peer) => (await peer.entry('cart'))?.expiresAt;

  test.each([
    ['patch, touch', HOUR_MS],
    ['touch, patch', HOUR_MS],
    ['touch, patch, patch', 'never'],
    ['renew, touch, patch', HOUR_MS],
    ['touch, patch, renew', HOUR_MS],
    ['patch, renew, touch', 5 * HOUR_MS],
    ['patch, touch, expire', HOUR_MS],
  ] as const)('the patch and the last touch both stay: %s', async (order, ttlMs) => {
    const { office, shop, apart } = await openSites(config);
    await office.set('cart', { items: 1 }, { ttlMs: 10_000, tags: ['zoe'] });
    let expiresAt: number | undefined;
    const touch = async (peer: Peer, ttl: number | 'never'): Promise<void> => {
      await peer.touch('cart', { ttlMs: ttl });
      expiresAt = await readExpiry(peer);
    };
    const steps: Record<string, () => Promise<unknown>> = {
      patch: () => office.patch('cart', { items: 2 }),
      renew: () => touch(office, 2 * HOUR_MS),
      touch: () => touch(shop, ttlMs),
      expire: () => sleep(11_000),
    };
    await apart(async () => {
      for (const step of order.split(', ')) {
        await sleep(10);
        await steps[step]?.();
      }
    });
    for (const peer of [office, shop]) {
      await peer.whenSynced();
      expect(await peer.entry('cart')).toMatchObject({ value: { items: 2 }, tags: ['zoe'] });
      expect(await readExpiry(peer)).toBe(expiresAt);
    }
  });

  test('a touch does not change the TTL of a new value that is patched', async () => {
    const { office, shop, apart } = await openSites(config);
    await office.set('cart', { items: 1 }, { ttlMs: HOUR_MS });
    await apart(async () => {
      await office.delete('cart');
      await office.set('cart', { items: 2 });
      await office.patch('cart', { items: 3 });
      await sleep(10);
      await shop.touch('cart', { ttlMs: 2 * HOUR_MS });
    });
    for (const peer of [office, shop]) {
      expect(await peer.get('cart')).toEqual({ items: 3 });
      expect(await readExpiry(peer)).toBeUndefined();
    }
  });
});
