import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { text } from 'node:stream/consumers';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { readNextClock } from '../../../src/integrations/next/cache-store.ts';
import { DatabaseStore } from '../../../src/integrations/next/database-store.ts';
import { createCacheHandler, createUseCacheHandler } from '../../../src/integrations/next/index.ts';
import { DAY_MS } from '../../../src/integrations/next/revalidations.ts';
import type { UseCacheEntry, UseCacheHandler } from '../../../src/integrations/next/use-cache-handler.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
let handlerA: UseCacheHandler;
let handlerB: UseCacheHandler;
let errors: unknown[];
let onError: (error: unknown) => void;

/** By default, the render started a second ago. */
const render = (fields: Partial<UseCacheEntry> = {}): Promise<UseCacheEntry> =>
  Promise.resolve({
    value: new Blob(['page']).stream(),
    tags: ['a'],
    timestamp: readNextClock() - 1000,
    stale: 30,
    revalidate: 60,
    expire: Infinity,
    ...fields,
  });

beforeEach(async () => {
  // A handler of an earlier test can still report to its own list.
  const reported: unknown[] = [];
  errors = reported;
  onError = (error) => void reported.push(error);
  peer = await fixture.openWith({ storage: 'memory' });
  handlerA = createUseCacheHandler(() => peer, { onError, timeoutMs: 20_000 });
  handlerB = createUseCacheHandler(() => peer, { onError, timeoutMs: 20_000 });
});
afterEach(async () => {
  delete process.env['NEXT_PHASE'];
  await fixture.close();
});

test('a read waits for a pending write of its key', async () => {
  void handlerA.set('k', render());
  const entry = (await handlerA.get('k', [])) as UseCacheEntry;
  expect(await text(entry.value)).toBe('page');
});

test('a failed stream is not stored', async () => {
  const value = new ReadableStream<Uint8Array>({ pull: (controller) => controller.error(new Error('cut')) });
  await handlerA.set('k', render({ value }));
  expect(await handlerA.get('k', [])).toBeUndefined();
});

test('keys and tags may exceed the limits of the database', async () => {
  const long = 'é'.repeat(5000);
  const tags = [...Array.from({ length: 1200 }, (_, i) => `tag ${i}`), long];
  await handlerA.set(long, render({ tags }));
  expect(await handlerB.get(long, [])).toBeDefined();
  await handlerA.updateTags([long]);
  expect(await handlerB.get(long, [])).toBeUndefined();
  expect(errors).toEqual([]);
});

test('a soft tag expires an entry only for its own route', async () => {
  await handlerA.set('k', render());
  await handlerB.updateTags(['/shop']);
  expect(await handlerA.get('k', ['/shop'])).toBeUndefined();
  expect(await handlerA.get('k', ['/blog'])).toBeDefined();
});

test('a revalidation applies to the renders that were running', async () => {
  const Handler = createCacheHandler(() => peer);
  const request = new Handler({ serverDistDir: '' });
  const entry = render();
  await handlerB.updateTags(['a']);
  await handlerA.set('k', entry);
  await request.set('data', { kind: 'FETCH' }, { tags: ['a'] });
  expect(await handlerA.get('k', [])).toBeUndefined();
  expect(await request.get('data', { kind: 'FETCH' })).toBeNull();
});

test('an entry is stale during the grace period, and then expires', async () => {
  await handlerA.set('k', render());
  await handlerB.updateTags(['a'], { expire: 3600 });
  expect(await handlerA.get('k', [])).toMatchObject({ revalidate: -1 });
  await handlerB.updateTags(['a'], { expire: 0.05 });
  await eventually('the entry expires', async () => (await handlerA.get('k', [])) === undefined);
});

test('a grace period does not revive an expired entry', async () => {
  await handlerA.set('k', render());
  await Promise.all([handlerA.updateTags(['a']), handlerB.updateTags(['a'], { expire: 3600 })]);
  expect(await handlerA.get('k', [])).toBeUndefined();
});

test('a grace period does not revive an entry whose own grace period has ended', async () => {
  await handlerA.set('old', render());
  await handlerB.updateTags(['a'], { expire: 0.05 });
  await eventually('the entry expires', async () => (await handlerA.get('old', [])) === undefined);
  await eventually('a new entry is fresh', async () => {
    await handlerA.set('new', render({ timestamp: readNextClock() }));
    return (await handlerA.get('new', [])) !== undefined;
  });
  await handlerB.updateTags(['a'], { expire: 3600 });
  await handlerB.updateTags(['a'], { expire: 3600 });
  expect(await handlerA.get('old', [])).toBeUndefined();
  expect(await handlerA.get('new', [])).toBeDefined();
});

test.each([3600, Infinity])('a later grace period of %d s keeps an earlier deadline', async (expire) => {
  await handlerA.set('k', render());
  await handlerA.updateTags(['a'], { expire: 0.2 });
  await handlerB.updateTags(['a'], { expire });
  await eventually('the entry expires', async () => (await handlerA.get('k', [])) === undefined);
});

test.each([3600, Infinity])('a grace period of %d s applies only to unexpired entries', async (expire) => {
  await handlerA.set('old', render());
  await handlerA.updateTags(['a'], { expire: 0.05 });
  await eventually('the entry expires', async () => (await handlerA.get('old', [])) === undefined);
  await eventually('a new entry is stored', async () => {
    await handlerA.set('new', render({ timestamp: readNextClock() - 5 }));
    return (await handlerA.get('new', [])) !== undefined;
  });
  await handlerB.updateTags(['a'], { expire });
  expect(await handlerA.get('old', [])).toBeUndefined();
  expect(await handlerA.get('new', [])).toMatchObject({ revalidate: -1 });
});

test.each([60, 3600])('a concurrent grace period of %d s keeps an earlier deadline', async (expire) => {
  const remote = await fixture.openWith({ storage: 'memory' });
  const readClock = Date.now;
  let elapsedMs = 0;
  const clock = jest.spyOn(Date, 'now').mockImplementation(() => readClock() + elapsedMs);
  try {
    await handlerA.set('k', render());
    await handlerA.updateTags(['a'], { expire: 60 });
    elapsedMs = 30_000;
    await createUseCacheHandler(() => remote, { timeoutMs: 20_000 }).updateTags(['a'], { expire });
    // The later writes win, as they do when a partition heals.
    for await (const { key, value } of remote.entries()) await peer.set(key, value);
    expect(await handlerA.get('k', [])).toMatchObject({ revalidate: -1 });
    elapsedMs = 60_000;
    expect(await handlerA.get('k', [])).toBeUndefined();
    expect(errors).toEqual([]);
  } finally {
    clock.mockRestore();
    await remote.close();
  }
});

test('an old entry stays expired after the record of its tag is gone', async () => {
  const timestamp = readNextClock() - 2 * DAY_MS;
  await handlerA.set('expired', render({ timestamp }));
  await handlerA.set('kept', render({ timestamp, tags: ['b'] }));
  await handlerB.updateTags(['a']);
  await peer.clear({ prefix: 'next:tag/' });
  expect(await handlerA.get('expired', [])).toBeUndefined();
  expect(await handlerA.get('kept', [])).toBeDefined();
});

test('only the hash slots have no TTL', async () => {
  await handlerA.set('k', render());
  await handlerA.updateTags(['a']);
  const entries = await peer.entries().toArray();
  const permanent = entries.filter(({ expiresAt }) => expiresAt === undefined).map(({ key }) => key);
  // A slot has a name of four characters.
  expect(permanent).toEqual([expect.stringMatching(/^next:slot\/\w{4}\/expired$/)]);
});

test('an entry that is too large is reported, and does not disable the cache', async () => {
  const incompressible = new Blob([randomBytes(6_500_000)]).stream();
  await handlerA.set('large', render({ value: incompressible }));
  await handlerA.set('k', render());
  expect(errors).toMatchObject([{ code: 'TOO_LARGE' }]);
  expect(await handlerA.get('k', [])).toBeDefined();
});

test('a stalled database costs one timeout, and receives the revalidations later', async () => {
  const proxy = await Proxy.to(peer.port);
  const db = await connect(`localhost:${proxy.port}`);
  try {
    const stalled = createUseCacheHandler(() => db, { onError, timeoutMs: 50 });
    await handlerA.set('k', render());
    proxy.hold('both');
    expect(await stalled.get('k', [])).toBeUndefined();
    await stalled.updateTags(['a']);
    expect(errors).toMatchObject([{ code: 'TIMEOUT' }]);
    proxy.heal();
    await eventually('the revalidation arrives', async () => (await handlerA.get('k', [])) === undefined);
  } finally {
    await db.close();
    await proxy.close();
  }
});

test('too many revalidations before the database opens expire the whole cache', async () => {
  const open = jest.fn(() => Promise.resolve(peer)).mockRejectedValueOnce(new Error('down'));
  const late = createUseCacheHandler(open, { onError });
  await handlerA.set('k', render());
  for (let i = 0; i < 11_000; i++) await late.updateTags([`tag ${i}`]);
  await eventually('the cache expires', async () => (await handlerA.get('k', [])) === undefined);
});

test('a handler waits until its new peer has synced', async () => {
  await handlerA.set('k', render());
  const joined = await fixture.openWith({ peers: [peer.port], storage: 'memory' });
  const handler = createUseCacheHandler(() => joined, { timeoutMs: 20_000 });
  const entry = await handler.get('k', []).finally(() => joined.close());
  expect(entry).toBeDefined();
});

test.each([
  ['has run for a minute', () => Promise.resolve({ inSync: false, uptimeMs: 60_000 })],
  ['withholds its status', () => Promise.reject(new Error('forbidden'))],
])('prerendered pages are bypassed while an unsynced peer %s', async (_, status) => {
  const builtAt = Date.now();
  await handlerA.updateTags(['a']);
  const proxy = await Proxy.to(peer.port);
  proxy.hold('both');
  const joined = await fixture.openWith({ peers: [proxy.port], storage: 'memory' });
  try {
    const db = Object.create(joined, { status: { value: status } }) as Peer;
    const store = new DatabaseStore(() => db, { onError, timeoutMs: 300 });
    expect(await store.check(['a'], builtAt)).toBe('expired');
    proxy.heal();
    await eventually('the cache is used', async () => (await store.check(['b'], builtAt)) === 'fresh');
    expect(await store.check(['a'], builtAt)).toBe('expired');
  } finally {
    await joined.close();
    await proxy.close();
  }
});

test('a token for the prefix is enough', async () => {
  const peers = new PeerFixture(SECURE);
  try {
    const secure = await peers.open('secure');
    const { token } = await secure.createToken('web', { grants: ['read,write default:next:*'] });
    const db = await connect(`127.0.0.1:${secure.port}`, {
      token,
      tls: { ca: peers.read(secure, 'certificate') },
    });
    const handler = createUseCacheHandler(() => db, { timeoutMs: 20_000 });
    await handler.set('k', render());
    await handler.updateTags(['a'], { expire: 3600 });
    const entry = await handler.get('k', []).finally(() => db.close());
    expect(entry).toBeDefined();
  } finally {
    await peers.close();
  }
});

test('a build caches in memory, and does not open the database', async () => {
  process.env['NEXT_PHASE'] = 'phase-production-build';
  const open = jest.fn(() => peer);
  const handler = createUseCacheHandler(open);
  await handler.set('k', render());
  expect(await handler.get('k', [])).toBeDefined();
  expect(open).not.toHaveBeenCalled();
});

test('bad arguments are refused by name', () => {
  expect(() => createCacheHandler(peer as never)).toThrow('expected a function');
  expect(() => createCacheHandler(() => peer, { ttlMs: 0 })).toThrow('"ttlMs"');
  expect(() => createCacheHandler(() => peer, { ttl: 1 } as never)).toThrow('unknown option "ttl"');
});
