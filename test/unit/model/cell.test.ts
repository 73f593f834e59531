import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { EMPTY_CELL, without } from '../../../src/model/cell.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';

const writerId = 'o'.repeat(21) as WriterId;
const write = (seq: number, value: string | null) =>
  sealEntry({ key: 'k', writerId, seq, stamp: BigInt(seq) as Stamp, value });
const tombstone = write(1, null);
const live = write(2, '1');

describe('a cell', () => {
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
