import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { listRegressions } from '../../../bench/budget.js';
import { type ResultRow, ROWS } from '../../../bench/result-table.js';
import { ROOT } from '../../tools/markdown.js';

const rowOf = (better: ResultRow['better'], ...ratios: [number, number, number]): ResultRow => {
  const [min, median, max] = ratios;
  const some = { min, median, max };
  return {
    ...{ scenario: 's', figure: 'f', variant: 'fsync', label: 'sets', better, rounds: 3 },
    ...{ ours: some, plain: some, ratio: some },
  };
};

test('a figure is slower when even its best round is worse than what was reached, by more than a fifth', () => {
  const budget = { sets: 2 };
  expect(listRegressions([rowOf('more', 1, 1.2, 1.7)], budget)).toEqual([]);
  expect(listRegressions([rowOf('more', 1, 1.2, 1.6)], budget)).toEqual([
    'SLOWER by 25%: sets, 1.60 times the plain peer at best; it was 2.00',
  ]);
  expect(listRegressions([rowOf('less', 2.3, 3, 4)], budget)).toEqual([]);
  expect(listRegressions([rowOf('less', 2.5, 3, 4)], budget)).toHaveLength(1);
  expect(listRegressions([rowOf('more', 0.1, 0.1, 0.1)], {})).toEqual([]);
});

test('the budget names every figure, and nothing else', () => {
  const budget = JSON.parse(readFileSync(join(ROOT, 'bench/budget.json'), 'utf8')) as Record<string, number>;
  expect(Object.keys(budget).sort()).toEqual(ROWS.map(({ label }) => label).sort());
});
