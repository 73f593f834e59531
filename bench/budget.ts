import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { ResultRow } from './result-table.js';
import { formatNumber } from './stats.js';

/** By figure: Rumeur over the plain peer, as it was when somebody last kept it. */
export type Budget = Readonly<Record<string, number>>;

const PATH = fileURLToPath(new URL('../../bench/budget.json', import.meta.url));
/**
 * A figure is slower when even its best round is worse than the budget by this share. Rounds of one sitting differ by a tenth, on a machine that
 * others use by more; a change that costs a quarter shows.
 */
const TOLERANCE = 0.2;

export const readBudget = (): Budget => JSON.parse(readFileSync(PATH, 'utf8')) as Budget;

/** Keeps the medians of what was measured; other figures stay. */
export function saveBudget(rows: readonly ResultRow[]): void {
  const kept = rows.map(({ label, ratio }) => [label, Number(ratio.median.toPrecision(3))] as const);
  writeFileSync(PATH, `${JSON.stringify({ ...readBudget(), ...Object.fromEntries(kept) }, null, 2)}\n`);
}

/** A line for each figure that has become slower. */
export function listRegressions(rows: readonly ResultRow[], budget: Budget): string[] {
  return rows.flatMap(({ label, ratio, better }) => {
    const reached = budget[label];
    if (reached === undefined) return [];
    const best = better === 'more' ? ratio.max : ratio.min;
    const loss = better === 'more' ? reached / best - 1 : best / reached - 1;
    if (loss <= TOLERANCE) return [];
    const percent = Math.round(100 * loss);
    return [
      `SLOWER by ${percent}%: ${label}, ${formatNumber(best)} times the plain peer at best; it was ${formatNumber(reached)}`,
    ];
  });
}
