import { COMPARED_ROWS, fillSizes } from '../report/figures.ts';
import type { BenchOptions } from './options.ts';
import type { Variant } from '../systems/bench-peer.ts';
import { ROWS, type RowSpec } from '../report/result-table.ts';
import { APP_ROWS } from '../scenarios/app/figures.ts';
import type { BenchScenario } from '../scenarios/core/scenario.ts';
import { OPERATION_ROWS } from '../scenarios/operations/rows.ts';

export const ALL_ROWS: readonly RowSpec[] = [...ROWS, ...COMPARED_ROWS, ...APP_ROWS, ...OPERATION_ROWS];

export interface PlannedScenario {
  readonly scenario: BenchScenario;
  readonly variants: readonly Variant[];
  /** The wanted rows of the scenario, including those whose other system does not run. */
  readonly rows: readonly RowSpec[];
}

/** Returns the rows that `--check`, `--interfaces` and `--rows` leave. */
export const selectRows = ({ check, interfaces, rows, sizes }: BenchOptions): RowSpec[] =>
  ALL_ROWS.filter((row) => {
    if (check && row.against !== 'before') return false;
    if (interfaces.length > 0 && !interfaces.includes(row.interface ?? '')) return false;
    return rows?.test(fillSizes(row.label, sizes)) ?? true;
  });

/**
 * Chooses the scenarios of a run, and the variants of each. A variant runs only where a wanted row needs it.
 * Unless `--only` or `--rows` selects it, a scenario runs only if it has something to compare.
 */
export function planRun(scenarios: readonly BenchScenario[], options: BenchOptions): PlannedScenario[] {
  const { only, systems, check } = options;
  const hasPattern = options.rows !== undefined || options.interfaces.length > 0;
  const wantsAllRows = !check && !hasPattern;
  const wanted = selectRows(options);
  return scenarios.flatMap((scenario) => {
    const rows = wanted.filter((row) => row.scenario === scenario.name);
    if (!wantsAllRows && rows.length === 0) return [];
    const comparable = rows.filter((row) => systems.includes(row.variant) && systems.includes(row.against));
    // A scenario with a note reports it, even without a row.
    const hasNote = wantsAllRows && scenario.formatNote !== undefined;
    const hasResults = hasPattern || comparable.length > 0 || hasNote;
    const isDefault = hasResults && !scenario.isExtra;
    const isSelected = only.length > 0 ? only.includes(scenario.name) : isDefault;
    if (!isSelected) return [];
    const compared = comparable.flatMap(({ variant, against }) => [variant, against]);
    // `fsync` is Rumeur with its defaults, which always runs.
    const variants = systems.filter((name) => name === 'fsync' || compared.includes(name));
    return [{ scenario, variants, rows }];
  });
}
