import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.js';
import { EMPTY_CELL, hasLive, isLive, findByDot, without } from '../../../src/model/cell.js';
import { sealEntry } from '../../../src/model/entry.js';
import type { Stamp } from '../../../src/model/timestamp.js';

const writerId = 'o'.repeat(21) as WriterId;
const write = (seq: number, value: string | null) =>
  sealEntry({ key: 'k', writerId, seq, stamp: BigInt(seq) as Stamp, value });
const tombstone = write(1, null);
const live = write(2, '1');

describe('a cell', () => {
  test('is live if at least one of its writes is not a tombstone', () => {
    expect(isLive(tombstone)).toBe(false);
    expect(isLive(live)).toBe(true);
    expect(hasLive(EMPTY_CELL)).toBe(false);
    expect(hasLive([tombstone])).toBe(false);
    expect(hasLive([tombstone, live])).toBe(true);
  });

  test('findByDot() returns the write with the given dot, if the cell contains it', () => {
    expect(findByDot([tombstone, live], { writerId, seq: 2 })).toBe(live);
    expect(findByDot([tombstone], { writerId, seq: 2 })).toBeUndefined();
    expect(findByDot([tombstone, live], { writerId: 'p'.repeat(21), seq: 2 })).toBeUndefined();
  });

  test('without() returns the entries that the other cell lacks', () => {
    expect(without([tombstone], EMPTY_CELL)).toEqual([tombstone]);
    expect(without(EMPTY_CELL, [tombstone])).toEqual([]);
    expect(without([live], [tombstone])).toEqual([live]);
    expect(without([live], [tombstone, live])).toEqual([]);
    expect(without([tombstone, live], [live])).toEqual([tombstone]);
    const many = Array.from({ length: 20 }, (_, i) => write(i + 3, null));
    expect(without([...many, live], many)).toEqual([live]);
  });
});
