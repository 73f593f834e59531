import { afterEach, expect, jest, test } from '@jest/globals';
import { type CachedRow, MAX_CACHE_AGE_MS, PrefixCache } from '../../../../src/client/cache/prefix-cache.ts';

afterEach(() => void jest.useRealTimers());

const toRow = (version: string, fields = {}): CachedRow => ({
  key: 'k',
  value: '1',
  version,
  timestamp: '',
  ...fields,
});

function createCache(maxBytes = 10_000): PrefixCache {
  const cache = new PrefixCache({ bucket: 'default', prefix: '', maxBytes });
  cache.setCursor('cursor');
  return cache;
}

/** Starts a read, and returns the function that delivers its reply. */
function startRead(cache: PrefixCache, key = 'k'): (row: CachedRow) => Promise<unknown> {
  let deliver: (row: CachedRow) => void;
  const reply = new Promise<CachedRow>((resolve) => {
    deliver = resolve;
  });
  const filled = cache.fill(key, () => reply);
  return (row) => {
    deliver(row);
    return filled;
  };
}

test.each<[string, (cache: PrefixCache) => void]>([
  ['its key', (cache) => cache.invalidate('k')],
  ['its prefix', (cache) => cache.invalidatePrefix('')],
  ['the feed', (cache) => cache.setCursor(undefined)],
])('a late reply does not overwrite an invalidation of %s (redis/lettuce#3481)', async (_, invalidate) => {
  const cache = createCache();
  const reply = startRead(cache);
  invalidate(cache);
  await reply(toRow('old'));
  expect(cache.lookUp('k')).toBeUndefined();
});

test.each([0, 1])('concurrent reads that disagree store nothing, if read %d ends first', async (first) => {
  const cache = createCache();
  const replies = [startRead(cache), startRead(cache)];
  await replies[first]?.(toRow('one'));
  await replies[1 - first]?.(toRow('other'));
  expect(cache.lookUp('k')).toBeUndefined();
});

test('a key that always has a read in flight is cached again after an invalidation', async () => {
  const cache = createCache();
  const earlier = startRead(cache);
  cache.invalidate('k');
  const later = startRead(cache);
  await earlier(toRow('new'));
  startRead(cache);
  await later(toRow('new'));
  expect(cache.lookUp('k')).toEqual(toRow('new'));
});

test('a failed read does not keep its reservation', async () => {
  const cache = createCache();
  await expect(cache.fill('k', () => Promise.reject(new Error('lost')))).rejects.toThrow('lost');
  await startRead(cache)(null);
  expect(cache.lookUp('k')).toBeNull();
});

test.each([1_000, Infinity])(
  'without any report, an entry with a TTL of %d ms ends in time',
  async (ttlMs) => {
    jest.useFakeTimers();
    const cache = createCache();
    await startRead(cache)(toRow('one', { expiresAt: Date.now() + ttlMs }));
    jest.advanceTimersByTime(Math.min(ttlMs, MAX_CACHE_AGE_MS) - 1);
    expect(cache.lookUp('k')).toBeDefined();
    jest.advanceTimersByTime(1);
    expect(cache.lookUp('k')).toBeUndefined();
  },
);

test('evicts the least recently used entries, but none for a value that could never fit', async () => {
  const cache = createCache();
  await startRead(cache, 'hot')(null);
  for (let i = 0; i < 100; i++) {
    await startRead(cache, `key${i}`)(null);
    expect(cache.lookUp('hot')).toBeNull();
  }
  await startRead(cache, 'huge')(toRow('one', { value: 'x'.repeat(5_000) }));
  expect(cache.getStats()).toMatchObject({ entries: 19, evictions: 82 });
  expect(cache.getStats().bytes).toBeLessThanOrEqual(10_000);
});

test('removes the keys of a prefix without a walk through the other keys', async () => {
  const cache = createCache(Infinity);
  for (let i = 0; i < 5000; i++) await startRead(cache, `user:${i}:name`)(null);
  cache.invalidatePrefix('user:1:');
  await startRead(cache, 'user:2:age')(null);
  const startsWith = jest.spyOn(String.prototype, 'startsWith');
  cache.invalidatePrefix('user:2:');
  const comparisons = startsWith.mock.calls.length;
  startsWith.mockRestore();
  expect(comparisons).toBeLessThan(1000);
  expect(cache.lookUp('user:2:age')).toBeUndefined();
  expect(cache.getStats().entries).toBe(4998);
});
