import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { positive } from '../../test/tools/positive.js';
import { describeMachine, BackgroundLoad } from '../machine-info.js';
import { median, formatNumber, formatSummary, summarize } from '../stats.js';
import type { SystemUnderTest } from './system-under-test.js';
import { getEtcdVersion, startEtcd } from './etcd.js';
import { type LoadMetrics, fill, type Workload, measure } from './load.js';
import { startRumeur } from './rumeur.js';

const LOADS = (['writes', 'reads'] as const).flatMap((kind) =>
  [1, 16, 256].map((clients) => ({ kind, clients })),
);
const DETAILS = ['p50Ms', 'p99Ms', 'serversUs', 'clientUs'] as const;

const { etcd, data, rounds, seconds, profile } = new Command('npm run bench -- leader')
  .description(
    'Measures a bucket with a leader beside etcd, three processes each, and prints tables in Markdown.',
  )
  .option('--etcd <program>', 'where etcd is', 'etcd')
  .option('--data <folder>', 'where both keep their data', tmpdir())
  .option('--rounds <n>', 'turns of each', positive, 3)
  .option('--seconds <n>', 'of each row in each turn', positive, 3)
  .option('--profile <folder>', 'writes CPU profiles of the three voters')
  .parse()
  .opts<{ etcd: string; data: string; rounds: number; seconds: number; profile?: string }>();

type Starts = Readonly<Record<string, () => Promise<SystemUnderTest>>>;
type Result = LoadMetrics & { readonly name: string; readonly load: Workload };

/** Only one of them runs at a time, anew in each round, and who begins changes. */
async function runAlternating(starts: Starts, loads: readonly Workload[]): Promise<Result[]> {
  const results: Result[] = [];
  const order = Object.entries(starts);
  for (let round = 1; round <= rounds; round++, order.reverse())
    for (const [name, start] of order) {
      console.error(`round ${round} of ${rounds}: ${name}`);
      const contender = await start();
      try {
        await fill(contender);
        for (const load of loads) results.push({ name, load, ...(await measure(contender, load, seconds)) });
      } finally {
        await contender.stop();
      }
    }
  return results;
}

async function compare(starts: Starts, loads: readonly Workload[]): Promise<string> {
  const results = await runAlternating(starts, loads);
  const head = [
    'calls',
    'clients',
    'of',
    'per second',
    'p50 ms',
    'p99 ms',
    'CPU us, servers',
    'CPU us, client',
  ];
  const rows = loads.flatMap((load) =>
    Object.keys(starts).map((name) => {
      const own = results.filter((result) => result.name === name && result.load === load);
      const details = DETAILS.map((detail) => formatNumber(median(own.map((result) => result[detail]))));
      return [
        load.kind,
        load.clients,
        name,
        formatSummary(summarize(own.map(({ perSecond }) => perSecond))),
        ...details,
      ];
    }),
  );
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');
}

try {
  const { cpu, cores, system, node } = describeMachine();
  console.log(
    `${cores} cores of ${cpu}, ${system}, Node ${node}, etcd ${getEtcdVersion(etcd)}; ${rounds} x ${seconds} s\n`,
  );
  const others = new BackgroundLoad();
  const rivals: Starts = {
    Rumeur: () => startRumeur({ default: { policy: 'leader' } }, data, profile),
    etcd: () => startEtcd(etcd, data),
  };
  console.log(await compare(rivals, LOADS));
  const neighbours: Starts = {
    '`lww` alone': () => startRumeur({}, data),
    '`lww` beside an idle `leader`': () => startRumeur({ locks: { policy: 'leader' } }, data),
  };
  console.log(await compare(neighbours, [{ kind: 'writes', clients: 256 }]));
  others.warn();
} catch (error) {
  console.error(`bench leader: ${(error as Error).message}`);
  process.exitCode = 1;
}
