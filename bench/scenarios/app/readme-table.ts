/** The README's table. It combines figures of the core suite with those of the applications. */
import { formatNumber } from '../../harness/stats.ts';
import { toColdFigure } from '../../harness/warm-up.ts';
import { summarizeMetric } from '../../report/comparison-tables.ts';
import { formatOrigin } from '../../report/pages.ts';
import { formatAlignedTable } from '../../report/result-table.ts';
import type { BenchResults } from '../../report/results.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import { SYSTEM_NAMES } from '../../systems/system-names.ts';
import { type AppMetric, CLIENT, EMBEDDED, formatFigureName } from './figures.ts';

const OTHERS = ['redis', 'redis-tuned', 'etcd', 'nats', 'bare'] as const;

/** What each column guarantees about an acknowledged write: the disks that have flushed it, and the reads that see it. */
const GUARANTEES = {
  embedded: { disks: 1, readers: 'all peers' },
  client: { disks: 1, readers: 'peers, not caches' },
  redis: { disks: 1, readers: 'primary' },
  'redis-tuned': { disks: 1, readers: 'primary, not caches' },
  etcd: { disks: 2, readers: 'leader' },
  nats: { disks: 0, readers: 'leader' },
  bare: { disks: 1, readers: 'all processes' },
};

function formatGuarantees(): string[][] {
  const columns = (['embedded', 'client', ...OTHERS] as const).map((name) => GUARANTEES[name]);
  return [
    ['Copies flushed at acknowledgement', ...columns.map(({ disks }) => String(disks))],
    ['Then visible at', ...columns.map(({ readers }) => readers)],
  ];
}

interface Row {
  readonly title: string;
  readonly results: BenchResults;
  readonly scenario: string;
  /** The figure of an embedded peer. The other systems have it under the same name. */
  readonly figure: string;
  readonly clientFigure?: string;
}

function defineAppRow(title: string, results: BenchResults, scenario: string, metric: AppMetric): Row {
  const figure = formatFigureName(EMBEDDED, metric);
  return { title, results, scenario, figure, clientFigure: formatFigureName(CLIENT, metric) };
}

function formatCell({ results, scenario }: Row, variant: Variant, figure: string | undefined): string {
  if (figure === undefined) return '';
  const warm = summarizeMetric(results, scenario, variant, figure);
  if (!warm) return '';
  const cold = summarizeMetric(results, scenario, variant, toColdFigure(figure));
  return cold ? `${formatNumber(warm.median)} (${formatNumber(cold.median)})` : formatNumber(warm.median);
}

function formatRow(row: Row): string[] {
  const embedded = formatCell(row, 'fsync', row.figure);
  if (embedded === '') {
    throw new Error(`the README needs '${row.title}': record the scenario ${row.scenario}`);
  }
  const others = OTHERS.map((variant) => formatCell(row, variant, row.figure));
  return [row.title, embedded, formatCell(row, 'fsync', row.clientFigure), ...others];
}

/** @throws Error if the results lack a row */
export function formatReadmeTable(core: BenchResults, app: BenchResults): string {
  const rows: Row[] = [
    { title: 'Reads/s', results: core, scenario: 'ycsb', figure: 'c' },
    { title: 'Replicated writes/s, `acks: 1`', results: core, scenario: 'write', figure: 'replicated' },
    defineAppRow('Site, requests/s', app, 'app', 'requests/s'),
    defineAppRow('Shop, requests/s', app, 'shop', 'requests/s'),
    defineAppRow('Shop, wrong visits, %', app, 'shop', 'wrong visits, %'),
  ];
  const systems = ['Rumeur, embedded', 'Rumeur, client', ...OTHERS.map((variant) => SYSTEM_NAMES[variant])];
  const cells = [...formatGuarantees(), ...rows.map(formatRow)];
  const table = formatAlignedTable(['Three copies, warm (cold)', ...systems], cells);
  const rounds = app.scenarios['shop']?.rounds.length ?? 0;
  const runs = rounds === 1 ? 'One run' : `Medians of ${rounds} runs`;
  const origins = new Set([core, app].map(({ machine }) => formatOrigin(machine)));
  return `${table.trim()}\n\n${runs}. ${[...origins].join(' ')}`;
}
