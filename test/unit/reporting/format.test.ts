import { expect, test } from '@jest/globals';
import { HOUR_MS, MINUTE_MS } from '../../../src/model/base/time-units.ts';
import { formatDuration, formatElapsed } from '../../../src/reporting/format.ts';

test.each([
  [340, '340 ms', '1 s'],
  [4_500, '4.5 s', '4 s'],
  [61_000, '61 s', '61 s'],
  [2.5 * MINUTE_MS, '2.5 min', '3 min'],
  [45.2 * MINUTE_MS, '45 min', '45 min'],
  [1.5 * HOUR_MS, '1.5 h', '2 h'],
  [60 * HOUR_MS, '2.5 days', '3 days'],
])('%d ms is a duration of %s, and %s as a running time', (ms, duration, elapsed) => {
  expect(formatDuration(ms)).toBe(duration);
  expect(formatElapsed(ms)).toBe(elapsed);
});
