import { formatBarChart, type ChartPanel } from './chart.ts';
import {
  formatConditions,
  formatPromiseTable,
  formatValueTable,
  summarizeFigure,
} from './comparison-tables.ts';
import { FIGURES, fillSizes, type ComparedFigure } from './figures.ts';
import { readRepositoryFile, replaceSection, writeRepositoryFiles } from './pages.ts';
import type { BenchResults } from './results.ts';
import { SYSTEM_NAMES } from '../systems/system-names.ts';

const RIVALS = ['redis', 'nats', 'etcd'] as const;
/** The systems in the charts. */
const SYSTEMS = ['fsync', ...RIVALS] as const;

const GUEST_FIGURES = FIGURES.filter(({ scenario }) => scenario === 'guest' || scenario === 'idle');
/** The selections are fixed, so that they do not depend on which system wins. */
const CHARTS = {
  throughput: {
    title: 'Throughput of Rumeur, Redis, NATS KV and etcd. Longer bars are better.',
    figures: ['write.replicated', 'ycsb.a', 'ycsb.b', 'ycsb.c', 'leader.writes256'],
  },
  costs: {
    title: 'Delay, catch-up time and memory of Rumeur and other systems. Shorter bars are better.',
    figures: [
      'latency.p50',
      'latency.warmP50',
      'catch-up.join',
      'catch-up.rejoinFromLaunch',
      'catch-up.memory',
    ],
  },
};

/** Returns the named figures on which Rumeur was measured. */
const selectFigures = (results: BenchResults, paths: readonly string[]): ComparedFigure[] =>
  paths
    .flatMap((path) => FIGURES.filter(({ scenario, figure }) => path === `${scenario}.${figure}`))
    .filter((figure) => summarizeFigure(results, figure, 'fsync'));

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
  const parts = [
    ...charts.map(({ file, title }) => `![${title}](${file})\n`),
    formatPromiseTable(results),
    formatValueTable(results, RIVALS),
    formatValueTable(results, [], GUEST_FIGURES),
    [...notes, formatConditions(results)].join('\n'),
  ];
  const section = parts.filter((part) => part !== '').join('\n');
  const page = 'docs/internals/benchmarks.md';
  return {
    [page]: replaceSection(readPage(page), 'rivals', section),
    ...Object.fromEntries(charts.map(({ file, svg }) => [`docs/internals/${file}`, svg])),
  };
}

/** Writes the tables and charts of the benchmarks page. */
export function writeDocs(results: BenchResults, notes: readonly string[]): void {
  writeRepositoryFiles(renderDocs(results, notes, readRepositoryFile));
}
