import { expect, test } from '@jest/globals';
import { createZipfian, scatter } from '../../../bench/harness/key-chooser.ts';

test('zipfian ranks follow the distribution with the constant 0.99', () => {
  const count = 1000;
  const draws = 20_000;
  let draw = 0;
  // Evenly spaced inputs give the distribution of the generator without sampling noise.
  const nextRank = createZipfian(count, () => draw++ / draws);
  const ranks = Array.from({ length: draws }, nextRank);
  /** Sums the ideal weights of the ranks below `end`. */
  const weighBelow = (end: number): number => {
    const weights = Array.from({ length: end }, (_, rank) => (rank + 1) ** -0.99);
    return weights.reduce((sum, weight) => sum + weight);
  };
  const errorBelow = (end: number): number => {
    const observedShare = ranks.filter((rank) => rank < end).length / draws;
    const expectedShare = weighBelow(end) / weighBelow(count);
    return Math.abs(observedShare - expectedShare);
  };
  // The first two ranks are exact, and the others are approximated.
  for (const end of [1, 2]) expect(errorBelow(end)).toBeLessThan(0.001);
  for (const end of [10, 100, 500]) expect(errorBelow(end)).toBeLessThan(0.02);
  expect(ranks[0]).toBe(0);
  expect(ranks.at(-1)).toEqual(count - 1);
});

test.each([1, 100, 1024])('scattering %i positions visits each key once', (count) => {
  const positions = Array.from({ length: count }, (_, i) => i);
  const visited = positions.map((position) => scatter(position, count));
  expect(visited.sort((a, b) => a - b)).toEqual(positions);
});
