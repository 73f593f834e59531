import { existsSync } from 'node:fs';
import { cp, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { Command } from 'commander';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { formatNumber, median } from '../../harness/stats.js';
import { formatAlignedTable } from '../../report/result-table.js';
import { createEmptyStore, fillStore, type History, type LiveData } from './create-store.js';
import { type Figures, measureStore } from './measure-store.js';

const options = new Command('npm run bench -- ageing')
  .description('Compares a store after two years of churn with a new store that has the same live data.')
  .option('--keys <n>', 'live keys', parsePositive, 100_000)
  .option('--counters <n>', 'how many of the 10 buckets hold a counter, up to 9', parsePositive, 1)
  .option('--writers <n>', 'past writer ids in each bucket', parsePositive, 3000)
  .option('--authors <n>', 'how many of those ids have written the live values', parsePositive, 3000)
  .option('--replacements <n>', 'secure peers that join and are evicted', parsePositive, 300)
  .option('--tokens <n>', 'tokens that expire', parsePositive, 1000)
  .option('--deleted-buckets <n>', 'buckets that are created and deleted', parsePositive, 200)
  .option('--rounds <n>', 'rounds for each store; the table shows medians', parsePositive, 5)
  .option('--idle-seconds <n>', 'how long the last round counts idle traffic; 0 skips it', Number, 60)
  .option('--stores <folder>', 'keep the generated stores in this folder, and reuse them')
  .parse()
  .opts<LiveData & History & { rounds: number; idleSeconds: number; stores?: string }>();

const folder = options.stores ?? (await mkdtemp(join(tmpdir(), 'rumeur-ageing-')));

/** Returns the directory of a store, whose name lists everything that its content depends on. */
async function getOrCreateStore(name: string, create: (directory: string) => Promise<void>): Promise<string> {
  const directory = join(folder, name);
  if (existsSync(directory)) return directory;
  const unfinished = `${directory}-unfinished`;
  await rm(unfinished, { recursive: true, force: true });
  await create(join(unfinished, 'seed'));
  await rename(join(unfinished, 'seed'), directory);
  await rm(unfinished, { recursive: true });
  return directory;
}

async function prepareStore(history?: History): Promise<string> {
  const churn = history ? ['aged', history.replacements, history.tokens, history.deletedBuckets] : ['new'];
  const emptyName = [...churn, options.counters].join('-');
  const empty = await getOrCreateStore(emptyName, (directory) =>
    createEmptyStore(directory, options, history),
  );
  const writers = history ? [history.writers, history.authors] : [];
  return getOrCreateStore([emptyName, options.keys, ...writers].join('-'), async (directory) => {
    await cp(empty, directory, { recursive: true });
    await fillStore(directory, options, history);
  });
}

const findMedian = (rounds: readonly Figures[], label: string): number =>
  median(rounds.flatMap((figures) => figures[label] ?? []));

try {
  const newStore = await prepareStore();
  const agedStore = await prepareStore(options);
  const newRounds: Figures[] = [];
  const agedRounds: Figures[] = [];
  // The rounds alternate, so that a change in the load of the machine affects both stores.
  for (let round = 1; round <= options.rounds; round++) {
    const idleMs = round === options.rounds ? 1000 * options.idleSeconds : 0;
    newRounds.push(await measureStore(newStore, options, idleMs));
    agedRounds.push(await measureStore(agedStore, options, idleMs));
  }
  const rows = Object.keys(newRounds.at(-1) ?? {}).map((label) => {
    const fresh = findMedian(newRounds, label);
    const aged = findMedian(agedRounds, label);
    return [label, formatNumber(fresh), formatNumber(aged), (aged / fresh).toFixed(2)];
  });
  process.stdout.write(`${formatAlignedTable(['', 'new', 'aged', 'ratio'], rows)}\n`);
} finally {
  if (options.stores === undefined) await rm(folder, { recursive: true, force: true });
}
