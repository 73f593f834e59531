import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const TTL_MS = 10;
const HOUR_MS = 3_600_000;
/** More writes than a feed reads in one page. */
const MANY_WRITES = 3000;

const fixture = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => fixture.close());
const config = { storage: 'memory', buckets: { default: {}, hits: { policy: 'counter' } } } as const;
let now: number;
let peer: Peer;

beforeEach(async () => {
  now = Date.now();
  peer = await fixture.open('one', config, { clock: () => now });
});

test.each([1, HOUR_MS])('a feed receives every expiry after the time steps back by %d ms', async (stepMs) => {
  const watch = peer.watch();
  await peer.set('early', 1, { ttlMs: TTL_MS });
  await peer.set('late', 1, { ttlMs: 2 * TTL_MS });
  now += TTL_MS;
  for await (const change of watch) {
    if ('deleted' in change) break;
  }
  now -= stepMs;
  const copy = new Set<string>();
  for await (const item of peer.changes({ since: 'start' })) {
    if (!('key' in item)) {
      now += stepMs + TTL_MS;
    } else if ('deleted' in item) {
      copy.delete(item.key);
      // The order is not fixed, because the timer of `late` can fire before the scan finds `early`.
      if (copy.size === 0) break;
    } else {
      copy.add(item.key);
    }
  }
  expect([...copy]).toEqual([]);
});

test.each(['lww', 'leader'] as const)(
  'an expired value in a %s bucket stays absent for reads and writes after a small step back',
  async (policy) => {
    const options = { bucket: 'values' };
    await peer.createBucket('values', { policy });
    await peer.set('key', 1, { ...options, ttlMs: TTL_MS });
    now += TTL_MS;
    expect(await peer.has('key', options)).toBe(false);
    now -= 1;
    expect(await peer.touch('key', options)).toMatchObject({ found: false });
    expect(await peer.has('key', options)).toBe(false);
    expect(await peer.delete('key', options)).toMatchObject({ found: false });
  },
);

test('a new feed receives the expiry of a counter whose writes are in different pages', async () => {
  const hits = { bucket: 'hits' };
  const expiring = { ...hits, ttlMs: TTL_MS };
  const other = await fixture.open('two', { ...config, peers: [peer.url] }, { clock: () => now });
  await other.incr('key', 1, expiring);
  await eventually('the increment is replicated', () => peer.has('key', hits));
  await Promise.all(Array.from({ length: MANY_WRITES }, (_, i) => peer.incr(`filler/${i}`, 1, hits)));
  await peer.incr('key', 1, expiring);
  const watch = peer.watch(hits);
  let isInCopy: boolean | undefined;
  for await (const item of peer.changes({ ...hits, since: 'start' })) {
    if (!('key' in item)) break;
    if (item.key !== 'key') continue;
    isInCopy = !('deleted' in item);
    if (!isInCopy) break;
    now += TTL_MS;
    await watch.next();
  }
  expect(isInCopy).toBe(false);
});
