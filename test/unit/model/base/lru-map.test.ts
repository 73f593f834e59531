import { describe, expect, test } from '@jest/globals';
import { LruMap } from '../../../../src/model/base/lru-map.js';

describe('LruMap', () => {
  test('keeps at least the minSize most recently set keys', () => {
    const map = new LruMap<string, number>(3);
    for (const [i, key] of ['a', 'b', 'c', 'a', 'd', 'e', 'f', 'g'].entries()) map.set(key, i);
    expect(['e', 'f', 'g'].map((key) => map.get(key))).toEqual([5, 6, 7]);
    expect(['a', 'b', 'c'].map((key) => map.get(key))).toEqual([undefined, undefined, undefined]);
  });

  test('returns the latest value of a key from either generation', () => {
    const map = new LruMap<string, number>(2);
    for (const [i, key] of ['a', 'b', 'c', 'a'].entries()) map.set(key, i);
    expect(map.get('a')).toBe(3);
    expect(map.get('b')).toBe(1);
    expect(map.get('c')).toBe(2);
  });

  test('never holds more than twice minSize keys', () => {
    const map = new LruMap<number, number>(10);
    for (let i = 0; i < 1000; i++) {
      map.set(i, i);
      expect(map.size).toBeLessThanOrEqual(20);
    }
  });

  test('evicts nothing when one key is set repeatedly', () => {
    const map = new LruMap<string, number>(2);
    map.set('a', 1);
    for (let i = 0; i < 100; i++) map.set('b', i);
    expect(map.get('a')).toBe(1);
  });
});
