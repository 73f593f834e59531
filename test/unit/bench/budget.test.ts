import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUDGET_ROWS, listRegressions, listUnchecked } from '../../../bench/report/budget.js';
import { type ResultRow, ROWS } from '../../../bench/report/result-table.js';
import { ROOT } from '../../tools/markdown.js';

/** Builds a row from the lowest, the median and the highest ratio of its rounds. */
const buildRow = (better: ResultRow['better'], min: number, median: number, max: number): ResultRow => {
  const summary = { min, median, max };
  return {
    scenario: 's',
    figure: 'f',
    variant: 'fsync',
    against: 'plain',
    label: 'sets',
    better,
    rounds: 3,
    ours: summary,
    theirs: summary,
    ratio: summary,
  };
};

test('reports a regression when even the best round is over 20% worse than the budget', () => {
  const budget = { sets: 2 };
  expect(listRegressions([buildRow('more', 1, 1.2, 1.7)], budget)).toEqual([]);
  expect(listRegressions([buildRow('more', 1, 1.2, 1.6)], budget)).toEqual([
    'SLOWER by 25%: sets: the best ratio is 1.60, the budget is 2.00',
  ]);
  expect(listRegressions([buildRow('less', 2.3, 3, 4)], budget)).toEqual([]);
  expect(listRegressions([buildRow('less', 2.5, 3, 4)], budget)).toHaveLength(1);
  expect(listRegressions([buildRow('more', 0.1, 0.1, 0.1)], {})).toEqual([]);
});

test('reports the rows that were not measured or have no budget as skipped', () => {
  const [missing, unrecorded, ...rest] = BUDGET_ROWS.map(({ label }) => label);
  const rows = [unrecorded ?? '', ...rest].map((label) => ({ ...buildRow('more', 1, 1, 1), label }));
  const budget = Object.fromEntries(rest.map((label) => [label, 1]));
  expect(listUnchecked(rows, budget)).toEqual([
    `skipped: ${missing}: not measured`,
    `skipped: ${unrecorded}: no budget yet; record one with --keep`,
  ]);
});

test('the budget has every ratio to the plain peer, and no entry without a row', () => {
  const budget = JSON.parse(readFileSync(join(ROOT, 'bench/budget.json'), 'utf8')) as Record<string, number>;
  const plainLabels = ROWS.map(({ label }) => label);
  expect(Object.keys(budget)).toEqual(expect.arrayContaining(plainLabels));
  const allLabels = BUDGET_ROWS.map(({ label }) => label);
  expect(allLabels).toEqual(expect.arrayContaining(Object.keys(budget)));
});
