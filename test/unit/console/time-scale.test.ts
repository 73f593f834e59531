import { expect, test } from '@jest/globals';
import { TimeScale } from '../../../console/visualization/time-scale.js';

test('time runs evenly', () => {
  const scale = new TimeScale([10, 40, 10]);
  expect(scale.placeOf(40) / scale.placeOf(10)).toBeCloseTo(4);
  expect(scale.timeAt(scale.placeOf(25))).toBeCloseTo(25);
  expect(scale.silences).toEqual([]);
});

test('a minute behind a cut leaves room for the milliseconds before and after it', () => {
  const scale = new TimeScale([10, 60_010, 60_020]);
  expect(scale.silences).toMatchObject([{ ms: 60_000 }]);
  expect(scale.placeOf(10)).toBeGreaterThan(0.3);
  expect(scale.timeAt(1)).toBe(60_020);
});
