import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
beforeEach(async () => {
  const limits = { valueCacheBytes: 2048 };
  peer = await fixture.openWith({ storage: 'memory', limits });
});
afterEach(() => fixture.close());

const countHits = async (): Promise<number | undefined> => (await peer.status()).counters['valueCacheHits'];

test('a cached value is never shared or stale', async () => {
  await peer.set('k', [1], { ttlMs: 3_600_000, tags: ['t'] });
  const uncached = await peer.entry('k');
  expect(await peer.entry('k')).toEqual(uncached);
  const first = await peer.get<number[]>('k');
  first?.push(2);
  expect(await peer.get('k')).toEqual([1]);
  expect(await countHits()).toBe(3);
  await peer.set('k', [3]);
  expect(await peer.get('k')).toEqual([3]);
  await peer.delete('k');
  expect(await peer.get('k')).toBeUndefined();
});

test('a scan does not evict a cached value', async () => {
  await peer.setMany(Array.from({ length: 50 }, (_, i) => [`k${i}`, 'v'.repeat(100)] as const));
  await peer.get('k0');
  await peer.entries().toArray();
  await peer.get('k0');
  expect(await countHits()).toBe(1);
});
