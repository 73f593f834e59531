/** Compares a backup and both kinds of restore with the join of a fresh peer. */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { connect } from '../../src/client/connect.js';
import { eventually } from '../../test/tools/eventually.js';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { cli, Cluster, type TestPeer } from '../../test/tools/test-peer.js';
import { findFreePorts } from '../../test/tools/ports.js';
import { BackgroundLoad, describeMachine } from '../harness/machine-info.js';
import { formatAlignedTable } from '../report/result-table.js';
import { formatSeries, formatVerdict, median, quantile } from '../harness/stats.js';
import { buildKey, buildValue } from '../harness/test-data.js';

const STEPS = ['join', 'backup', 'restore', 'restore-from'] as const;
/** The goal for each time as a multiple of the join, and for the write p99 as a multiple of normal. */
const MAX_RATIO = 2;
const BATCH = 1000;
const WARM_UP_SHARE = 1 / 3;
const RSS_EVERY_MS = 50;

const { keys, rounds, idleMs, json } = new Command('npm run bench -- backup')
  .description('Measures backup and restore. Times include the start of the process. Needs Linux.')
  .option('--keys <n>', 'keys with values of about 100 bytes', parsePositive, 1_000_000)
  .option('--rounds <n>', 'rounds, each with new peers', parsePositive, 3)
  .option('--idle-ms <n>', 'how long to measure the normal write latency', parsePositive, 3000)
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<Record<'keys' | 'rounds' | 'idleMs', number> & { json?: true }>();

/** Latencies are in milliseconds. They and the resident memory belong to the peer that does the step. */
interface Measurement {
  ms: number;
  normalP99?: number;
  p99?: number;
  rssBeforeMiB?: number;
  peakRssMiB?: number;
}

/** @param field `VmRSS` for the current resident memory, or `VmHWM` for its peak */
function readRssMiB({ pid }: TestPeer, field = 'VmRSS'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const kibibytes = new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1];
  return Number(kibibytes) / 1024;
}

async function load(peer: TestPeer): Promise<void> {
  const client = await connect(peer.url);
  for (let from = 0; from < keys; from += BATCH) {
    const indexes = Array.from({ length: Math.min(BATCH, keys - from) }, (_, i) => from + i);
    await client.setMany(indexes.map((index) => [buildKey('w', index), { ...buildValue(index) }]));
  }
  await client.close();
}

function waitForKeys(peer: TestPeer): Promise<unknown> {
  const hasAllKeys = async (): Promise<boolean> => {
    const { buckets } = await peer.status();
    const held = buckets['default']?.keys ?? 0;
    return held >= keys;
  };
  return eventually(`${peer.name} has all keys`, hasAllKeys, { withinMs: 600_000, everyMs: 25 });
}

/** Starts a peer, and measures the time until it has all keys. */
async function measureStart(peer: TestPeer): Promise<Measurement> {
  const begin = performance.now();
  await peer.start();
  await waitForKeys(peer);
  return { ms: performance.now() - begin, peakRssMiB: readRssMiB(peer, 'VmHWM') };
}

/** Makes one write at a time until `work` has finished, and returns the 99th percentile of their latency. */
async function measureWrites(peer: TestPeer, work: Promise<unknown>): Promise<number> {
  const latencies: number[] = [];
  const state = { isDone: false };
  const finished = Promise.allSettled([work]).then(() => (state.isDone = true));
  while (!state.isDone) {
    const begin = performance.now();
    await peer.set('probe', latencies.length);
    latencies.push(performance.now() - begin);
    await sleep(1);
  }
  await finished;
  return quantile(latencies, 0.99);
}

/** Runs a CLI command in its own process, while a client writes to the peer. */
async function measureCommand(peer: TestPeer, folder: string, args: readonly string[]): Promise<Measurement> {
  await measureWrites(peer, sleep(idleMs * WARM_UP_SHARE));
  const normalP99 = await measureWrites(peer, sleep(idleMs));
  const samples = [readRssMiB(peer)];
  const timer = setInterval(() => samples.push(readRssMiB(peer)), RSS_EVERY_MS);
  const begin = performance.now();
  const command = cli([peer.config, ...args], { cwd: folder });
  const p99 = await measureWrites(peer, command).finally(() => clearInterval(timer));
  const ms = performance.now() - begin;
  const { code, stderr } = await command;
  if (code !== 0) throw new Error(`${args.join(' ')} failed: ${stderr}`);
  return { ms, normalP99, p99, rssBeforeMiB: samples[0] ?? NaN, peakRssMiB: Math.max(...samples) };
}

async function runRound(cluster: Cluster) {
  const { folder } = cluster;
  const file = join(folder, 'bench.backup');
  const configure = async (name: string, peers: string[] = []): Promise<TestPeer> => {
    const [port = 0] = await findFreePorts(1);
    return cluster.configure(name, { port, peers, log: { level: 'error' } });
  };
  const source = await configure('source');
  await source.start();
  await load(source);
  const backup = await measureCommand(source, folder, ['backup', 'create', file]);
  const joiner = await configure('joiner', [source.url]);
  const joined = await measureStart(joiner);
  await Promise.all([source.kill(), joiner.kill()]);
  const empty = await configure('empty');
  await empty.start();
  const restore = await measureCommand(empty, folder, ['restore', file]);
  await waitForKeys(empty);
  await empty.kill();
  const rebuilt = await configure('rebuilt');
  rebuilt.env = { RUMEUR_RESTORE_FROM: file };
  return {
    join: joined,
    backup,
    restore,
    'restore-from': await measureStart(rebuilt),
    bytes: statSync(file).size,
  };
}

const others = new BackgroundLoad();
const results: Awaited<ReturnType<typeof runRound>>[] = [];
for (let round = 1; round <= rounds; round++) {
  console.error(`round ${round} of ${rounds}`);
  const cluster = new Cluster();
  results.push(await runRound(cluster).finally(() => cluster.stop()));
}
const machine = describeMachine();
if (json) {
  console.log(JSON.stringify({ machine, backgroundLoad: others.share(), keys, results }, null, 2));
} else {
  const format = (values: number[]): string => (values.some(Number.isNaN) ? '' : formatSeries(values));
  const rows = STEPS.map((step) => {
    const pick = (field: keyof Measurement): number[] => results.map((result) => result[step][field] ?? NaN);
    const measurements = results.map((result) => result[step]);
    const timeRatios = results.map((result) => result[step].ms / result.join.ms);
    const latencyRatios = measurements.map(({ p99 = NaN, normalP99 = NaN }) => p99 / normalP99);
    const isMissed = median(timeRatios) > MAX_RATIO || median(latencyRatios) > MAX_RATIO;
    const verdict = step === 'join' ? '' : formatVerdict(!isMissed);
    const columns = [
      pick('ms'),
      timeRatios,
      pick('normalP99'),
      pick('p99'),
      latencyRatios,
      pick('rssBeforeMiB'),
      pick('peakRssMiB'),
    ];
    return [step, ...columns.map(format), verdict];
  });
  const head = [
    'step',
    'ms',
    'x join',
    'normal p99 ms',
    'p99 ms',
    'x normal',
    'RSS MiB',
    'peak',
    `at most ${MAX_RATIO} x`,
  ];
  console.log(`${machine.cores} cores of ${machine.cpu}, ${machine.system}, Node ${machine.node}`);
  console.log(`${keys} keys; the backup has ${results[0]?.bytes} bytes\n`);
  console.log(formatAlignedTable(head, rows));
  others.warn();
}
