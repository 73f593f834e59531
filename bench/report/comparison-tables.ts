import { FIGURES, fillSizes, toRow, type ComparedFigure } from './figures.ts';
import type { Variant } from '../systems/bench-peer.ts';
import { formatOrigin } from './pages.ts';
import { formatAlignedTable } from './result-table.ts';
import { evaluateAll, type BenchResults } from './results.ts';
import { formatNumber, formatSummary, summarize, type SeriesSummary } from '../harness/stats.ts';
import { toColdFigure } from '../harness/warm-up.ts';
import { ACKNOWLEDGEMENTS, SYSTEM_NAMES } from '../systems/system-names.ts';

/** Returns the values of one system, or `undefined` if the system was not measured on this figure. */
export function summarizeFigure(
  results: BenchResults,
  { scenario, figure, against }: ComparedFigure,
  variant: Variant,
): SeriesSummary | undefined {
  const isRumeur = variant === 'fsync';
  if (!isRumeur && !against.includes(variant)) return undefined;
  return summarizeMetric(results, scenario, variant, figure);
}

export function summarizeMetric(
  { scenarios }: BenchResults,
  scenario: string,
  variant: Variant,
  metric: string,
): SeriesSummary | undefined {
  const rounds = scenarios[scenario]?.rounds ?? [];
  const values = rounds.map((round) => round[variant]?.[metric]).filter((value) => value !== undefined);
  return values.length === 0 ? undefined : summarize(values);
}

interface MatrixColumn {
  readonly title: string;
  readonly getCell: (figure: ComparedFigure) => SeriesSummary | undefined;
  /** Default: the median with the range. */
  readonly format?: (summary: SeriesSummary) => string;
}

/** Formats a table with a row per figure and a column per system. Omits empty rows and columns. */
function formatMatrix(
  results: BenchResults,
  figures: readonly ComparedFigure[],
  columns: readonly MatrixColumn[],
): string {
  const shown = columns.filter(({ getCell }) => figures.some(getCell));
  const rows: string[][] = [];
  for (const figure of figures) {
    const cells = shown.map(({ getCell, format = formatSummary }) => {
      const summary = getCell(figure);
      return summary ? format(summary) : '';
    });
    if (cells.every((cell) => cell === '')) continue;
    rows.push([fillSizes(figure.label, results.sizes), ...cells, figure.better]);
  }
  const header = ['figure', ...shown.map(({ title }) => title), 'better'];
  return rows.length === 0 ? '' : formatAlignedTable(header, rows);
}

/** Formats the values of Rumeur and of the other systems, by default for the figures that compare them. */
export function formatValueTable(
  results: BenchResults,
  others: readonly Variant[],
  figures = FIGURES.filter(({ against }) => against.some((variant) => others.includes(variant))),
): string {
  const variants: Variant[] = ['fsync', ...others];
  const columns = variants.map((variant): MatrixColumn => ({
    title: SYSTEM_NAMES[variant],
    getCell: (figure) => summarizeFigure(results, figure, variant),
  }));
  const coldColumn: MatrixColumn = {
    title: 'Rumeur, cold',
    getCell: ({ scenario, figure }) => summarizeMetric(results, scenario, 'fsync', toColdFigure(figure)),
    format: ({ median }) => formatNumber(median),
  };
  return formatMatrix(results, figures, columns.toSpliced(1, 0, coldColumn));
}

/** Formats the ratios of Rumeur to the other systems. */
export function formatRatioTable(
  results: BenchResults,
  others: readonly Variant[],
  figures = FIGURES,
): string {
  const columns = others.map((variant): MatrixColumn => ({
    title: `Rumeur / ${SYSTEM_NAMES[variant]}`,
    getCell(figure) {
      if (!figure.against.includes(variant)) return undefined;
      const [row] = evaluateAll([toRow(figure, variant)], results);
      return row?.ratio;
    },
  }));
  return formatMatrix(results, figures, columns);
}

/** Formats what an acknowledgement promises, for Rumeur and each rival that was measured. */
export function formatPromiseTable({ scenarios }: BenchResults): string {
  const rounds = Object.values(scenarios).flatMap((scenario) => scenario.rounds);
  const rows = Object.entries(ACKNOWLEDGEMENTS)
    .filter(([variant]) => rounds.some((round) => variant in round))
    .map(([variant, promise]) => [SYSTEM_NAMES[variant as Variant], promise]);
  return rows.length < 2 ? '' : formatAlignedTable(['system', 'when a write is acknowledged'], rows);
}

/** Results are unreliable if other programs use more than this fraction of the CPU. */
const MAX_BACKGROUND_LOAD = 0.05;
const CORE_SIZES = 'Writes: up to {writes} sets. YCSB: {records} records. Timed runs: {durationMs} ms.';

/** Describes the sizes, the commit, the machine, and the scenarios that other programs disturbed. */
export function formatConditions(
  { date, firstDate, machine, sizes, scenarios }: BenchResults,
  sizeNote = CORE_SIZES,
): string {
  const { memoryGiB, system, versions } = machine;
  const software = [system, ...Object.entries(versions).map((entry) => entry.join(' '))];
  const all = Object.entries(scenarios);
  const seconds = all.reduce((sum, [, scenario]) => sum + scenario.seconds, 0);
  const counts = new Set(all.map(([, scenario]) => scenario.rounds.length));
  const rounds = [...counts].join(' or ');
  const dates = firstDate === undefined ? date : `${firstDate} to ${date}`;
  const lines = [
    rounds === '1' ? 'One round.' : `Medians of ${rounds} rounds. Ratios are computed per round.`,
    fillSizes(sizeNote, sizes),
    formatOrigin(machine),
    `${memoryGiB} GiB, ${software.join(', ')}; ${seconds} s, ${dates}.`,
  ];
  for (const [name, { foreign = 0 }] of all) {
    if (foreign <= MAX_BACKGROUND_LOAD) continue;
    lines.push(`DISTURBED: other programs used ${Math.round(100 * foreign)}% of the CPU during ${name}.`);
  }
  return `${lines.join('\n')}\n`;
}
