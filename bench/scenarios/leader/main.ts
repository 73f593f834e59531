import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { describeMachine, BackgroundLoad } from '../../harness/machine-info.js';
import { median, formatNumber, formatSeries } from '../../harness/stats.js';
import type { SystemUnderTest } from './system-under-test.js';
import { getEtcdVersion, startEtcd } from './etcd.js';
import { CLIENT_COUNTS, type LoadMetrics, fill, type LeaderWorkload, measure } from './load.js';
import { startRumeur } from './rumeur.js';

const LOADS = (['writes', 'reads'] as const).flatMap((kind) =>
  CLIENT_COUNTS.map((clients) => ({ kind, clients })),
);
const DETAILS = ['p50Ms', 'p99Ms', 'serversUs', 'clientUs'] as const;

const { etcd, data, rounds, seconds, profile } = new Command('npm run bench -- leader')
  .description('Compares a leader bucket with etcd, using three processes each, and prints Markdown tables.')
  .option('--etcd <program>', 'path of the etcd binary', 'etcd')
  .option('--data <folder>', 'data directory for both systems', tmpdir())
  .option('--rounds <n>', 'rounds per system', parsePositive, 3)
  .option('--seconds <n>', 'duration of each row per round', parsePositive, 3)
  .option('--profile <folder>', 'write CPU profiles of the three voters')
  .parse()
  .opts<{ etcd: string; data: string; rounds: number; seconds: number; profile?: string }>();

type Launchers = Readonly<Record<string, () => Promise<SystemUnderTest>>>;
type Result = LoadMetrics & { readonly name: string; readonly load: LeaderWorkload };

/** Runs one system at a time. Each round restarts the systems and reverses their order. */
async function runAlternating(launchers: Launchers, loads: readonly LeaderWorkload[]): Promise<Result[]> {
  const results: Result[] = [];
  const order = Object.entries(launchers);
  for (let round = 1; round <= rounds; round++) {
    for (const [name, start] of order) {
      console.error(`round ${round} of ${rounds}: ${name}`);
      const system = await start();
      try {
        await fill(system);
        for (const load of loads) {
          const metrics = await measure(system, load, seconds);
          results.push({ name, load, ...metrics });
        }
      } finally {
        await system.stop();
      }
    }
    order.reverse();
  }
  return results;
}

async function compare(launchers: Launchers, loads: readonly LeaderWorkload[]): Promise<string> {
  const results = await runAlternating(launchers, loads);
  const header = [
    'operation',
    'clients',
    'system',
    'per second',
    'p50 ms',
    'p99 ms',
    'CPU us, servers',
    'CPU us, client',
  ];
  const rows = loads.flatMap((load) =>
    Object.keys(launchers).map((name) => {
      const own = results.filter((result) => result.name === name && result.load === load);
      const list = (metric: keyof LoadMetrics): number[] => own.map((result) => result[metric]);
      const details = DETAILS.map(list).map(median).map(formatNumber);
      return [load.kind, load.clients, name, formatSeries(list('perSecond')), ...details];
    }),
  );
  return [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');
}

try {
  const { cpu, cores, system, node } = describeMachine();
  console.log(
    `${cores} cores of ${cpu}, ${system}, Node ${node}, etcd ${getEtcdVersion(etcd)}; ${rounds} x ${seconds} s\n`,
  );
  const others = new BackgroundLoad();
  const systems: Launchers = {
    Rumeur: () => startRumeur({ default: { policy: 'leader' } }, data, profile),
    etcd: () => startEtcd(etcd, data),
  };
  console.log(await compare(systems, LOADS));
  const lwwSetups: Launchers = {
    '`lww` alone': () => startRumeur({}, data),
    '`lww` with an idle `leader`': () => startRumeur({ locks: { policy: 'leader' } }, data),
  };
  console.log(await compare(lwwSetups, [{ kind: 'writes', clients: 256 }]));
  others.warn();
} catch (error) {
  console.error(`bench leader: ${(error as Error).message}`);
  process.exitCode = 1;
}
