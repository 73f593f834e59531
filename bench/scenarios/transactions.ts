/** Compares a commit in two buckets with a commit in one, and plain writes with those of another build. */
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { Command } from 'commander';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { fill, measure } from './leader/load.js';
import { type RumeurSystem, startRumeur } from './leader/rumeur.js';
import type { SystemUnderTest } from './leader/system-under-test.js';
import { BackgroundLoad, describeMachine } from '../harness/machine-info.js';
import { formatAlignedTable } from '../report/result-table.js';
import { formatSummary, formatVerdict, summarize } from '../harness/stats.js';

const CLIENTS = [1, 64];
/** The goal for the time of a commit in two buckets, as a multiple of a commit in one. */
const MAX_RATIO = 3;
const LEADER = { policy: 'leader' } as const;

const { before, data, rounds, seconds, json } = new Command('npm run bench -- transactions')
  .description('Compares a commit in two leader buckets with a commit in one, using three processes.')
  .option('--before <folder>', 'also compare plain writes with the build of Rumeur in this checkout')
  .option('--data <folder>', 'data directory', tmpdir())
  .option('--rounds <n>', 'rounds, in alternating order', parsePositive, 5)
  .option('--seconds <n>', 'duration of each measurement', parsePositive, 1)
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<{ before?: string; data: string; rounds: number; seconds: number; json?: true }>();

/** Returns the calls per second for each number of `CLIENTS`. */
type RateMeter = () => Promise<number[]>;

async function measureRates(system: SystemUnderTest): Promise<number[]> {
  const rates: number[] = [];
  for (const clients of CLIENTS) {
    const { perSecond } = await measure(system, { kind: 'writes', clients }, seconds);
    rates.push(perSecond);
  }
  return rates;
}

/** Measures both sides in each round. `timeRatio` divides the subject's time per call by the baseline's. */
async function compare(name: string, baseline: RateMeter, subject: RateMeter) {
  const baselineRates: number[][] = [];
  const subjectRates: number[][] = [];
  const order = [
    { meter: baseline, rates: baselineRates },
    { meter: subject, rates: subjectRates },
  ];
  for (let round = 1; round <= rounds; round++) {
    console.error(`round ${round} of ${rounds}: ${name}`);
    for (const { meter, rates } of order) rates.push(await meter());
    order.reverse();
  }
  return CLIENTS.map((clients, i) => {
    const base = baselineRates.map((rates) => rates[i] ?? NaN);
    const own = subjectRates.map((rates) => rates[i] ?? NaN);
    const timeRatio = summarize(base.map((rate, round) => rate / (own[round] ?? NaN)));
    return { name, clients, baselinePerSecond: summarize(base), perSecond: summarize(own), timeRatio };
  });
}

/** Turns each write into a transaction that writes one key in `default`, and another key in `bucket`. */
function asCommits(system: RumeurSystem, bucket: string, options: object): SystemUnderTest {
  const suffix = JSON.stringify(options);
  const connect: SystemUnderTest['connect'] = async () => {
    const connection = await system.connect();
    const set = (key: string, value: string): Promise<Buffer> => {
      const firstWrite = `{"key":"${key}","value":${value}}`;
      const secondWrite = `{"bucket":"${bucket}","key":"${key}+","value":${value}}`;
      return connection.call(`"txn",[${firstWrite},${secondWrite}],${suffix}`);
    };
    return { ...connection, set };
  };
  return { ...system, connect };
}

async function compareCommits(name: string, options: object): ReturnType<typeof compare> {
  const system = await startRumeur({ default: LEADER, other: LEADER }, data);
  const one = asCommits(system, 'default', options);
  const two = asCommits(system, 'other', options);
  try {
    // Warm up the compiler.
    for (const commits of [one, two]) await measureRates(commits);
    return await compare(
      name,
      () => measureRates(one),
      () => measureRates(two),
    );
  } finally {
    await system.stop();
  }
}

async function measurePlainWrites(checkout?: string): Promise<number[]> {
  const system = await startRumeur({ default: LEADER }, data, undefined, checkout);
  try {
    await fill(system, 1000 * seconds);
    return await measureRates(system);
  } finally {
    await system.stop();
  }
}

try {
  const others = new BackgroundLoad();
  const commits = [
    ...(await compareCommits('two buckets, to one', {})),
    ...(await compareCommits('two buckets, to one, in a session', { session: 'new' })),
  ];
  const results = [...commits];
  if (before !== undefined) {
    const measureBefore: RateMeter = () => measurePlainWrites(resolve(before));
    const plain = await compare('plain writes, to before', measureBefore, measurePlainWrites);
    results.push(...plain);
  }
  const machine = describeMachine();
  if (json) {
    console.log(JSON.stringify({ machine, backgroundLoad: others.share(), results }, null, 2));
  } else {
    const cells = results.map((row) => [
      row.name,
      String(row.clients),
      ...[row.baselinePerSecond, row.perSecond, row.timeRatio].map(formatSummary),
      commits.includes(row)
        ? `at most ${MAX_RATIO} x: ${formatVerdict(row.timeRatio.median <= MAX_RATIO)}`
        : '',
    ]);
    console.log(`${machine.cores} cores of ${machine.cpu}, ${machine.system}, Node ${machine.node}\n`);
    console.log(
      formatAlignedTable(['comparison', 'clients', 'baseline/s', 'calls/s', 'x time', 'goal'], cells),
    );
    others.warn();
  }
} catch (error) {
  console.error(`bench transactions: ${(error as Error).message}`);
  process.exitCode = 1;
}
