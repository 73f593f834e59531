/** Compares writes that wait for other peers with asynchronous ones, in alternating windows, at an embedded peer whose other peers are processes. */
import { Command } from 'commander';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Bucket, Peer } from '../../src/index.ts';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { Cluster } from '../../test/tools/test-peer.ts';
import { readCpuMicros } from '../harness/cpu-time.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatNumber, median } from '../harness/stats.ts';
import { formatOrigin, writeSection } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';

/** The largest cluster has partial views, so only `visible` waits there. */
const CASES = [
  { size: 3, acks: undefined, callerCounts: [1, 8, 32, 256] },
  { size: 10, acks: undefined, callerCounts: [1, 32] },
  { size: 20, acks: 'visible', callerCounts: [1, 32] },
] as const;
const WINDOW_MS = 1000;
/** The holders send acks for up to two seconds after the last write that has waited. */
const SETTLE_MS = 2100;
const CONFIG = { port: 0, cluster: 'visible-writes', log: { level: 'silent' } } as const;
/** About the size of a web session. */
const VALUE = 'x'.repeat(300);
const COLUMNS = [
  'peers',
  'callers',
  '`acks: 1` (writes/s)',
  'µs of CPU',
  'waiting (writes/s)',
  'µs of CPU',
  'ratio',
];

const { rounds, maxPeers, report, json } = new Command('npm run bench -- visible')
  .description('Compares default writes with those that have acks: 1, in clusters of several sizes.')
  .option('--rounds <n>', 'rounds for each size; the table shows the median', parsePositive, 3)
  .option('--max-peers <n>', 'leave out the larger clusters', parsePositive, Infinity)
  .option('--report', 'write the table of docs/internals/benchmarks.md')
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<{ rounds: number; maxPeers: number; report?: true; json?: true }>();

/** Returns the writes per second, and the CPU time of all peers for one write. */
async function runWindow(
  cluster: Cluster,
  bucket: Bucket,
  callers: number,
): Promise<[rate: number, cpu: number]> {
  await cluster.converged();
  const pids = [process.pid, ...cluster.peers.flatMap(({ pid }) => pid ?? [])];
  const cpuBefore = readCpuMicros(pids);
  const begin = performance.now();
  let writes = 0;
  const runCaller = async (_: unknown, position: number): Promise<void> => {
    while (performance.now() - begin < WINDOW_MS) {
      await bucket.set(`key${position}`, VALUE);
      writes++;
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  return [(1000 * writes) / (performance.now() - begin), (readCpuMicros(pids) - cpuBefore) / writes];
}

/** Returns the medians of the figures in `COLUMNS`, from the third on. */
async function compare(cluster: Cluster, writer: Peer, waiting: Bucket, callers: number): Promise<number[]> {
  const results: number[][] = [];
  // The first round only warms up the processes.
  for (let round = 0; round <= rounds; round++) {
    await sleep(SETTLE_MS);
    const asynchronous = await runWindow(cluster, writer.bucket('default', { acks: 1 }), callers);
    const waited = await runWindow(cluster, waiting, callers);
    if (round > 0) results.push([...asynchronous, ...waited, waited[0] / asynchronous[0]]);
  }
  return COLUMNS.slice(2).map((_, column) => median(results.map((figures) => figures[column] ?? NaN)));
}

async function measure(cluster: Cluster): Promise<number[][]> {
  const writer = await Peer.open({ ...CONFIG, dataDir: join(cluster.folder, 'writer') });
  const rows = [];
  try {
    for (const { size, acks, callerCounts } of CASES.filter(({ size }) => size <= maxPeers)) {
      console.error(`measuring ${size} peers`);
      while (cluster.peers.length + 1 < size) {
        await cluster.start(`peer${cluster.peers.length}`, { ...CONFIG, peers: [writer.url] });
      }
      const waiting = writer.bucket('default', { acks });
      for (const callers of callerCounts) {
        rows.push([size, callers, ...(await compare(cluster, writer, waiting, callers))]);
      }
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
const table = formatAlignedTable(
  COLUMNS,
  rows.map(([size, callers, ...figures]) => [String(size), String(callers), ...figures.map(formatNumber)]),
);
console.log(
  json ? JSON.stringify({ machine, columns: COLUMNS, rows }, null, 2) : `${table}\n${formatOrigin(machine)}`,
);
if (report) writeSection('docs/internals/benchmarks.md', 'visible', table, machine);
