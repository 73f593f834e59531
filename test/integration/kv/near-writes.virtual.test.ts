import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import type { Bucket, Database, Peer } from '../../../src/index.ts';
import { StoreBucket } from '../../../src/integrations/stores/store-bucket.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { http } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const NEAR_DELAY_MS = 10;
const FAR_DELAY_MS = 50;

const buckets = {
  hits: { policy: 'counter' },
  tags: { policy: 'set' },
  carts: { policy: 'siblings' },
  seats: { policy: 'fww' },
} as const;
const CONFIG = { buckets, gossip: { discovery: false } };

/** Opens a peer that has a link with this delay in each direction to each of `others`. */
async function openLinked(fixture: PeerFixture, name: string, others: Peer[], delayMs: number) {
  const links = await Promise.all(others.map(async ({ port }) => fixture.track(await Proxy.to(port))));
  for (const link of links) link.delayMs = delayMs;
  const peer = await fixture.open(name, { peers: links.map(({ port }) => port) });
  await peer.whenReady();
  return { peer, links };
}

async function measureMs(call: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await call();
  return performance.now() - startedAt;
}

const STALE = { consistency: 'stale' } as const;
const readValue = (bucket: Bucket) => bucket.get('k', STALE);
const readMembers = (bucket: Bucket) => bucket.smembers('k', STALE).toArray();
const readExpiry = async (bucket: Bucket) => (await bucket.entry('k', STALE))?.expiresAt !== undefined;

type Step = [
  name: string,
  bucket: string,
  write: (bucket: Bucket) => Promise<unknown>,
  read: (bucket: Bucket) => Promise<unknown>,
  expected: unknown,
];

/** Each step changes what the previous one of its bucket has left. */
const STEPS: Step[] = [
  ['set', 'default', (bucket) => bucket.set('k', 1), readValue, 1],
  ['touch', 'default', (bucket) => bucket.touch('k', { ttlMs: 60_000 }), readExpiry, true],
  ['delete', 'default', (bucket) => bucket.delete('k'), readValue, undefined],
  ['setMany', 'default', (bucket) => bucket.setMany([['k', 2]]), readValue, 2],
  ['clear', 'default', (bucket) => bucket.clear({ prefix: 'k' }), readValue, undefined],
  ['batch', 'default', (bucket) => bucket.batch([{ key: 'k', value: 3, tags: ['t'] }]), readValue, 3],
  ['invalidate', 'default', (bucket) => bucket.invalidate({ tag: 't' }), readValue, undefined],
  ['incr', 'hits', (bucket) => bucket.incr('k', 5), readValue, 5],
  ['decrement', 'hits', (bucket) => bucket.incr('k', -2), readValue, 3],
  ['delete of a counter', 'hits', (bucket) => bucket.delete('k'), readValue, undefined],
  ['sadd', 'tags', (bucket) => bucket.sadd('k', ['a', 'b']), readMembers, ['a', 'b']],
  ['srem', 'tags', (bucket) => bucket.srem('k', 'a'), readMembers, ['b']],
  ['delete of a set', 'tags', (bucket) => bucket.delete('k'), readMembers, []],
  ['set of a sibling', 'carts', (bucket) => bucket.set('k', 4), readValue, 4],
  ['delete of a sibling', 'carts', (bucket) => bucket.delete('k'), readValue, undefined],
];

describe('three near peers', () => {
  const fixture = new PeerFixture(CONFIG);
  let a: Peer;
  let b: Peer;
  let c: Peer;
  let linksOfC: Proxy[];
  let client: Database;

  beforeAll(async () => {
    a = await fixture.open('a');
    ({ peer: b } = await openLinked(fixture, 'b', [a], 1));
    ({ peer: c, links: linksOfC } = await openLinked(fixture, 'c', [a, b], NEAR_DELAY_MS));
    client = fixture.track(await connect(a.url));
  });
  afterEach(async () => {
    for (const link of linksOfC) link.heal();
    await Promise.all([a, b, c].map((peer) => peer.whenSynced()));
  });
  afterAll(() => fixture.close());

  describe.each(['embedded', 'remote'] as const)('with the %s database', (kind) => {
    const getDatabase = (): Database => ({ embedded: a, remote: client })[kind];

    test.each(STEPS)('another peer can read a %s at once', async (_name, name, write, read, expected) => {
      await write(getDatabase().bucket(name));
      expect(await read(c.bucket(name))).toEqual(expected);
    });

    test.each(STEPS)(
      'a %s with acks: 1 waits for no other peer',
      async (_name, name, write, read, expected) => {
        await write(getDatabase().bucket(name, { acks: 1 }));
        expect(await read(c.bucket(name))).not.toEqual(expected);
      },
    );
  });

  test('another peer can read a write over HTTP, an ephemeral key and a write with a quorum at once', async () => {
    await http('PUT', `${a.url}/key/city`, 'Lyon');
    expect(await c.get('city', STALE)).toBe('Lyon');
    await a.set('online', 1, { ephemeral: true });
    expect(await c.get('online', STALE)).toBe(1);
    await a.set('city', 'Nice', { acks: 2 });
    expect(await c.get('city', STALE)).toBe('Nice');
  });

  test('another peer can read each write of a burst at once', async () => {
    const write = async (key: string): Promise<void> => {
      for (let value = 0; value < 5; value++) {
        await a.set(key, value);
        expect(await c.get(key, STALE)).toBe(value);
      }
    };
    await Promise.all(Array.from({ length: 32 }, (_, caller) => write(`burst:${caller}`)));
  });

  test.each<[string, (bucket: Bucket) => Promise<unknown>]>([
    ['srem', (bucket) => bucket.srem('k', 'a')],
    ['clear', (bucket) => bucket.clear({ prefix: 'k' })],
  ])('a %s that finds nothing to do waits for the write that it has relied on', async (_name, remove) => {
    await a.bucket('tags').sadd('k', 'a');
    await remove(b.bucket('tags', { acks: 1 }));
    await eventually(
      'the first removal has arrived',
      async () => (await readMembers(a.bucket('tags'))).length === 0,
      { everyMs: 1 },
    );
    expect(await remove(a.bucket('tags'))).toBe(0);
    expect(await readMembers(c.bucket('tags'))).toEqual([]);
  });

  test('a cache fill waits for no other peer', async () => {
    await a.getOrSet('page', () => 'html');
    expect(await c.get('page', STALE)).toBeUndefined();
  });

  test('the renewal of an adapter waits for no other peer, but its save does', async () => {
    const store = new StoreBucket(a, undefined);
    await store.set('session', 1);
    expect(await c.get('session', STALE)).toBe(1);
    expect(await measureMs(() => store.touch('session', 60_000))).toBeLessThan(NEAR_DELAY_MS);
  });

  test('another peer can read an import at once', async () => {
    const file = join(fixture.folder, 'import.ndjson');
    await writeFile(file, '{"key":"imported","value":1}\n');
    expect(await cli(['--url', a.url, 'import', file])).toMatchObject({ code: 0 });
    expect(await c.get('imported', STALE)).toBe(1);
  });

  test('the first write of a peer that has just restarted waits for its links', async () => {
    const peers = linksOfC.map(({ port }) => port);
    await c.close();
    c = await fixture.open('c', { peers });
    await c.set('first', 1);
    expect(await a.get('first', STALE)).toBe(1);
    expect(await b.get('first', STALE)).toBe(1);
  });

  test('a silent holder fails no write with a short deadline, and delays writes for a second', async () => {
    const hurried = fixture.track(await connect(a.url, { timeoutMs: 400 }));
    for (const link of linksOfC) link.hold('both');
    await hurried.set('late', 1);
    expect(await measureMs(() => a.set('late', 2, { timeoutMs: 100 }))).toBeLessThan(150);
    expect(await measureMs(() => a.set('late', 3))).toBeLessThanOrEqual(1000);
    expect(await measureMs(() => a.set('late', 4))).toBeLessThan(NEAR_DELAY_MS);
    expect(await b.get('late', STALE)).toBe(4);
  });
});

test('a far holder gets a write later, unless the write is explicitly visible', async () => {
  await using fixture = new PeerFixture(CONFIG);
  const a = await fixture.open('a');
  const { peer: b } = await openLinked(fixture, 'b', [a], 1);
  const { peer: site } = await openLinked(fixture, 'site', [a, b], FAR_DELAY_MS);
  await eventually(
    'the links are measured',
    async () => (await measureMs(() => a.set('k', 0))) < FAR_DELAY_MS,
  );
  await a.set('k', 1);
  expect(await b.get('k', STALE)).toBe(1);
  expect(await site.get('k', STALE)).not.toBe(1);
  await a.set('k', 2, { acks: 'visible' });
  expect(await site.get('k', STALE)).toBe(2);
  await site.set('k', 3);
  expect(await a.get('k', STALE)).toBe(2);
});

test('status and doctor name the awaited holders, and the reason for each other one', async () => {
  await using fixture = new PeerFixture({ labels: { zone: 'eu' } });
  const a = await fixture.open('a', {
    buckets: { hits: { policy: 'counter', acks: 1 } },
    gossip: CONFIG.gossip,
  });
  const add = async (name: string, delayMs: number, zone = 'eu'): Promise<Proxy> => {
    const link = fixture.track(await Proxy.to(a.port));
    link.delayMs = delayMs;
    const peer = await fixture.open(name, { peers: [link.port], labels: { zone }, gossip: CONFIG.gossip });
    await peer.whenReady();
    return link;
  };
  await add('b', 1);
  await add('site', FAR_DELAY_MS);
  await add('abroad', 1, 'us');
  const frozen = await add('frozen', 1);
  frozen.hold('both');
  await a.set('k', 1);

  const line = [
    'writes wait for b',
    'not for abroad (in another zone)',
    'not for frozen (out of sync, more than a second behind)',
    'not for site (no round trip under 25 ms)',
    'the config sets acks to 1 in bucket hits',
  ].join('; ');
  const { writeWaits } = await a.status();
  const { peers, self } = await a.clusterStatus();
  expect(writeWaits?.awaited).toEqual(['b']);
  expect(peers.find(({ id }) => id === self)?.status?.writeWaits).toEqual(writeWaits);
  expect((await cli(['--url', a.url, 'status'])).stdout).toContain(line);
  expect((await cli(['--url', a.url, 'doctor'])).stdout).toContain('writes wait for b');
});
