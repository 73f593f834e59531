import { formatBarChart, type ChartPanel } from './chart.js';
import {
  formatConditions,
  formatPromiseTable,
  formatRatioTable,
  formatTargetTable,
  formatValueTable,
  summarizeFigure,
} from './comparison-tables.js';
import { FIGURES, fillSizes, type ComparedFigure } from './figures.js';
import { readRepositoryFile, replaceSection, writeRepositoryFiles } from './pages.js';
import { formatResultTable, ROWS } from './result-table.js';
import { evaluateAll, type BenchResults } from './results.js';
import { formatNumber } from '../harness/stats.js';
import type { Variant } from '../systems/bench-peer.js';
import { SYSTEM_NAMES } from '../systems/system-names.js';

const RIVALS = ['redis', 'redis-default', 'redis-auto', 'redis-everysec', 'nats', 'etcd'] as const;
/** The systems in the charts. */
const SYSTEMS = ['fsync', 'redis', 'nats', 'etcd'] as const;

/** The selections are fixed, so that they do not depend on which system wins. */
const README_FIGURES = [
  'calls.embedded: gets/s, 64 in flight',
  'read.gets',
  'calls.cluster client: gets/s, 1 in flight',
  'calls.cluster client: sets/s, 1 in flight',
  'calls.cluster client: gets/s, 64 in flight',
  'calls.cluster client: sets/s, 64 in flight',
  'shapes.cluster client: sets/s, 64 connections',
  'shapes.cluster client: gets/s of 50 KB of JSON, 16 in flight',
  'shapes.cluster client: sets/s of 50 KB of JSON, 16 in flight',
];
const GUEST_FIGURES = FIGURES.filter(({ scenario }) => scenario === 'guest' || scenario === 'idle');
const CHARTS = {
  throughput: {
    title: 'Throughput of Rumeur, Redis, NATS KV and etcd. Longer bars are better.',
    figures: ['write.replicated', 'ycsb.a', 'ycsb.b', 'ycsb.c', 'read.gets', 'leader.writes256'],
  },
  costs: {
    title: 'Delay, catch-up time and memory of Rumeur and other systems. Shorter bars are better.',
    figures: [
      ...['latency.p50', 'latency.warmP50', 'catch-up.join', 'catch-up.rejoinFromLaunch'],
      ...['catch-up.memory', 'read.memory'],
    ],
  },
};

/** Returns the named figures on which Rumeur was measured. */
const selectFigures = (results: BenchResults, paths: readonly string[]): ComparedFigure[] =>
  paths
    .flatMap((path) => FIGURES.filter(({ scenario, figure }) => path === `${scenario}.${figure}`))
    .filter((figure) => summarizeFigure(results, figure, 'fsync'));

/** Formats the medians of a few figures. The best value of each row is bold. */
function formatMedians(
  results: BenchResults,
  figures: readonly ComparedFigure[],
  systems: readonly Variant[],
): string {
  if (figures.length === 0) return '';
  const rows = figures.map((figure) => {
    const medians = systems.map((variant) => summarizeFigure(results, figure, variant)?.median);
    const measured = medians.filter((value) => value !== undefined);
    const best = figure.better === 'more' ? Math.max(...measured) : Math.min(...measured);
    const cells = medians.map((value) => {
      if (value === undefined) return '';
      return value === best ? `**${formatNumber(value)}**` : formatNumber(value);
    });
    return [fillSizes(figure.label, results.sizes), ...cells];
  });
  const header = ['', ...systems.map((variant) => SYSTEM_NAMES[variant])];
  const table = [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
  return table.join('\n');
}

export function formatReadmeTable(results: BenchResults): string {
  const table = formatMedians(results, selectFigures(results, README_FIGURES), ['fsync', 'redis']);
  const { cores, cpu, node } = results.machine;
  const note = `Medians on ${cores} cores (${cpu}) with Node.js ${node}. The best value is bold.`;
  return [table, note].filter((part) => part !== '').join('\n\n');
}

const buildPanel = (results: BenchResults, figure: ComparedFigure): ChartPanel => ({
  title: fillSizes(figure.label, results.sizes),
  bars: SYSTEMS.flatMap((variant) => {
    const summary = summarizeFigure(results, figure, variant);
    return summary ? [{ name: SYSTEM_NAMES[variant], ...summary }] : [];
  }),
});

/**
 * Returns the new content of every file that shows results, by its path in the repository.
 * @param notes the lines that the scenarios add to the report
 */
export function renderDocs(
  results: BenchResults,
  notes: readonly string[],
  readPage: (path: string) => string,
): Record<string, string> {
  const charts = Object.entries(CHARTS).map(([name, { title, figures }]) => {
    const panels = selectFigures(results, figures).map((figure) => buildPanel(results, figure));
    return { file: `bench-${name}.svg`, title, svg: formatBarChart(title, panels) };
  });
  const sections = {
    rivals: [
      ...charts.map(({ file, title }) => `${title}\n\n![${title}](${file})\n`),
      formatPromiseTable(results),
      formatValueTable(results, RIVALS),
      formatRatioTable(results, RIVALS),
      formatValueTable(results, [], GUEST_FIGURES),
      formatConditions(results),
    ]
      .filter((part) => part !== '')
      .join('\n'),
    targets: formatTargetTable(results),
    results: [formatResultTable(evaluateAll(ROWS, results)), ...notes].join('\n'),
  };
  const page = 'docs/internals/benchmarks.md';
  let text = readPage(page);
  for (const [name, section] of Object.entries(sections)) {
    text = replaceSection(text, name, section);
  }
  return {
    [page]: text,
    'README.md': replaceSection(readPage('README.md'), 'readme', formatReadmeTable(results)),
    ...Object.fromEntries(charts.map(({ file, svg }) => [`docs/internals/${file}`, svg])),
  };
}

/** Writes the tables and charts of the benchmarks page and the README. */
export function writeDocs(results: BenchResults, notes: readonly string[]): void {
  writeRepositoryFiles(renderDocs(results, notes, readRepositoryFile));
}
