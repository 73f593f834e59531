import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { positive } from '../../test/tools/positive.js';
import { describeMachine, ForeignLoad } from '../machine-info.js';
import { median, shown, shownSummary, summary } from '../stats.js';
import type { Contender } from './system-under-test.js';
import { etcdVersion, startEtcd } from './etcd.js';
import { type Figures, fill, type Load, measure } from './load.js';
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

type Starts = Readonly<Record<string, () => Promise<Contender>>>;
type Result = Figures & { readonly name: string; readonly load: Load };

/** Only one of them runs at a time, anew in each round, and who begins changes. */
async function inTurns(starts: Starts, loads: readonly Load[]): Promise<Result[]> {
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

async function compare(starts: Starts, loads: readonly Load[]): Promise<string> {
  const results = await inTurns(starts, loads);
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
      const details = DETAILS.map((detail) => shown(median(own.map((result) => result[detail]))));
      return [
        load.kind,
        load.clients,
        name,
        shownSummary(summary(own.map(({ perSecond }) => perSecond))),
        ...details,
      ];
    }),
  );
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');
}

try {
  const { cpu, cores, system, node } = describeMachine();
  console.log(
    `${cores} cores of ${cpu}, ${system}, Node ${node}, etcd ${etcdVersion(etcd)}; ${rounds} x ${seconds} s\n`,
  );
  const others = new ForeignLoad();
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
