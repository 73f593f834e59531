/** What users bring fits the default limits: a photo, a URL as a key, many tags and long lists. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const PHOTO = new Uint8Array(5_000_000).fill(7);
const LONG_KEY = `https://shop.example/?q=${'é/'.repeat(2700)}`;
const listNames = (count: number, prefix: string) =>
  Array.from({ length: count }, (_, i) => `${prefix}:${i}`);

const fixture = new PeerFixture({ cluster: TEST_CLUSTER, storage: 'memory' });
let first: Peer;
let second: Peer;
let client: Database;
beforeAll(async () => {
  const ports = await findFreePorts(2);
  const buckets = {
    leader: { policy: 'leader', voters: ports.slice(1) },
    placed: { on: ['role=holder'] },
    records: { policy: 'record' },
    sets: { policy: 'set' },
  } as const;
  [first, second] = await Promise.all([
    fixture.openWith({ port: ports[0], peers: ports, buckets }),
    fixture.openWith({ port: ports[1], peers: ports, buckets, labels: { role: 'holder' } }),
  ]);
  await waitUntilLinked(first, second);
  await Promise.all([first.whenReady(), second.whenReady()]);
  client = fixture.track(await connect(first.url));
});
afterAll(() => fixture.close());

describe.each(['default', 'leader', 'placed'])('the bucket %s', (bucket) => {
  test('stores a photo', async () => {
    await client.set('photo', PHOTO, { bucket });
    const stored = await second.get<Uint8Array>('photo', { bucket });
    expect(Buffer.compare(stored as Uint8Array, PHOTO)).toBe(0);
  });

  test('stores a page with 1,000 tags under a long URL, through HTTP', async () => {
    const tags = listNames(1000, 'product');
    const query = new URLSearchParams({ bucket, tags: tags.join() }).toString();
    const response = await fetch(`${first.url}/key/${encodeURIComponent(LONG_KEY)}?${query}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '"page"',
    });
    expect(response.status).toBe(200);
    expect(await second.entry(LONG_KEY, { bucket })).toMatchObject({ value: 'page', tags });
    expect(await second.invalidate({ bucket, tag: 'product:999' })).toBe(1);
  });

  test('writes and reads thousands of keys in one call, and recognises its retry', async () => {
    const keys = listNames(2500, 'user');
    const pairs = keys.map((key) => [key, key] as const);
    const options = { bucket, idempotencyKey: 'import' };
    const results = await client.setMany(pairs, options);
    expect(await second.setMany(pairs, options)).toEqual(results);
    expect(await client.getMany(keys, { bucket })).toEqual(keys);
  });
});

test.each(['sets', 'leader'])('the bucket %s adds thousands of members in one call', async (bucket) => {
  expect(await client.sadd('members', listNames(2500, 'user'), { bucket })).toBe(2500);
  expect(await second.scard('members', { bucket })).toBe(2500);
});

test('a remote batch is as large as an embedded one, even if escapes double it', async () => {
  const pairs = listNames(8, 'quotes').map((key) => [key, '"'.repeat(500_000)] as const);
  expect(await client.setMany(pairs, { acks: 1 })).toHaveLength(8);
});

test('one client subscribes to 2,000 topics', async () => {
  const subscriptions = listNames(2000, 'user').map((topic) => client.subscribe(topic));
  await Promise.all(subscriptions.map(({ ready }) => ready));
  const next = subscriptions[1999]?.[Symbol.asyncIterator]().next();
  await second.publish('user:1999', 'hello');
  expect(await next).toMatchObject({ value: { message: 'hello' } });
});

const buildFields = (count: number) => Object.fromEntries(listNames(count, 'f').map((name) => [name, 1]));

test.each<[string, () => Promise<unknown>, string, string]>([
  [
    'tags that together exceed the metadata of a write',
    () => client.set('key', 1, { tags: listNames(100, 'x'.repeat(200)) }),
    'ARGUMENT_INVALID',
    'with at most 16384 characters as JSON, not a list of 20591 characters',
  ],
  ['a topic above 1 KiB', () => client.publish('t'.repeat(1025), 1), 'KEY_INVALID', 'the limit is 1024'],
  [
    'members that would each repeat a long key',
    () => client.sadd('k'.repeat(8000), listNames(2000, 'user'), { bucket: 'sets' }),
    'TOO_LARGE',
    'the key takes 16000000 bytes for 2000 members',
  ],
  [
    'a record with too many fields',
    () => first.set('key', buildFields(100_001), { bucket: 'records' }),
    'TOO_LARGE',
    'the record would have 100001 fields',
  ],
  [
    'a patch with too many fields',
    () => first.patch('key', buildFields(100_001)),
    'TOO_LARGE',
    'the patch would have 100001 fields',
  ],
])('a peer refuses %s', async (_, call, code, text) => {
  await expect(call()).rejects.toMatchObject({ code, message: expect.stringContaining(text) });
});
