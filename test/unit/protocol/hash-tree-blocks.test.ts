import { expect, test } from '@jest/globals';
import { isBlock, RANGE_SHIFTS } from '../../../src/protocol/hash-tree-blocks.ts';

test('isBlock accepts only existing levels and safe sequence numbers', () => {
  RANGE_SHIFTS.forEach((shift, level) => {
    const last = Math.floor(Number.MAX_SAFE_INTEGER / 2 ** shift);
    expect(isBlock(level, 0)).toBe(true);
    expect(isBlock(level, last)).toBe(true);
    expect(isBlock(level, last + 1)).toBe(false);
  });
  expect(isBlock(RANGE_SHIFTS.length, 0)).toBe(false);
  expect(isBlock(0, -1)).toBe(false);
});
