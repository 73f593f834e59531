import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { describeMachine, BackgroundLoad } from '../../harness/machine-info.js';
import { formatAlignedTable } from '../../report/result-table.js';
import { measureLatency } from '../core/latency.js';
import type { BenchMetrics } from '../core/scenario.js';
import { measureWrites } from '../core/write.js';
import { median, formatSeries, formatVerdict } from '../../harness/stats.js';
import { measureMesh, measureStar } from './reconnect.js';

const SCENARIOS = { write: measureWrites, latency: measureLatency, star: measureStar, mesh: measureMesh };
type Name = keyof typeof SCENARIOS;
const NAMES = Object.keys(SCENARIOS);

interface SecurityBenchOptions {
  only: Name[];
  data: string;
  profile?: string;
  rounds: number;
  writes: number;
  latencies: number;
  peers: number;
  mesh: number;
}

const { only, data, rounds, profile, ...sizes } = new Command('npm run bench -- security')
  .description('Compares a secure cluster with one that has security off, and prints a Markdown table.')
  .addOption(new Option('--only <names...>', 'scenarios').choices(NAMES).default(NAMES))
  .option('--rounds <n>', 'rounds per scenario; star and mesh run a third as many', parsePositive, 3)
  .option('--writes <n>', 'sets per round of the write scenario', parsePositive, 50_000)
  .option('--latencies <n>', 'sets per round of the latency scenario', parsePositive, 1000)
  .option('--peers <n>', 'peers around the hub in the star scenario', parsePositive, 50)
  .option('--mesh <n>', 'peers in the mesh scenario; 50 take minutes', parsePositive, 16)
  .option('--data <folder>', 'data directory for both clusters', tmpdir())
  .option('--profile <folder>', 'write a CPU profile of every process')
  .parse()
  .opts<SecurityBenchOptions>();

interface Goal {
  readonly text: string;
  readonly isMet: (medians: { secure: number; ratio: number }) => boolean;
}
type Row = readonly [figure: string, label: string, goal?: Goal | undefined];
type Round = Record<'secure' | 'off', BenchMetrics>;

const SECRET_BYTES = 32;
/** The star and the mesh are slow, so they run fewer rounds. */
const SLOW_ROUND_DIVISOR = 3;

const under = (limit: number): Goal => ({ text: `under ${limit}`, isMet: ({ secure }) => secure < limit });
const atLeast = (limit: number): Goal => ({
  text: `at least ${limit} x`,
  isMet: ({ ratio }) => ratio >= limit,
});
const atMost = (limit: number): Goal => ({
  text: `at most ${limit} x`,
  isMet: ({ ratio }) => ratio <= limit,
});

const UNDER_2_SECONDS = under(2000);
const ROWS: Readonly<Record<Name, readonly Row[]>> = {
  write: [
    ['replicated', 'replicated sets/s', atLeast(0.9)],
    ['cpu', 'CPU us per set, three peers together'],
  ],
  latency: [
    ['p50', 'replication delay, p50 ms', atMost(1.2)],
    ['p99', 'replication delay, p99 ms'],
  ],
  star: [
    ['reconnect', `one peer reconnects to ${sizes.peers}, ms`, UNDER_2_SECONDS],
    ['reconnectCpu', 'CPU ms per reconnected link'],
    ['restart', `one peer restarts and connects to ${sizes.peers}, ms`, UNDER_2_SECONDS],
  ],
  mesh: [
    ['reconnect', `a mesh of ${sizes.mesh} reconnects, ms`, sizes.mesh >= 50 ? UNDER_2_SECONDS : undefined],
    ['reconnectCpu', 'CPU ms per reconnected link'],
    ['startCpu', 'CPU ms per link when that mesh first starts'],
  ],
};

/** Runs one cluster at a time. Each round restarts the clusters and reverses their order. */
async function runAlternating(name: Name, folder: string): Promise<Round[]> {
  const secretFile = join(folder, 'secret');
  await writeFile(secretFile, randomBytes(SECRET_BYTES).toString('base64'));
  const configs = { off: {}, secure: { cluster: { secretFile } } };
  const order: (keyof Round)[] = ['off', 'secure'];
  const isSlow = name === 'star' || name === 'mesh';
  const count = isSlow ? Math.ceil(rounds / SLOW_ROUND_DIVISOR) : rounds;
  const results: Round[] = [];
  for (let round = 1; round <= count; round++) {
    const figures: Round = { off: {}, secure: {} };
    for (const kind of order) {
      console.error(`${name}, round ${round} of ${count}: ${kind}`);
      const dataDir = await mkdtemp(join(folder, kind));
      const profileDir = profile && join(profile, `${name}-${kind}`);
      figures[kind] = await SCENARIOS[name](
        { variant: 'fsync', config: configs[kind], dataDir, profileDir },
        sizes,
      );
    }
    results.push(figures);
    order.reverse();
  }
  return results;
}

function formatCells([figure, label, goal]: Row, results: readonly Round[]): string[] {
  const getValue = (figures: BenchMetrics): number => figures[figure] ?? NaN;
  const secure = results.map((round) => getValue(round.secure));
  const off = results.map((round) => getValue(round.off));
  const ratios = results.map((round) => getValue(round.secure) / getValue(round.off));
  const cells = [label, formatSeries(secure), formatSeries(off), formatSeries(ratios)];
  if (!goal) return [...cells, ''];
  const isMet = goal.isMet({ secure: median(secure), ratio: median(ratios) });
  return [...cells, `${goal.text}: ${formatVerdict(isMet)}`];
}

const folder = await mkdtemp(join(data, 'rumeur-bench-'));
try {
  const others = new BackgroundLoad();
  const cells: string[][] = [];
  for (const name of only) {
    const results = await runAlternating(name, folder);
    cells.push(...ROWS[name].map((row) => formatCells(row, results)));
  }
  const { cpu, cores, system, node } = describeMachine();
  console.log(`${cores} cores of ${cpu}, ${system}, Node ${node}\n`);
  console.log(formatAlignedTable(['figure', 'secure', 'security off', 'secure / off', 'goal'], cells));
  others.warn();
} catch (error) {
  console.error(`bench security: ${(error as Error).message}`);
  process.exitCode = 1;
} finally {
  await rm(folder, { recursive: true, force: true });
}
