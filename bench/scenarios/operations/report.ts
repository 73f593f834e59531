/** Formats the results: every row by its gap, and a summary of each interface. */
import { formatNumber, sum } from '../../harness/stats.ts';
import { formatConditions, summarizeMetric } from '../../report/comparison-tables.ts';
import { replaceSection } from '../../report/pages.ts';
import { evaluate, formatAlignedTable } from '../../report/result-table.ts';
import type { BenchResults } from '../../report/results.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import { SYSTEM_NAMES } from '../../systems/system-names.ts';
import {
  CASES,
  findOperation,
  getSize,
  type OperationCase,
  type OperationRow,
  SCENARIO,
  toCpuFigure,
  toRowSpec,
} from './rows.ts';

const PAGE = 'docs/internals/benchmarks.md';

interface MeasuredRow {
  readonly interface: string;
  /** The operation, its input and its callers. */
  readonly title: string;
  readonly rival: Variant;
  readonly ours: Cost;
  readonly theirs: Cost;
  /** The median of Rumeur's rate divided by the rival's, or NaN without a rival. */
  readonly ratio: number;
  /** The same against the base. */
  readonly baseRatio: number;
}

interface Cost {
  readonly rate: number;
  readonly cpuMicros: number;
}

const mean = (values: readonly number[]): number => sum(values) / values.length;
const geometricMean = (values: readonly number[]): number => Math.exp(mean(values.map(Math.log)));
const formatCell = (value: number): string => (Number.isFinite(value) ? formatNumber(value) : '');
/** A ratio can be too small for `formatNumber`. */
function formatRatio(ratio: number): string {
  if (!Number.isFinite(ratio)) return '';
  return ratio < 1 ? ratio.toPrecision(2) : formatNumber(ratio);
}

function readCost(results: BenchResults, variant: Variant, figure: string): Cost {
  const rounds = results.scenarios[SCENARIO]?.rounds ?? [];
  const rate = summarizeMetric(results, SCENARIO, variant, figure)?.median ?? NaN;
  // A median would hide the garbage collections and compactions, which fall into few windows.
  const cpuMicros = mean(rounds.flatMap((round) => round[variant]?.[toCpuFigure(figure)] ?? []));
  return { rate, cpuMicros };
}

function describeRow(operationCase: OperationCase, row: OperationRow, scale: number): string {
  const { input } = findOperation(operationCase.operation);
  const size = getSize(operationCase, scale).toLocaleString('en-US');
  const parts = input ? [row.title, `${input.unit}: ${size}`] : [row.title];
  return [...parts, `callers: ${operationCase.callers}`].join(', ');
}

/** Returns the rows that Rumeur has completed, starting with the largest gap. */
function listMeasuredRows(results: BenchResults): MeasuredRow[] {
  const rounds = results.scenarios[SCENARIO]?.rounds;
  const rows = CASES.flatMap((operationCase) =>
    operationCase.rows.map((row) => ({
      interface: row.interface,
      title: describeRow(operationCase, row, results.sizes.scale),
      rival: operationCase.rival,
      ours: readCost(results, 'fsync', row.figure),
      theirs: readCost(results, operationCase.rival, row.figure),
      ratio: evaluate(toRowSpec(row, operationCase.rival), rounds)?.ratio.median ?? NaN,
      baseRatio: evaluate(toRowSpec(row, 'before'), rounds)?.ratio.median ?? NaN,
    })),
  );
  const rank = ({ ratio }: MeasuredRow): number => (Number.isNaN(ratio) ? Number.MAX_VALUE : ratio);
  return rows.filter(({ ours }) => ours.rate > 0).toSorted((a, b) => rank(a) - rank(b));
}

function formatRows(rows: readonly MeasuredRow[]): string {
  const hasBase = rows.some(({ baseRatio }) => baseRatio > 0);
  const header = ['interface', 'operation', 'ratio', 'calls/s', 'µs of CPU', 'rival', 'calls/s', 'µs of CPU'];
  const formatCost = ({ rate, cpuMicros }: Cost): string[] => [formatCell(rate), formatCell(cpuMicros)];
  const cells = rows.map((row) => {
    const ours = [row.interface, row.title, formatRatio(row.ratio), ...formatCost(row.ours)];
    return [...ours, SYSTEM_NAMES[row.rival], ...formatCost(row.theirs), formatRatio(row.baseRatio)];
  });
  if (hasBase) return formatAlignedTable([...header, 'ratio to before'], cells);
  return formatAlignedTable(
    header,
    cells.map((line) => line.slice(0, -1)),
  );
}

/** @param rows start with the largest gap */
function formatSummaries(rows: readonly MeasuredRow[]): string {
  const compared = rows.filter(({ ratio }) => ratio > 0);
  const groups = Map.groupBy(compared, (row) => row.interface);
  const names = new Set(CASES.flatMap((operationCase) => operationCase.rows.map((row) => row.interface)));
  const cells = [...names].flatMap((name) => {
    const group = groups.get(name) ?? [];
    const [worst] = group;
    if (!worst) return [];
    const rates = group.map(({ ratio }) => ratio);
    const costs = group.map(({ ours, theirs }) => ours.cpuMicros / theirs.cpuMicros);
    const means = [rates, costs].map(geometricMean).map(formatRatio);
    return [[name, String(group.length), ...means, formatRatio(worst.ratio), worst.title]];
  });
  return formatAlignedTable(['interface', 'rows', 'rate', 'CPU time', 'worst rate', 'worst row'], cells);
}

export const formatOperationConditions = (results: BenchResults): string =>
  formatConditions(results, 'Windows: {windowMs} ms. Scale: {scale}.');

export function formatOperationReport(results: BenchResults): string {
  const rows = listMeasuredRows(results);
  const legend = 'Rumeur divided by its rival: the geometric means, and the worst row of each interface.\n';
  const summary = rows.some(({ ratio }) => ratio > 0) ? [legend, formatSummaries(rows)] : [];
  return ['', formatRows(rows), ...summary, formatOperationConditions(results)].join('\n');
}

/** Returns the new content of the page of benchmarks, by its path in the repository. */
export function renderOperationDocs(
  results: BenchResults,
  readPage: (path: string) => string,
): Record<string, string> {
  const rows = listMeasuredRows(results);
  const missing = sum(CASES.map((all) => all.rows.length)) - rows.filter(({ ratio }) => ratio > 0).length;
  // The summary would otherwise hide a row that has failed.
  const warning = missing > 0 ? `INCOMPLETE: ${missing} rows failed, or were left out.\n` : '';
  const section = `${formatSummaries(rows)}\n${warning}${formatOperationConditions(results)}`;
  return { [PAGE]: replaceSection(readPage(PAGE), SCENARIO, section) };
}
