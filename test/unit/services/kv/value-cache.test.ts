import { expect, jest, test } from '@jest/globals';
import { ValueCache } from '../../../../src/services/kv/reads/value-cache.ts';

const now = (): number => 1000;
const buildValue = (position: number): string => `"${position}${'é'.repeat((position * 37) % 300)}"`;

test.each([0, 100, 200, 5001, 300_000])('a cache of %i bytes never returns a wrong value', (maxBytes) => {
  const cache = new ValueCache(maxBytes);
  const wrong: number[] = [];
  for (let newest = 1; newest < 2000; newest++) {
    cache.set(newest, buildValue(newest), Infinity);
    for (const age of [0, 1, 11, 12, 13, 39, 740]) {
      const position = Math.max(0, newest - age);
      const value = cache.get(position, () => -1);
      if (value !== undefined && value !== buildValue(position)) wrong.push(position);
    }
  }
  expect(wrong).toEqual([]);
  expect(cache.bytes).toBeLessThanOrEqual(maxBytes);
});

test('a full cache keeps the newest values', () => {
  const cache = new ValueCache(5000);
  for (let position = 0; position < 100; position++) cache.set(position, buildValue(position), Infinity);
  expect(cache.get(95, now)).toBe(buildValue(95));
  expect(cache.get(70, now)).toBeUndefined();
});

test('a value is cached until it expires', () => {
  const cache = new ValueCache(5000);
  cache.set(0, '1', now());
  expect(cache.get(0, () => now() - 1)).toBe('1');
  expect(cache.get(0, now)).toBeUndefined();
});

/** Reads a value as an embedded peer does. */
function read(cache: ValueCache, position: number, stored: string): unknown {
  const cached = cache.get(position, now);
  if (cached === undefined) cache.set(position, stored, Infinity);
  return cache.decode(cached ?? stored);
}

test('a value that is read repeatedly is copied instead of parsed', () => {
  const cache = new ValueCache(2 ** 20);
  const text = '{"__proto__":{"admin":true},"list":[{"n":1},null]}';
  const parse = jest.spyOn(JSON, 'parse');
  for (let i = 0; i < 5; i++) {
    const value = read(cache, 1, text) as { list: [{ n: number }] };
    expect(JSON.stringify(value)).toBe(text);
    expect('admin' in value).toBe(false);
    value.list[0].n++;
  }
  expect(parse).toHaveBeenCalledTimes(2);
  parse.mockRestore();
});

test('a parsed value is used only for its own text, and only until it expires', () => {
  const cache = new ValueCache(2 ** 20);
  cache.set(1, '[1]', now() + 1);
  read(cache, 1, '[1]');
  cache.get(1, now);
  expect(cache.decode('[2]')).toEqual([2]);
  expect(cache.get(1, () => now() + 1)).toBeUndefined();
});

test('parsed values share the limit with the ring, and make room for new ones', () => {
  const maxBytes = 20_000;
  const cache = new ValueCache(maxBytes);
  let peak = 0;
  for (let i = 0; i < 1000; i++) {
    read(cache, i >> 1, buildValue(i >> 1));
    peak = Math.max(peak, cache.bytes);
  }
  expect(peak).toBeLessThanOrEqual(maxBytes);
  for (let i = 0; i < 1000; i++) read(cache, 5000, '[1]');
  const parse = jest.spyOn(JSON, 'parse');
  read(cache, 5000, '[1]');
  expect(parse).not.toHaveBeenCalled();
  parse.mockRestore();
});

test('values that are read only once rarely enter the cache, but a popular one still does', () => {
  const cache = new ValueCache(2 ** 24);
  const text = JSON.stringify('v'.repeat(100));
  for (let position = 0; position < 20_000; position++) read(cache, position, text);
  expect(cache.bytes).toBeLessThanOrEqual(2 ** 20);
  for (let i = 0; i < 20; i++) read(cache, 20_000, text);
  expect(cache.get(20_000, now)).toBe(text);
});
