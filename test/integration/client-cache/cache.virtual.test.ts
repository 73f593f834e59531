import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { type Database, openShared, type Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { connect as connectSocket, callForError, callForValue } from '../../tools/socket-client.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { getStats, readUntilCached } from './cache-stats.ts';
import Keyv from 'keyv';
import { createStorage } from 'unstorage';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { createCacheHandler } from '../../../src/integrations/next/index.ts';
import { rumeurDriver } from '../../../src/integrations/unstorage.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterAll(() => fixture.close());
let peer: Peer;

beforeAll(async () => {
  peer = await fixture.open('a', { buckets: { counts: { policy: 'counter' } } });
  await peer.createBucket('led', { policy: 'leader', voters: 1 });
  await peer.createBucket('sharded', { shards: 4, replicas: 1 });
});

describe.each(['default', 'led', 'sharded'])('in the bucket %s', (bucket) => {
  const key = 'page:1';
  const options = { bucket };
  let db: Database;
  beforeAll(async () => {
    db = fixture.track(await connect(peer.url, { cache: [{ bucket, prefix: 'page:' }] }));
  });

  async function cacheOldValue(): Promise<void> {
    await db.set(key, 'old', { bucket, tags: ['pages'] });
    await readUntilCached(db, key, 'old');
  }

  const WRITES: [string, (writer: Database) => Promise<unknown>, string | undefined][] = [
    ['set', (writer) => writer.set(key, 'new', options), 'new'],
    ['setMany', (writer) => writer.setMany([[key, 'new']], options), 'new'],
    ['delete', (writer) => writer.delete(key, options), undefined],
    ['clear', (writer) => writer.clear({ bucket, prefix: 'page' }), undefined],
    ['invalidate', (writer) => writer.invalidate({ bucket, tag: 'pages' }), undefined],
    ['write in a session', (writer) => writer.session().set(key, 'new', options), 'new'],
  ];

  test.each(WRITES)('no value survives an own %s (hazelcast/hazelcast#2065)', async (_, write, expected) => {
    await cacheOldValue();
    const written = write(db);
    expect(getStats(db).entries).toBe(0);
    await written;
    expect(await db.get(key, options)).toBe(expected);
  });

  test.each(WRITES)('the %s of another client removes the entry', async (_, write, expected) => {
    await cacheOldValue();
    await write(peer);
    await readUntilCached(db, key, expected);
  });

  test('a read follows an earlier write that was not awaited', async () => {
    await cacheOldValue();
    const results = await Promise.all([db.delete(key, options), db.get(key, options)]);
    expect(results[1]).toBeUndefined();
  });

  test('an expiry removes the entry', async () => {
    await cacheOldValue();
    await peer.touch(key, { bucket, ttlMs: 100 });
    await readUntilCached(db, key, undefined);
  });

  test.each<[string, () => Promise<unknown>]>([
    ['getMany', () => db.getMany([key], options)],
    ['a scan', () => db.entries(options).toArray()],
    ['a scan of keys', () => db.keys(options).toArray()],
    ['a session', () => db.session().get(key, options)],
    ['a read with a consistency', () => db.get(key, { bucket, consistency: 'stale' })],
    ['a feed', () => readFirst(db.changes({ bucket, prefix: key, since: 'start' }))],
  ])('%s bypasses the cache, which then cannot return an older value', async (_, read) => {
    await cacheOldValue();
    const { hits } = getStats(db);
    await read();
    expect(getStats(db)).toMatchObject({ hits, entries: 0 });
  });
});

async function readFirst(stream: AsyncIterable<unknown>): Promise<unknown> {
  for await (const item of stream) return item;
  return undefined;
}

test('hits need no peer, and each returns its own copy', async () => {
  await peer.set('copy', { list: [1] }, { tags: ['one'] });
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, { cache: [{ prefix: 'copy' }] }));
  const entry = await db.entry<{ list: number[] }>('copy');
  entry?.value.list.push(2);
  (entry?.tags as string[]).push('two');
  proxy.hold('both');
  expect(await db.entry('copy')).toEqual(await peer.entry('copy'));
  expect(await db.has('copy')).toBe(true);
  expect(await db.getOrSet('copy', () => 0)).toEqual({ list: [1] });
  expect(getStats(db)).toMatchObject({ hits: 3, misses: 1, entries: 1 });
  proxy.heal();
});

test('no old value survives a reconnection (hazelcast/hazelcast#11671)', async () => {
  const proxy = fixture.track(await Proxy.to(peer.port));
  const options = { cache: [{ prefix: 'k' }], failFast: true };
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, options));
  await db.set('k', 'old');
  await readUntilCached(db, 'k', 'old');
  proxy.partition();
  await peer.set('k', 'new');
  await eventuallyPasses('the cache is off', () =>
    expect(getStats(db)).toMatchObject({ isActive: false, entries: 0 }),
  );
  expect(await getOutcomeCode(db.get('k'))).toBe('PEER_UNREACHABLE');
  proxy.heal();
  await readUntilCached(db, 'k', 'new');
});

test('the cache works again after its bucket was deleted and created again', async () => {
  const bucket = 'again';
  await peer.createBucket(bucket);
  const db = fixture.track(await connect(peer.url, { cache: [{ bucket, prefix: '' }] }));
  await db.set('k', 1, { bucket });
  await readUntilCached(db, 'k', 1);
  await peer.deleteBucket(bucket);
  await peer.createBucket(bucket);
  await readUntilCached(db, 'k', undefined);
});

test('a scan leaves the keys that it does not return in the cache', async () => {
  await peer.setMany(Object.entries({ 'scan:1': 'one', 'scan:2': 'two' }));
  const db = fixture.track(await connect(peer.url, { cache: [{ prefix: 'scan:' }] }));
  await readUntilCached(db, 'scan:2', 'two');
  await db.entries({ prefix: 'scan:', limit: 1 }).toArray();
  await db.keys({ to: 'scan:2' }).toArray();
  expect(getStats(db).entries).toBe(1);
});

test('the feed of a cache carries no values', async () => {
  const socket = fixture.track(await connectSocket(peer.url));
  const change = new Promise<object>((resolve) =>
    socket.on('change', (item: object) => 'key' in item && resolve(item)),
  );
  await callForValue(socket, 'watch', { prefix: 'wire', since: 'now', purpose: 'cache' });
  await peer.set('wire', 'secret');
  expect(Object.keys(await change)).toEqual(['id', 'key', 'cursor']);
});

test('the feed of a cache replays nothing, because no quota would count its reads', async () => {
  const socket = fixture.track(await connectSocket(peer.url));
  const error = await callForError(socket, 'watch', { since: 'start', purpose: 'cache' });
  expect(error.code).toBe('CURSOR_EXPIRED');
});

test('Keyv, unstorage and Next.js get hits', async () => {
  const cache = ['keyv:', 'unstorage:', 'next:entry/'].map((prefix) => ({ prefix }));
  const db = fixture.track(await connect(peer.url, { cache }));
  const keyv = new Keyv({ store: new RumeurKeyvStore(db) });
  const storage = createStorage({ driver: rumeurDriver(db) });
  const Handler = createCacheHandler(() => db, { timeoutMs: 20_000 });
  const handler = new Handler({} as never);
  await eventuallyPasses('each adapter has a hit', async () => {
    await Promise.all([keyv.get('a'), storage.getItem('file:a'), handler.get('a', { kind: 'FETCH' })]);
    expect(db.cacheStats().filter(({ hits }) => hits === 0)).toEqual([]);
  });
});

test('the handles of openShared share one cache', async () => {
  const config = { port: 0, dataDir: fixture.createFolder(), log: { level: 'silent' } } as const;
  const open = async () => fixture.track(await openShared(config, { cache: [{ prefix: '' }] }));
  const reader = await open();
  const writer = await open();
  await readUntilCached(reader, 'k', undefined);
  await writer.set('k', 1);
  expect(await reader.get('k')).toBe(1);
  await writer.close();
  await readUntilCached(reader, 'k', 1);
});

test.each<[unknown, string]>([
  [true, 'ARGUMENT_INVALID'],
  [['page:'], 'ARGUMENT_INVALID'],
  [[{}], 'ARGUMENT_INVALID'],
  [[{ prefix: '', ttl: 1 }], 'ARGUMENT_INVALID'],
  [[{ prefix: '', maxBytes: 0 }], 'ARGUMENT_INVALID'],
  [[{ prefix: 'a' }, { prefix: 'ab' }], 'ARGUMENT_INVALID'],
  [[{ prefix: '', bucket: 'absent' }], 'BUCKET_UNKNOWN'],
  [[{ prefix: '', bucket: 'counts' }], 'UNSUPPORTED_BY_POLICY'],
])('the option %j fails with %s', async (cache, code) => {
  expect(await getOutcomeCode(connect(peer.url, { cache: cache as never }))).toBe(code);
});
