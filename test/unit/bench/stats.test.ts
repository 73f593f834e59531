import { describe, expect, test } from '@jest/globals';
import { median, quantile, formatNumber } from '../../../bench/harness/stats.ts';

describe('benchmark statistics', () => {
  test('median returns the middle value of unsorted input', () => {
    expect(median([5, 1, 3])).toBe(3);
    expect(median([4, 1, 3, 2])).toBe(2.5);
    expect(median([7])).toBe(7);
  });

  test('quantile returns one of the input values', () => {
    const values = Array.from({ length: 100 }, (_, i) => 100 - i);
    expect(quantile(values, 0.5)).toBe(51);
    expect(quantile(values, 0.99)).toBe(100);
    expect(quantile([3], 0.99)).toBe(3);
  });

  test.each([
    [0.0712, '0.071'],
    [1.5, '1.50'],
    [42.25, '42.3'],
    [735, '735'],
    [39_340, '39.3k'],
    [128_400, '128k'],
    [12_340_000, '12.3M'],
  ])('%d is shown as %s', (value, text) => {
    expect(formatNumber(value)).toBe(text);
  });
});
