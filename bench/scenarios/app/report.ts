import { type ChartPanel, formatBarChart } from '../../report/chart.ts';
import {
  formatConditions,
  formatRatioTable,
  formatValueTable,
  summarizeFigure,
} from '../../report/comparison-tables.ts';
import { replaceSection } from '../../report/pages.ts';
import type { BenchResults } from '../../report/results.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import { SYSTEM_NAMES } from '../../systems/system-names.ts';
import {
  APP_FIGURES,
  type AppSetup,
  BUSY_CALLERS,
  CLIENT,
  DEFAULT_WORKLOAD,
  defineFigure,
  EMBEDDED,
  listRivals,
  METRICS,
  PHASES,
  SHARED,
} from './figures.ts';
import { formatReadmeTable } from './readme-table.ts';

type ChartedMetric = (typeof METRICS)[number];

const COMPARED = ['before', 'redis', 'redis-tuned', 'redis-everysec', 'bare'] as const;
const PAGE = 'docs/internals/benchmarks.md';
const CORE_RESULTS = 'bench/results.json';
const CHART_FILE = 'bench-app.svg';
const CHART_TITLE = 'Requests per second and response times of an Express application on Rumeur and on Redis';
const CHART_NAME_WIDTH = 178;
const CHART_COLUMNS = [
  { heading: '3 copies', setups: [EMBEDDED, CLIENT] },
  { heading: '1 copy', setups: [SHARED] },
] as const;
const PANEL_TITLES: Record<ChartedMetric, string> = {
  'requests/s': 'requests/s (more is better)',
  'p99 ms': 'p99 in ms (less is better)',
  'lone request, p50 ms': 'lone request in ms (less is better)',
};

export function formatAppConditions(results: BenchResults): string {
  const formatPhase = (multiple: number): string => `${(multiple * results.sizes.durationMs) / 1000} s`;
  const phases = [
    `Warm-up windows: ${formatPhase(PHASES.window)}.`,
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
  metric: ChartedMetric,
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
  const core = JSON.parse(readPage(CORE_RESULTS)) as BenchResults;
  return {
    [`docs/internals/${CHART_FILE}`]: formatBarChart(CHART_TITLE, panels, CHART_NAME_WIDTH),
    'README.md': replaceSection(readPage('README.md'), 'app', formatReadmeTable(core, results)),
    [PAGE]: replaceSection(readPage(PAGE), 'app', section),
  };
}
