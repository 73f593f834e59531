/** Compares visible writes with plain ones, at an embedded peer whose other peers are processes. */
import { Command } from 'commander';
import { join } from 'node:path';
import { type Bucket, Peer } from '../../src/index.ts';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { Cluster } from '../../test/tools/test-peer.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatNumber, median } from '../harness/stats.ts';
import { formatOrigin, writeSection } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';
import { BUSY_CALLERS } from './app/figures.ts';
import { type LoadResult, summarizeLoad } from './app/user-load.ts';

const CLUSTER_SIZES = [3, 10, 20];
const PHASE_MS = 2000;
const CONFIG = { port: 0, cluster: 'visible-writes', log: { level: 'silent' } } as const;
/** About the size of a web session. */
const VALUE = 'x'.repeat(300);
const COLUMNS = [
  'one caller, plain (ms)',
  'visible (ms)',
  `${BUSY_CALLERS} callers, plain (writes/s)`,
  'visible (writes/s)',
];

const { rounds, report, json } = new Command('npm run bench -- visible')
  .description("Measures writes with and without acks: 'visible' in clusters of several sizes.")
  .option('--rounds <n>', 'rounds for each size; the table shows the median', parsePositive, 3)
  .option('--report', 'write the table of docs/guides/without-redis.md')
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<{ rounds: number; report?: true; json?: true }>();

async function writeFor(bucket: Bucket, callers: number): Promise<LoadResult> {
  const times: number[] = [];
  const begin = performance.now();
  const runCaller = async (_: unknown, position: number): Promise<void> => {
    while (performance.now() - begin < PHASE_MS) {
      const sentAt = performance.now();
      await bucket.set(`key${position}`, VALUE);
      times.push(performance.now() - sentAt);
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  return summarizeLoad(times, begin);
}

/** Returns one figure for each of `COLUMNS`. */
async function runRound(cluster: Cluster, writer: Peer): Promise<number[]> {
  const figures = [];
  for (const callers of [1, BUSY_CALLERS]) {
    for (const acks of [undefined, 'visible'] as const) {
      await cluster.converged();
      const { p50Ms, requestsPerSecond } = await writeFor(writer.bucket('default', { acks }), callers);
      figures.push(callers === 1 ? p50Ms : requestsPerSecond);
    }
  }
  return figures;
}

async function measure(cluster: Cluster): Promise<number[][]> {
  const writer = await Peer.open({ ...CONFIG, dataDir: join(cluster.folder, 'writer') });
  const rows = [];
  try {
    for (const size of CLUSTER_SIZES) {
      console.error(`measuring ${size} peers`);
      while (cluster.peers.length + 1 < size) {
        await cluster.start(`peer${cluster.peers.length}`, { ...CONFIG, peers: [writer.url] });
      }
      // The first round only warms up the new processes.
      await runRound(cluster, writer);
      const results: number[][] = [];
      for (let round = 0; round < rounds; round++) results.push(await runRound(cluster, writer));
      rows.push([
        size,
        ...COLUMNS.map((_, column) => median(results.map((figures) => figures[column] ?? NaN))),
      ]);
    }
    const { counters } = await writer.status();
    console.error(`${String(counters['visibleTimeouts'])} waits have run out`);
    return rows;
  } finally {
    await writer.close();
  }
}

const processes = new Cluster();
const rows = await measure(processes).finally(() => processes.stop());
const machine = describeMachine();
const columns = ['peers', ...COLUMNS];
const table = formatAlignedTable(
  columns,
  rows.map(([size, ...figures]) => [String(size), ...figures.map(formatNumber)]),
);
console.log(
  json ? JSON.stringify({ machine, columns, rows }, null, 2) : `${table}\n${formatOrigin(machine)}`,
);
if (report) writeSection('docs/guides/without-redis.md', 'visible', table, machine);
