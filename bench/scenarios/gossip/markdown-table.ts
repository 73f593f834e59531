import type { BroadcastMode } from '../../../simulator/experiment/cluster-setup.ts';

/** The results of one run, by metric name. `null` means that the measured event never happened. */
export type RunMetrics = Readonly<Record<string, number | null>>;

export interface Metric {
  readonly name: string;
  /**
   * How to combine the results of runs with different random seeds. To report the worst case, use `max` if
   * lower is better and `min` if higher is better.
   */
  readonly aggregate: 'mean' | 'max' | 'min';
  readonly format: (value: number) => string;
}

export interface ExperimentRun {
  readonly seed: number;
  readonly strategy: BroadcastMode;
  /** Reports progress, from 0 to 1. */
  readonly progress: (share: number) => void;
}

export interface ExperimentRow {
  readonly label: string;
  readonly goal: string;
  readonly run: (run: ExperimentRun) => RunMetrics;
}

export interface ExperimentTable {
  readonly name: string;
  readonly title: string;
  /** A short description of the experiment. */
  readonly note: string;
  readonly strategies: Readonly<Record<string, BroadcastMode>>;
  readonly metrics: readonly Metric[];
  readonly rows: readonly ExperimentRow[];
}

/**
 * The results of one table row. For each strategy name, the row holds a list of metrics, with one entry for
 * each random seed.
 */
export interface RowResults {
  readonly label: string;
  readonly goal: string;
  readonly figures: Readonly<Record<string, readonly RunMetrics[]>>;
}

/** Formats the results as a Markdown table, with a column for each combination of metric and strategy. */
export function formatMarkdownTable(table: ExperimentTable, outcomes: readonly RowResults[]): string {
  const { title, note } = table;
  const [header = [], ...lines] = formatCells(table, outcomes);
  const rows = [header, header.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |`);
  return [`### ${title}`, '', note, '', ...rows, ''].join('\n');
}

/** Returns the header and the rows. */
function formatCells(table: ExperimentTable, outcomes: readonly RowResults[]): string[][] {
  const { strategies, metrics } = table;
  const names = Object.keys(strategies);
  const columns = metrics.flatMap((metric) => names.map((name) => ({ metric, name })));
  const titles = columns.map(({ metric, name }) =>
    names.length > 1 ? `${metric.name}: ${name}` : metric.name,
  );
  const rows = outcomes.map(({ label, goal, figures }) => [
    label,
    goal,
    ...columns.map(({ metric, name }) => formatCell(metric, figures[name] ?? [])),
  ]);
  return [['cluster', 'goal', ...titles], ...rows];
}

function formatCell({ name, aggregate, format }: Metric, figures: readonly RunMetrics[]): string {
  const values = figures.map((figure) => figure[name]);
  if (values.includes(null)) return 'never';
  const numbers = values.filter((value) => typeof value === 'number');
  if (numbers.length === 0) return '-';
  if (aggregate === 'max') return format(Math.max(...numbers));
  if (aggregate === 'min') return format(Math.min(...numbers));
  return format(numbers.reduce((sum, value) => sum + value, 0) / numbers.length);
}
