import { describe, expect, test } from '@jest/globals';
import { isId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';

describe('random', () => {
  test('a seed always produces the same numbers', () => {
    const random = new Random([1, 2, 3, 4]);
    const words = [random.uint32(), random.uint32(), random.uint32(), random.uint32()];
    expect(words).toMatchInlineSnapshot(`
     [
       417285410,
       1196253302,
       123583739,
       800524041,
     ]
    `);
    expect(random.id()).toMatchInlineSnapshot(`"feD_QXamv6UNFb6TAlOAV"`);
    expect(Random.fromNumber(42).float()).toMatchInlineSnapshot(`0.7629594556055963`);
  });

  test('different seeds produce different sequences', () => {
    const ids = [0, 1, 2, 2 ** 32, 2 ** 33].map((seed) => Random.fromNumber(seed).id());
    expect(new Set(ids).size).toBe(ids.length);
  });

  test('generates valid ids that use the whole alphabet', () => {
    const random = Random.fromNumber(1);
    const ids = Array.from({ length: 500 }, () => random.id());
    expect(ids.every(isId)).toBe(true);
    expect(new Set(ids.join('')).size).toBe(64);
  });

  test('integer and pick return every value in their range and no other', () => {
    const random = Random.fromNumber(3);
    const drawn = new Set(Array.from({ length: 200 }, () => random.integer(-1, 2)));
    expect([...drawn].sort((a, b) => a - b)).toEqual([-1, 0, 1, 2]);
    const picked = Array.from({ length: 100 }, () => random.pick(['a', 'b']));
    expect(new Set(picked)).toEqual(new Set(['a', 'b']));
    expect(random.pick<string>([])).toBeUndefined();
  });
});
