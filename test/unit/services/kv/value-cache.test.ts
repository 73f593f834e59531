import { expect, test } from '@jest/globals';
import { ValueCache } from '../../../../src/services/kv/reads/value-cache.js';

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
