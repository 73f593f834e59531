import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { positive } from '../../test/tools/positive.js';
import { describeMachine, BackgroundLoad } from '../machine-info.js';
import { formatAlignedTable } from '../result-table.js';
import { measureLatency } from '../scenarios/latency.js';
import type { BenchMetrics } from '../scenarios/scenario.js';
import { measureWrites } from '../scenarios/write.js';
import { median, formatSummary, summarize } from '../stats.js';
import { measureMesh, measureStar } from './reconnect.js';

const SCENARIOS = { write: measureWrites, latency: measureLatency, star: measureStar, mesh: measureMesh };
type Name = keyof typeof SCENARIOS;
const NAMES = Object.keys(SCENARIOS);

const { only, data, rounds, profile, ...sizes } = new Command('npm run bench -- security')
  .description('Measures a secure cluster beside one with security off, and prints a table in Markdown.')
  .addOption(new Option('--only <names...>', 'scenarios').choices(NAMES).default(NAMES))
  .option('--rounds <n>', 'turns of each; star and mesh have a third of them', positive, 3)
  .option('--writes <n>', 'sets in a turn of write', positive, 50_000)
  .option('--latencies <n>', 'sets in a turn of latency', positive, 1000)
  .option('--peers <n>', 'around the one in star', positive, 50)
  .option('--mesh <n>', 'peers in mesh; 50 take minutes', positive, 16)
  .option('--data <folder>', 'where both keep their data', tmpdir())
  .option('--profile <folder>', 'writes a CPU profile of every process')
  .parse()
  .opts<
    { only: Name[]; data: string; profile?: string } & Record<
      'rounds' | 'writes' | 'latencies' | 'peers' | 'mesh',
      number
    >
  >();

type Goal = readonly [text: string, isMet: (medians: { secure: number; ratio: number }) => boolean];
type Row = readonly [figure: string, label: string, goal?: Goal | undefined];
type Round = Record<'secure' | 'off', BenchMetrics>;

const SOON: Goal = ['under 2000', ({ secure }) => secure < 2000];
const ROWS: Readonly<Record<Name, readonly Row[]>> = {
  write: [
    ['replicated', 'replicated sets/s', ['at least 0.9 x', ({ ratio }) => ratio >= 0.9]],
    ['cpu', 'CPU us per set, three peers together'],
  ],
  latency: [
    ['p50', 'set to change elsewhere, p50 ms', ['at most 1.2 x', ({ ratio }) => ratio <= 1.2]],
    ['p99', 'set to change elsewhere, p99 ms'],
  ],
  star: [
    ['cut', `one peer is cut from ${sizes.peers} and back, ms`, SOON],
    ['cutCpu', 'CPU ms per link of these'],
    ['restart', `one peer starts again and is linked to ${sizes.peers}, ms`, SOON],
  ],
  mesh: [
    ['cut', `all links among ${sizes.mesh} are cut and back, ms`, sizes.mesh >= 50 ? SOON : undefined],
    ['cutCpu', 'CPU ms per link of these'],
    ['meetCpu', 'CPU ms per link when that mesh first starts'],
  ],
};

/** Only one of them runs at a time, anew in each round, and who begins changes. */
async function runAlternating(name: Name, folder: string): Promise<Round[]> {
  const secretFile = join(folder, 'secret');
  await writeFile(secretFile, randomBytes(32).toString('base64'));
  const configs = { off: {}, secure: { cluster: { secretFile } } };
  const order: (keyof Round)[] = ['off', 'secure'];
  const count = name === 'star' || name === 'mesh' ? Math.ceil(rounds / 3) : rounds;
  const results: Round[] = [];
  for (let round = 1; round <= count; round++, order.reverse()) {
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
  }
  return results;
}

function formatCells([figure, label, goal]: Row, results: readonly Round[]): string[] {
  const of = (figures: BenchMetrics): number => figures[figure] ?? NaN;
  const secure = results.map((round) => of(round.secure));
  const off = results.map((round) => of(round.off));
  const ratios = results.map((round) => of(round.secure) / of(round.off));
  const [text, isMet] = goal ?? [];
  const verdict = isMet?.({ secure: median(secure), ratio: median(ratios) }) ? 'met' : 'MISSED';
  return [
    label,
    ...[secure, off, ratios].map(summarize).map(formatSummary),
    text ? `${text}: ${verdict}` : '',
  ];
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
