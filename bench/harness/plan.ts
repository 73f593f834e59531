import { BUDGET_ROWS } from '../report/budget.js';
import { COMPARED_ROWS } from '../report/figures.js';
import type { BenchOptions } from './options.js';
import type { Variant } from '../systems/bench-peer.js';
import { ROWS, type RowSpec } from '../report/result-table.js';
import type { BenchScenario } from '../scenarios/core/scenario.js';

export const ALL_ROWS: readonly RowSpec[] = [...ROWS, ...COMPARED_ROWS];

export interface PlannedScenario {
  readonly scenario: BenchScenario;
  readonly variants: readonly Variant[];
}

/**
 * Chooses the scenarios of a run, and the variants of each. A variant runs only where a wanted row needs it.
 * Unless `--only` names it, a scenario runs only if it has something to compare.
 */
export function planRun(
  scenarios: readonly BenchScenario[],
  { only, systems, check, targets }: Pick<BenchOptions, 'only' | 'systems' | 'check' | 'targets'>,
): PlannedScenario[] {
  const wantsAllRows = !check && !targets;
  const wanted = ALL_ROWS.filter((row) => {
    if (wantsAllRows) return true;
    if (check && BUDGET_ROWS.includes(row)) return true;
    return targets && row.target !== undefined;
  });
  return scenarios.flatMap((scenario) => {
    const rows = wanted.filter(
      (row) =>
        row.scenario === scenario.name && systems.includes(row.variant) && systems.includes(row.against),
    );
    // A scenario with a `judge` reports its own verdict, even without a row.
    const isJudged = wantsAllRows && scenario.judge !== undefined;
    const hasResults = rows.length > 0 || isJudged;
    const isDefault = hasResults && !scenario.isExtra;
    const isSelected = only.length > 0 ? only.includes(scenario.name) : isDefault;
    if (!isSelected) return [];
    const compared = rows.flatMap(({ variant, against }) => [variant, against]);
    // `fsync` is Rumeur with its defaults, which always runs.
    const variants = systems.filter((name) => name === 'fsync' || compared.includes(name));
    return [{ scenario, variants }];
  });
}
