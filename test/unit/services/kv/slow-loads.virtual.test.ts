/** `getOrSet` stores the result of a load that outlasts invalidation rules, unless one of them matched. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { Fixture } from '../../../integration/ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LOAD_MS = 300_000;
let fixture: Fixture;
/** How far both clocks are ahead. It only grows, as a monotonic clock must. */
let aheadMs = 0;

beforeEach(() => {
  fixture = new Fixture();
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs);
});

afterEach(async () => {
  await fixture.close();
  jest.restoreAllMocks();
});

async function openPeer(): Promise<Peer> {
  const peer = await fixture.openWith({ dataDir: fixture.folder }, { clock: () => Date.now() + aheadMs });
  return fixture.track(peer);
}

async function post({ url }: Peer, path: string): Promise<unknown> {
  const response = await fetch(url + path, { method: 'POST' });
  expect(response.status).toBe(200);
  return response.json();
}

/** Advances the clocks, and waits until the peer has collected what has expired. */
async function passTime(peer: Peer, bucket: string): Promise<void> {
  await peer.set('expiring', 1, { bucket, ttlMs: 1 });
  aheadMs += LOAD_MS;
  await eventually('the value is collected', async () => {
    const { writes } = await peer.explain('expiring', { bucket });
    return writes.length === 0;
  });
}

test.each([{ policy: 'lww' }, { shards: 2, replicas: 1 }, { policy: 'leader', voters: 1 }] as const)(
  'a slow load is stored unless it was invalidated: %j',
  async (layout) => {
    const peer = await openPeer();
    await peer.createBucket('cache', layout);
    const cache = peer.bucket('cache');
    const load = async (): Promise<number> => {
      // An invalidation through `peer` would discard the load without asking the lease.
      await post(peer, '/invalidate?bucket=cache&tag=changed');
      await passTime(peer, 'cache');
      return 1;
    };
    await cache.getOrSet('valid', load, { tags: ['unchanged'] });
    expect(await cache.get('valid')).toBe(1);
    await cache.getOrSet('stale', load, { tags: ['changed'] });
    expect(await cache.get('stale')).toBeUndefined();
  },
  60_000,
);

test('a restarted peer rejects a lease that predates an expired rule', async () => {
  const former = await openPeer();
  const { lease } = (await post(former, '/key/k/lease')) as { lease: string };
  await former.invalidate({ prefix: 'k' });
  await passTime(former, 'default');
  await former.close();
  const { url } = await openPeer();
  const request = { method: 'PUT', body: '1', headers: { 'content-type': 'application/json' } };
  const response = await fetch(`${url}/key/k?lease=${lease}`, request);
  expect(response.status).toBe(412);
}, 60_000);

test.each(['lww', 'fww', 'leader'] as const)('a lease ends with its %s bucket', async (policy) => {
  const peer = await openPeer();
  await peer.createBucket('cache', { policy });
  const cache = peer.bucket('cache');
  await cache.getOrSet('k', async () => {
    await peer.deleteBucket('cache');
    await peer.createBucket('cache', { policy });
    return 'stale';
  });
  expect(await cache.get('k')).toBeUndefined();
});

test('a siblings bucket grants no lease, because a delete could not end it', async () => {
  const peer = await openPeer();
  await peer.createBucket('cache', { policy: 'siblings' });
  const loading = peer.bucket('cache').getOrSet('k', () => 1);
  await expect(loading).rejects.toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });
});
