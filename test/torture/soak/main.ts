import { appendFileSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { formatSoakChart } from './chart.ts';
import { formatVerdicts, judgeSamples, type SoakSample } from './samples.ts';
import { SoakCluster, type SoakPeer } from './soak-cluster.ts';
import { SoakWorkload } from './soak-workload.ts';

const MINUTE_MS = 60_000;
const INTERVALS_MS = { deploy: 30_000, replacement: 180_000, login: 5_000, bucket: 15_000 };
/** It divides no other interval, so that the samples see every phase of the actions. */
const SAMPLE_INTERVAL_MS = 23_000;

const { minutes, pace, out, snapshots } = new Command('npm run torture -- soak')
  .description(
    'Checks that heap, disk, file descriptors and timers level off in a secure cluster with churn.',
  )
  .option('--minutes <n>', 'duration of the run. The warm-up takes about 12 minutes', parsePositive, 45)
  .option('--pace <n>', 'multiplies the rate of deploys, logins and new buckets', parsePositive, 1)
  .option('--out <folder>', 'a new folder for the samples, the chart and the logs (default: a temporary one)')
  .option('--snapshots', 'writes a heap snapshot of one peer after each third, which disturbs its samples')
  .parse()
  .opts<{ minutes: number; pace: number; out?: string; snapshots?: true }>();

const folder = out ? resolve(out) : mkdtempSync(join(tmpdir(), 'rumeur-soak-'));
if (out) mkdirSync(folder);
const cluster = new SoakCluster(folder);
const workload = new SoakWorkload(cluster);
const samples: SoakSample[] = [];
let failures = 0;
let startedAt = 0;

const getMinute = (): number => (performance.now() - startedAt) / MINUTE_MS;

/** Repeats an action until the end of the run. A failed action fails the run, but does not end it. */
async function repeat(intervalMs: number, action: () => Promise<unknown>): Promise<void> {
  for (let dueMs = intervalMs; dueMs <= minutes * MINUTE_MS; dueMs += intervalMs) {
    const waitMs = startedAt + dueMs - performance.now();
    // A busy machine skips actions, instead of running them in a burst later.
    if (waitMs < -intervalMs) continue;
    await sleep(Math.max(0, waitMs));
    try {
      await action();
    } catch (error) {
      failures++;
      console.error(`minute ${getMinute().toFixed(1)}:`, error);
    }
  }
}

async function takeSamples(): Promise<void> {
  for (const seed of cluster.seeds) {
    const usage = await cluster.measure(seed);
    const tables = await cluster.readTables(seed);
    const sample = { peer: seed.name, minute: getMinute(), ...usage, tables };
    samples.push(sample);
    appendFileSync(join(folder, 'samples.ndjson'), `${JSON.stringify(sample)}\n`);
  }
}

async function takeSnapshot(): Promise<void> {
  const file = join(folder, `minute-${getMinute().toFixed(1)}.heapsnapshot`);
  await cluster.measure(cluster.seeds[0] as SoakPeer, file);
}

console.error(`writing to ${folder}`);
try {
  await cluster.start('seed');
  await cluster.start('seed');
  await workload.start();
  startedAt = performance.now();
  const loops = [
    repeat(INTERVALS_MS.deploy / pace, () => workload.deploy()),
    repeat(INTERVALS_MS.replacement / pace, () => workload.replacePermanentPeer()),
    repeat(INTERVALS_MS.login / pace, () => workload.logIn()),
    repeat(INTERVALS_MS.bucket / pace, () => workload.useBucket()),
    repeat(SAMPLE_INTERVAL_MS, takeSamples),
  ];
  if (snapshots) loops.push(repeat((minutes * MINUTE_MS) / 3, takeSnapshot));
  await Promise.all(loops);
} finally {
  await workload.close();
  await cluster.close();
}

const verdicts = judgeSamples(samples, minutes);
const counts = Object.entries({ ...workload.counts, failures }).map(([name, count]) => `${count} ${name}`);
const report = `${minutes} minutes on Node.js ${process.versions.node}: ${counts.join(', ')}.\n\n${formatVerdicts(verdicts)}\n`;
writeFileSync(join(folder, 'report.md'), report);
writeFileSync(join(folder, 'soak.svg'), formatSoakChart(samples, minutes));
console.log(report);
const hasPassed = failures === 0 && verdicts.every(({ isLevel }) => isLevel);
process.exitCode = hasPassed ? 0 : 1;
