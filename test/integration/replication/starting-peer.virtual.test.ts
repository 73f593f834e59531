/** The first calls at a peer that has missed writes while it was stopped. */
import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();
jest.setTimeout(120_000);

const fixture = new PeerFixture({
  gossip: { discovery: false },
  buckets: { seats: { policy: 'fww' }, hits: { policy: 'counter' }, likes: { policy: 'set' } },
});
let other: Peer;
let proxy: Proxy;

/** A temporary peer has no address that the other one could dial, so the proxy carries its only link. */
const start = (name = 'web'): Promise<Peer> => fixture.open(name, { peers: [proxy.port], temporary: true });

beforeEach(async () => {
  other = await fixture.open('other');
  proxy = fixture.track(await Proxy.to(other.port));
  await other.set('cart', 'old');
  const web = await start();
  await web.whenSynced();
  await web.close();
  await other.set('cart', 'new');
  proxy.delayMs = 100;
});
afterEach(() => fixture.close());

/** Makes the next catch-up last about 15 seconds. */
async function slowDownTransfer(): Promise<void> {
  for (let i = 0; i < 30; i++) await other.set(`file${i}`, randomBytes(10_000));
  await other.set('cart', 'newest');
  proxy.bytesPerSecond = 20_000;
}

const READERS: Record<string, (peer: Peer) => Promise<unknown>> = {
  get: (peer) => peer.get('cart'),
  entries: async (peer) => (await Array.fromAsync(peer.entries({ prefix: 'cart' })))[0]?.value,
  snapshot: async (peer) => {
    using snapshot = await peer.snapshot();
    return await snapshot.get('cart');
  },
  client: async (peer) => fixture.track(await connect(peer.url)).get('cart'),
  http: async (peer) => {
    const response = await fetch(`${peer.url}/key/cart`);
    return ((await response.json()) as { value: unknown }).value;
  },
  command: async (peer) => (await cli(['--url', peer.url, 'get', 'cart'])).stdout.trim().replaceAll('"', ''),
};

describe.each([
  ['a restarted peer', 'web'],
  ['a new peer', 'fresh'],
])('%s', (_kind, name) => {
  test.each(Object.entries(READERS))('has the missed write for its first read: %s', async (_how, read) => {
    expect(await read(await start(name))).toBe('new');
  });
});

test('conditions, increments and removals see the missed writes', async () => {
  await other.set('settings', 'chosen');
  await other.set('batched', 'chosen');
  await other.bucket('seats').set('a1', 'ada');
  await other.bucket('hits').incr('home', 5);
  await other.bucket('likes').sadd('post', ['ada']);
  const web = await start();
  const outcomes = await Promise.allSettled([
    web.set('settings', 'default', { ifVersion: null }),
    web.batch([{ key: 'batched', value: 'default', ifVersion: null }]),
    web.bucket('seats').set('a1', 'bob'),
    web.bucket('hits').incr('home'),
    web.bucket('likes').srem('post', ['ada']),
  ]);
  expect(outcomes).toMatchObject([
    { reason: { code: 'PRECONDITION_FAILED' } },
    { reason: { code: 'PRECONDITION_FAILED' } },
    { reason: { code: 'EXISTS' } },
    { value: { value: 6 } },
    { value: 1 },
  ]);
  await web.close();
});

test('a peer that joins at run time has the writes of its cluster for its next read', async () => {
  const lone = await fixture.open('lone', { temporary: true });
  await lone.addPeer(`127.0.0.1:${proxy.port}`);
  expect(await lone.get('cart')).toBe('new');
});

test('if the transfer outlasts the deadline, a read fails, but a stale read and a plain write do not', async () => {
  await slowDownTransfer();
  const web = await start();
  expect(await web.get('cart', { consistency: 'stale' })).toBe('old');
  await web.set('own', 1);
  await expect(web.get('cart')).rejects.toMatchObject({ code: 'CATCHING_UP' });
  expect((await fetch(`${web.url}/key/cart`)).status).toBe(503);
  await web.close();
});

test('a client waits for the transfer as long as its own deadline allows', async () => {
  await slowDownTransfer();
  const web = await start();
  const hasty = fixture.track(await connect(web.url, { timeoutMs: 3_000 }));
  const patient = fixture.track(await connect(web.url, { timeoutMs: 60_000 }));
  const read = patient.get('cart');
  await expect(hasty.get('cart')).rejects.toMatchObject({ code: 'CATCHING_UP' });
  await expect(hasty.set('cart', 1, { ifVersion: null })).rejects.toMatchObject({ code: 'CATCHING_UP' });
  expect(await read).toBe('newest');
});

test.each([
  ['refused', () => proxy.partition(), 0],
  ['silent', () => proxy.hold('both'), 2],
])('if its dials are %s, the peer serves its own copy', async (_state, cut, seconds) => {
  cut();
  const web = await start();
  const startedAt = performance.now();
  expect(await web.get('cart')).toBe('old');
  expect(Math.round((performance.now() - startedAt) / 1000)).toBe(seconds);
});

test('a burst of first reads waits for room', async () => {
  const web = await start();
  const values = await Promise.all(Array.from({ length: 51_000 }, () => web.get('cart')));
  expect(new Set(values)).toEqual(new Set(['new']));
});

describe.each([
  ['get', (peer: Peer) => peer.get('k', { bucket: 'orders' })],
  [
    'http',
    async (peer: Peer) => {
      const response = await fetch(`${peer.url}/key/k?bucket=orders`);
      return ((await response.json()) as { value: unknown }).value;
    },
  ],
])('the first read of a new peer (%s) waits for the definition', (_how, read) => {
  test('of a bucket that was created at run time', async () => {
    await other.createBucket('orders');
    await other.set('k', 1, { bucket: 'orders' });
    expect(await read(await start('fresh'))).toBe(1);
  });

  test('of a sharded bucket in its config', async () => {
    const buckets = { orders: { shards: 3 } };
    const seed = await fixture.open('seed', { buckets });
    await seed.set('k', 1, { bucket: 'orders' });
    expect(await read(await fixture.open('fresh', { buckets, peers: [seed.url] }))).toBe(1);
  });
});
