import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { RumeurStore } from '../../../../src/integrations/express-session.ts';
import { findShard } from '../../../../src/model/base/find-shard.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
const SHARDS = 8;
const KEYS = Array.from({ length: 300 }, (_, i) => `k${String(i).padStart(3, '0')}`);
let a: Peer;
let b: Peer;
let c: Peer;

async function createSharded(
  name: string,
  policy: 'lww' | 'counter' | 'set' | 'siblings' = 'lww',
): Promise<void> {
  await a.createBucket(name, { policy, shards: SHARDS, replicas: 1 });
  await Promise.all([a, b, c].map((peer) => waitForHolders(peer, name, 1)));
}

beforeAll(async () => {
  a = await cluster.open('a');
  b = await cluster.open('b', { peers: [a.url] });
  c = await cluster.open('c', { peers: [a.url] });
  await Promise.all([a, b, c].map((peer) => waitForHolders(peer, 'default', 3)));
  await createSharded('events');
  await Promise.all(KEYS.map((key) => b.bucket('events').set(key, key)));
}, 60_000);
afterAll(() => cluster.close());

test('reads, ordered scans and counts work through any peer and interface', async () => {
  await using client = await connect(c.url);
  for (const db of [a, b, client]) {
    const events = db.bucket('events');
    expect(await events.keys().toArray()).toEqual(KEYS);
    const tail = await events.entries({ reverse: true, limit: 70 }).toArray();
    expect(tail.map(({ value }) => value)).toEqual(KEYS.slice(-70).reverse());
    expect(await events.getMany(['k007', 'none', 'k100', 'k007'])).toEqual([
      'k007',
      undefined,
      'k100',
      'k007',
    ]);
    expect(await events.clear({ prefix: 'k1', dryRun: true })).toBe(100);
    expect(await db.buckets()).toMatchObject({ events: { keys: KEYS.length } });
  }
  const rows = await fetch(`${b.url}/entries?bucket=events`, { headers: { accept: 'application/x-ndjson' } });
  const lines = (await rows.text()).trim().split('\n');
  expect(lines.map((line) => (JSON.parse(line) as { value: string }).value)).toEqual(KEYS);
});

test('a batch stays within one shard, and bulk deletes reach all shards', async () => {
  await createSharded('carts');
  const carts = b.bucket('carts');
  await expect(carts.setMany(KEYS.map((key) => [key, 1]))).rejects.toMatchObject({ code: 'CROSS_SHARD' });
  expect(await carts.keys().toArray()).toEqual([]);
  await carts.setMany(KEYS.map((key) => [`{ada}/${key}`, 1]));
  await carts.batch([]);
  expect(await c.bucket('carts').keys({ prefix: '{ada}/k00' }).toArray()).toHaveLength(10);
  await Promise.all(KEYS.slice(0, 30).map((key) => carts.set(key, 1, { tags: ['old'], ttlMs: 600_000 })));
  expect((await carts.touch('k001')).found).toBe(true);
  expect(await carts.getOrSet('k002', () => 5)).toBe(1);
  expect((await carts.explain('k003')).bucket).toBe('carts');
  expect(await carts.invalidate({ tag: 'old' })).toBe(30);
  expect(await carts.clear({ all: true })).toBe(KEYS.length);
  await expect(carts.get(7 as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(a.locks.query({ bucket: 'carts' })).rejects.toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });

  const store = new RumeurStore(carts);
  await store.set('id1', { cookie: {} } as never);
  expect(await store.all()).toMatchObject([{ id: 'id1' }]);
});

test('counters, sets and siblings work in every shard', async () => {
  const policies = ['counter', 'set', 'siblings'] as const;
  await Promise.all(policies.map((policy) => createSharded(policy, policy)));
  const keys = KEYS.slice(0, 20);
  for (const key of keys) {
    for (const peer of [a, b]) {
      await peer.bucket('counter').incr(key, 2, { idempotencyKey: key, acks: 'all' });
    }
    await b.bucket('set').sadd(key, ['x', 'y']);
    await b.bucket('siblings').set(key, 1);
  }
  expect(await c.bucket('counter').getMany(keys)).toEqual(keys.map(() => 2));
  expect(await c.bucket('set').keys().toArray()).toEqual(keys);
  expect(await c.bucket('set').smembers('k001').toArray()).toEqual(['x', 'y']);
  expect((await c.bucket('siblings').siblings('k001')).values).toMatchObject([{ value: 1 }]);
}, 60_000);

test('a scan of many shards leaves a session token that fits in a cookie', async () => {
  await a.createBucket('wide', { shards: 64, replicas: 1 });
  await Promise.all([a, b, c].map((peer) => waitForHolders(peer, 'wide', 1)));
  await Promise.all(KEYS.map((key) => a.bucket('wide').set(key, 1)));
  const session = b.session();
  expect(await session.bucket('wide').keys().toArray()).toEqual(KEYS);
  expect(session.sessionToken().length).toBeLessThanOrEqual(2000);
}, 60_000);

test('a scan that cannot reach a shard fails by name, and the other shards still work', async () => {
  const { placement } = await a.showBucket('events');
  const lost = placement.filter(({ holders }) => holders[0]?.name === 'c').map(({ shard }) => shard);
  using snapshot = await a.snapshot();
  await expect(snapshot.keys({ bucket: 'events' }).toArray()).rejects.toMatchObject({
    code: 'INVALID_STATE',
  });
  await a.whenReady();
  await c.close();
  await expect(a.bucket('events').keys().toArray()).rejects.toMatchObject({
    code: 'BUCKET_UNAVAILABLE',
    message: expect.stringContaining(`shard ${lost[0]} of bucket 'events'`),
  });
  expect((await a.buckets())['events']).toEqual({ policy: 'lww' });
  const others = KEYS.filter((key) => !lost.includes(findShard(key, SHARDS)));
  expect(await a.bucket('events').getMany(others)).toEqual(others);
}, 60_000);
