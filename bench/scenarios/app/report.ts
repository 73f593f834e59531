import { type ChartPanel, formatBarChart } from '../../report/chart.js';
import {
  formatConditions,
  formatRatioTable,
  formatValueTable,
  summarizeFigure,
} from '../../report/comparison-tables.js';
import { toRow } from '../../report/figures.js';
import { formatOrigin, replaceSection } from '../../report/pages.js';
import { formatAlignedTable } from '../../report/result-table.js';
import { type BenchResults, evaluateAll } from '../../report/results.js';
import type { Variant } from '../../systems/bench-peer.js';
import { SYSTEM_NAMES } from '../../systems/system-names.js';
import {
  APP_FIGURES,
  type AppMetric,
  type AppSetup,
  type AppWorkload,
  BUSY_CALLERS,
  CLIENT,
  DEFAULT_WORKLOAD,
  defineFigure,
  EMBEDDED,
  listRivals,
  METRICS,
  PHASES,
  SHARED,
  SHOP_WORKLOAD,
} from './figures.js';

const COMPARED = ['before', 'redis', 'redis-tuned', 'redis-everysec'] as const;
const PAGE = 'docs/internals/benchmarks.md';
const CHART_FILE = 'bench-app.svg';
const CHART_TITLE = 'Requests per second and response times of an Express application on Rumeur and on Redis';
const CHART_NAME_WIDTH = 178;
const CHART_COLUMNS = [
  { heading: '3 copies', setups: [EMBEDDED, CLIENT] },
  { heading: '1 copy', setups: [SHARED] },
] as const;
const PANEL_TITLES: Record<AppMetric, string> = {
  'requests/s': 'requests/s (more is better)',
  'p99 ms': 'p99 in ms (less is better)',
  'lone request, p50 ms': 'lone request in ms (less is better)',
};

export function formatAppConditions(results: BenchResults): string {
  const formatPhase = (multiple: number): string => `${(multiple * results.sizes.durationMs) / 1000} s`;
  const phases = [
    `Warm-up: ${formatPhase(PHASES.warmUp)}.`,
    `${BUSY_CALLERS} callers: ${formatPhase(PHASES.busy)}.`,
    `One caller: ${formatPhase(PHASES.lone)}.`,
  ];
  return formatConditions(results, phases.join(' '));
}

const formatValues = (results: BenchResults): string =>
  formatValueTable(results, [...COMPARED, 'none'], APP_FIGURES);

export function formatAppReport(results: BenchResults): string {
  const parts = [
    formatValues(results),
    formatRatioTable(results, COMPARED, APP_FIGURES),
    formatAppConditions(results),
  ];
  return parts.filter((part) => part !== '').join('\n');
}

function buildPanel(
  results: BenchResults,
  metric: AppMetric,
  { heading, setups }: (typeof CHART_COLUMNS)[number],
): ChartPanel {
  const buildBar = (name: string, setup: AppSetup, variant: Variant): ChartPanel['bars'][number] => {
    const summary = summarizeFigure(results, defineFigure(DEFAULT_WORKLOAD, setup, metric), variant);
    if (!summary) throw new Error(`the chart needs '${name}': record the scenario app with every setup`);
    return { name, isHighlighted: variant === 'fsync', ...summary };
  };
  const [first] = setups;
  const ours = setups.map((setup) => buildBar(`Rumeur, ${setup.name}`, setup, 'fsync'));
  const theirs = listRivals(first).map((rival) => buildBar(SYSTEM_NAMES[rival], first, rival));
  return { title: `${heading}: ${PANEL_TITLES[metric]}`, bars: [...ours, ...theirs] };
}

function formatRatios(results: BenchResults, workload: AppWorkload, setup: AppSetup): string {
  const rows = listRivals(setup).map((rival) => toRow(defineFigure(workload, setup, 'requests/s'), rival));
  const [plain, tuned] = evaluateAll(rows, results).map(({ ratio }) => ratio.median.toFixed(2));
  if (plain === undefined) {
    throw new Error(`the README needs '${setup.name}': record the scenario ${workload.scenario}`);
  }
  return tuned === undefined ? `**${plain}**` : `**${plain}** (tuned: ${tuned})`;
}

function formatReadmeSection(results: BenchResults): string {
  const { setups } = DEFAULT_WORKLOAD;
  const formatRow = (title: string, workload: AppWorkload): string[] => [
    title,
    ...setups.map((setup) => formatRatios(results, workload, setup)),
  ];
  const table = formatAlignedTable(
    ['Requests per second, as a ratio to Redis with as many copies', ...setups.map(({ name }) => name)],
    [formatRow('The site, which mostly reads', DEFAULT_WORKLOAD), formatRow('The shop', SHOP_WORKLOAD)],
  );
  const rounds = results.scenarios[DEFAULT_WORKLOAD.scenario]?.rounds.length ?? 0;
  const runs = rounds === 1 ? 'One run' : `Medians of ${rounds} runs`;
  return `${table.trim()}\n\n${runs}. ${formatOrigin(results.machine)}`;
}

/**
 * Returns the new content of every file that shows these results, by its path in the repository.
 * @throws Error if the results lack a setup of the chart
 */
export function renderAppDocs(
  results: BenchResults,
  readPage: (path: string) => string,
): Record<string, string> {
  const panels = METRICS.flatMap((metric) =>
    CHART_COLUMNS.map((column) => buildPanel(results, metric, column)),
  );
  const section = [
    `![${CHART_TITLE}](${CHART_FILE})\n`,
    formatValues(results),
    formatAppConditions(results),
  ].join('\n');
  return {
    [`docs/internals/${CHART_FILE}`]: formatBarChart(CHART_TITLE, panels, CHART_NAME_WIDTH),
    'README.md': replaceSection(readPage('README.md'), 'app', formatReadmeSection(results)),
    [PAGE]: replaceSection(readPage(PAGE), 'app', section),
  };
}
