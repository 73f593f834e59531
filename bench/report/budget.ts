import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { COMPARED_ROWS } from './figures.js';
import { ROWS, type ResultRow, type RowSpec } from './result-table.js';
import { formatNumber } from '../harness/stats.js';

/**
 * The saved performance budget. For each row label, it holds the ratio of Rumeur's result to the other
 * system's result.
 */
export type Budget = Readonly<Record<string, number>>;

const PATH = fileURLToPath(new URL('../../../bench/budget.json', import.meta.url));
/**
 * The allowed slowdown relative to the budget, as a fraction. A result is a regression only if even its best
 * round exceeds this tolerance. The rounds of one run differ by about 10%, or more on a busy machine. The
 * tolerance allows for that noise and still detects a 25% slowdown.
 */
const TOLERANCE = 0.2;

/** The rows that the budget can hold: all ratios to the baseline peer, and the targets for Redis and etcd. */
export const BUDGET_ROWS: readonly RowSpec[] = [
  ...ROWS,
  ...COMPARED_ROWS.filter(({ target, against }) => target && (against === 'redis' || against === 'etcd')),
];

export const readBudget = (): Budget => JSON.parse(readFileSync(PATH, 'utf8')) as Budget;

/** Saves the measured medians as the new budget. Rows that were not measured keep their previous budget. */
export function saveBudget(rows: readonly ResultRow[]): void {
  const measured = rows
    .filter(({ label }) => BUDGET_ROWS.some((row) => row.label === label))
    .map(({ label, ratio }) => [label, Number(ratio.median.toPrecision(3))] as const);
  const budget = { ...readBudget(), ...Object.fromEntries(measured) };
  writeFileSync(PATH, `${JSON.stringify(budget, null, 2)}\n`);
}

/** Returns one line for each row that `--check` could not compare with the budget. */
export function listUnchecked(rows: readonly ResultRow[], budget: Budget): string[] {
  return BUDGET_ROWS.flatMap(({ label }) => {
    if (!rows.some((row) => row.label === label)) return [`skipped: ${label}: not measured`];
    return label in budget ? [] : [`skipped: ${label}: no budget yet; record one with --keep`];
  });
}

/** Returns one line for each regression. */
export function listRegressions(rows: readonly ResultRow[], budget: Budget): string[] {
  return rows.flatMap(({ label, ratio, better }) => {
    const budgeted = budget[label];
    if (budgeted === undefined) return [];
    const best = better === 'more' ? ratio.max : ratio.min;
    const slowdownFactor = better === 'more' ? budgeted / best : best / budgeted;
    const loss = slowdownFactor - 1;
    if (loss <= TOLERANCE) return [];
    const percent = Math.round(100 * loss);
    const ratios = `the best ratio is ${formatNumber(best)}, the budget is ${formatNumber(budgeted)}`;
    return [`SLOWER by ${percent}%: ${label}: ${ratios}`];
  });
}
