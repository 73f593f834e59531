/**
 * Decides whether this build is worse than the base, by Wald's sequential sign test. Each round measures both
 * builds back to back, and casts one vote. Rounds continue until one side has a clear lead, so noise makes the
 * check longer, and one disturbed round counts no more than any other.
 */
import { formatNumber, formatSummary } from '../harness/stats.ts';
import type { BenchRound } from '../scenarios/core/scenario.ts';
import { fillSizes } from './figures.ts';
import { evaluate, formatAlignedTable, type RowSpec } from './result-table.ts';
import type { BenchResults } from './results.ts';

/** A round votes "worse" beyond this loss. It lies halfway to the 30% that the check must detect. */
const TOLERANCE = 0.15;
/** The lead that decides a row. A failure needs more, because any of dozens of rows can fail the check. */
const LEAD_TO_FAIL = 6;
const LEAD_TO_PASS = 3;
const UNDECIDED_EXIT_CODE = 3;

type CheckVerdict = 'ok' | 'worse' | 'undecided' | 'not measured';

interface CheckedRow extends RowSpec {
  readonly verdict: CheckVerdict;
}

/** Returns the verdict after these rounds. Further rounds can change only `undecided`. */
export function judgeRounds(
  { figure, better }: Pick<RowSpec, 'figure' | 'better'>,
  rounds: readonly BenchRound[],
): CheckVerdict {
  let worseLead = 0;
  for (const round of rounds) {
    const ours = round.fsync?.[figure] ?? NaN;
    const base = round.before?.[figure] ?? NaN;
    if (Number.isNaN(ours) || Number.isNaN(base)) return 'not measured';
    const isWorse = better === 'less' ? exceeds(ours, base) : exceeds(base, ours);
    worseLead += isWorse ? 1 : -1;
    if (worseLead === LEAD_TO_FAIL) return 'worse';
    if (worseLead === -LEAD_TO_PASS) return 'ok';
  }
  return 'undecided';
}

/** It avoids a ratio, because a growth of memory can be zero or negative. */
const exceeds = (value: number, other: number): boolean => value - other > TOLERANCE * Math.abs(other);

export const checkRows = (rows: readonly RowSpec[], { scenarios }: BenchResults): CheckedRow[] =>
  rows.map((row) => {
    const result = scenarios[row.scenario];
    const verdict = result ? judgeRounds(row, result.rounds) : 'not measured';
    return { ...row, verdict };
  });

export function toExitCode(rows: readonly Pick<CheckedRow, 'verdict'>[]): number {
  const verdicts = new Set(rows.map(({ verdict }) => verdict));
  if (verdicts.has('worse') || verdicts.has('not measured')) return 1;
  return verdicts.has('undecided') ? UNDECIDED_EXIT_CODE : 0;
}

export function formatCheckTable(rows: readonly CheckedRow[], { scenarios, sizes }: BenchResults): string {
  const cells = rows.map((row) => {
    const label = fillSizes(row.label, sizes);
    const verdict = row.verdict === 'ok' ? 'ok' : row.verdict.toUpperCase();
    const result = evaluate(row, scenarios[row.scenario]?.rounds);
    if (!result) return [label, '', '', row.better, '', verdict];
    const medians = `${formatNumber(result.ours.median)} / ${formatNumber(result.theirs.median)}`;
    return [label, medians, formatSummary(result.ratio), row.better, String(result.rounds), verdict];
  });
  return formatAlignedTable(['figure', 'medians', 'ratio', 'better', 'rounds', 'verdict'], cells);
}
