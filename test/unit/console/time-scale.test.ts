import { expect, test } from '@jest/globals';
import { TimeScale } from '../../../console/visualization/time-scale.ts';

test('maps time linearly when there is no gap', () => {
  const scale = new TimeScale([10, 40, 10]);
  expect(scale.toPosition(40) / scale.toPosition(10)).toBeCloseTo(4);
  expect(scale.toTime(scale.toPosition(25))).toBeCloseTo(25);
  expect(scale.gaps).toEqual([]);
});

test('compresses a one-minute gap, so that the arrivals around it stay visible', () => {
  const scale = new TimeScale([10, 60_010, 60_020]);
  expect(scale.gaps).toMatchObject([{ ms: 60_000 }]);
  expect(scale.toPosition(10)).toBeGreaterThan(0.3);
  expect(scale.toTime(1)).toBe(60_020);
});
