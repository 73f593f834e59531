/** Measures how the costs of a peer grow with its data. docs/internals/benchmarks.md has the results. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command, InvalidArgumentError, Option } from 'commander';
import type { Database } from '../../src/index.ts';
import { eventually } from '../../test/tools/eventually.ts';
import { type FleetPeer, PeerFleet } from '../../test/tools/peer-fleet.ts';
import { cli } from '../../test/tools/test-peer.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatNumber, quantile } from '../harness/stats.ts';
import { buildKey } from '../harness/test-data.ts';
import { formatOrigin, writeSection } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';
import { readResidentMiB } from './fleet/process-usage.ts';

interface StoreSize {
  readonly keys: number;
  readonly valueBytes: number;
}

/** The measurements of one store, by the title of their row. */
type Figures = Record<string, number>;

const DEFAULT_STORES: readonly StoreSize[] = [
  { keys: 1_000_000, valueBytes: 100 },
  { keys: 10_000_000, valueBytes: 100 },
  { keys: 10_000, valueBytes: 50_000 },
  { keys: 100_000, valueBytes: 50_000 },
];
const BATCH = { keys: 1000, bytes: 1_000_000 };
const BATCHES_IN_FLIGHT = 2;
const PROGRESS_STEPS = 10;
const TIMEOUT_MS = 3_600_000;
const POLL_MS = 250;
/** The calls are timed for this long, with a pause after each pair. */
const TIMED_MS = 10_000;
const CALL_PAUSE_MS = 2;
const TAIL_SHARE = 0.99;

const command = new Command('npm run bench -- large-store')
  .description(
    'Fills a peer, and measures its memory, a restart, a join, a backup and its calls during compaction. Needs Linux, and five times the data on disk.',
  )
  .addOption(
    new Option('--stores <list>', 'comma-separated stores, each as <keys>x<bytes of a value>')
      .argParser((list) => list.split(',').map(parseStore))
      .default(DEFAULT_STORES, DEFAULT_STORES.map(({ keys, valueBytes }) => `${keys}x${valueBytes}`).join()),
  )
  .option('--report', 'write the table of docs/internals/benchmarks.md', false)
  .option('--json', 'print the results as JSON', false)
  .parse();
const { stores, report, json } = command.opts<{ stores: StoreSize[]; report: boolean; json: boolean }>();
if (process.platform !== 'linux') command.error('error: this benchmark reads /proc, so run it on Linux');

// Without a handler, a signal would skip the exit handlers that kill the processes.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const begin = performance.now();
const results: (StoreSize & { figures: Figures })[] = [];
for (const store of stores) {
  printNote(formatStore(store));
  const figures = await measureStore(store);
  printNote(JSON.stringify(figures));
  results.push({ ...store, figures });
}

const machine = describeMachine();
const titles = Object.keys(results[0]?.figures ?? {});
const rows = titles.map((title) => [
  title,
  ...results.map(({ figures }) => formatNumber(figures[title] ?? NaN)),
]);
const table = formatAlignedTable(['', ...stores.map(formatStore)], rows);
console.log(json ? JSON.stringify({ machine, results }) : `${table}\n${formatOrigin(machine)}`);
if (report) writeSection('docs/internals/benchmarks.md', 'large-store', table, machine);

function parseStore(text: string): StoreSize {
  const match = /^([1-9]\d*)x([1-9]\d*)$/.exec(text);
  if (!match) throw new InvalidArgumentError('Expected keys and bytes, such as 1000000x100.');
  return { keys: Number(match[1]), valueBytes: Number(match[2]) };
}

function formatStore({ keys, valueBytes }: StoreSize): string {
  return `${keys.toLocaleString('en')} values of ${valueBytes.toLocaleString('en')} bytes`;
}

function buildValue({ valueBytes }: StoreSize): string {
  return 'x'.repeat(Math.max(0, valueBytes - '""'.length));
}

function countBatchKeys({ valueBytes }: StoreSize): number {
  return Math.min(BATCH.keys, Math.ceil(BATCH.bytes / valueBytes));
}

function printNote(text: string): void {
  const seconds = Math.round((performance.now() - begin) / 1000);
  console.error(`bench large-store: [${seconds} s] ${text}`);
}

async function measureStore(store: StoreSize): Promise<Figures> {
  const figures: Figures = {};
  const time = async (title: string, work: () => Promise<unknown>): Promise<void> => {
    printNote(`measuring: ${title}`);
    const startedAt = performance.now();
    await work();
    figures[title] = (performance.now() - startedAt) / 1000;
  };
  const fleet = await PeerFleet.configure({ size: 2 });
  try {
    const [first, second] = fleet.peers as [FleetPeer, FleetPeer];
    await first.start();
    await time('Load with setMany, s', () => load(first.db, store));
    await first.process.kill('SIGTERM');
    await first.kill();
    await time('Restart, s', () => first.start());
    figures['Resident memory after the restart, MiB'] = readResidentMiB([first.process.pid as number]);
    await time('Join of an empty peer, s', () => joinEmptyPeer(second, store));
    // A peer that has never reached its seed is not ready, and refuses a backup.
    await time('Backup with verification, s', () => createBackup(first, fleet.folder));
    await second.kill();
    const delays = await measureCompaction(first.db, store);
    return { ...figures, ...delays };
  } finally {
    await fleet.close();
  }
}

/** Writes the batches that start at the indexes from `next`, until it returns `undefined`. */
async function writeBatches(db: Database, store: StoreSize, next: () => number | undefined): Promise<void> {
  const value = buildValue(store);
  const write = async (): Promise<void> => {
    for (let from = next(); from !== undefined; from = next()) {
      const start = from;
      const length = Math.min(countBatchKeys(store), store.keys - start);
      await db.setMany(Array.from({ length }, (_, i) => [buildKey('w', start + i), value] as const));
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, write));
}

function load(db: Database, store: StoreSize): Promise<void> {
  const batchKeys = countBatchKeys(store);
  const batches = Math.ceil(store.keys / batchKeys);
  let started = 0;
  return writeBatches(db, store, () => {
    if (started === batches) return undefined;
    started++;
    if (started % Math.ceil(batches / PROGRESS_STEPS) === 0) printNote(`batch ${started} of ${batches}`);
    return (started - 1) * batchKeys;
  });
}

async function joinEmptyPeer(peer: FleetPeer, { keys }: StoreSize): Promise<void> {
  await peer.start();
  const hasAllKeys = async (): Promise<boolean> => (await peer.db.buckets())['default']?.keys === keys;
  await eventually('the new peer has all keys', hasAllKeys, { withinMs: TIMEOUT_MS, everyMs: POLL_MS });
}

async function createBackup(peer: FleetPeer, folder: string): Promise<void> {
  const target = join(folder, 'large.backup');
  const { code, stderr } = await cli([peer.process.config, 'backup', 'create', target], { cwd: folder });
  if (code !== 0) throw new Error(`the backup failed: ${stderr}`);
}

/** Overwrites random batches at full speed, and times single calls beside them, before and during compaction. */
async function measureCompaction(db: Database, store: StoreSize): Promise<Figures> {
  printNote('overwriting until compaction starts');
  let isDone = false;
  const batchKeys = countBatchKeys(store);
  const pickBatch = (): number => batchKeys * Math.floor((Math.random() * store.keys) / batchKeys);
  const overwrites = writeBatches(db, store, () => (isDone ? undefined : pickBatch()));
  const isCompacting = async (): Promise<boolean> => {
    const { fileBytes = 0, liveBytes = 0 } = (await db.status()).disk ?? {};
    // Compaction starts a few megabytes after this point.
    return fileBytes > 2 * liveBytes;
  };
  const measure = async (): Promise<Figures> => {
    const before = await timeCalls(db, store, 'before compaction');
    await eventually('compaction starts', isCompacting, { withinMs: TIMEOUT_MS, everyMs: POLL_MS });
    const during = await timeCalls(db, store, 'during compaction');
    isDone = true;
    return { ...before, ...during };
  };
  const [figures] = await Promise.all([measure(), overwrites]);
  return figures;
}

async function timeCalls(db: Database, store: StoreSize, phase: string): Promise<Figures> {
  const value = buildValue(store);
  printNote(`timing calls ${phase}`);
  const gets: number[] = [];
  const sets: number[] = [];
  const endAt = performance.now() + TIMED_MS;
  while (performance.now() < endAt) {
    const key = buildKey('w', Math.floor(Math.random() * store.keys));
    const startedAt = performance.now();
    await db.get(key);
    const readAt = performance.now();
    await db.set(key, value);
    gets.push(readAt - startedAt);
    sets.push(performance.now() - readAt);
    await sleep(CALL_PAUSE_MS);
  }
  return {
    [`p99 of get ${phase}, ms`]: quantile(gets, TAIL_SHARE),
    [`p99 of set ${phase}, ms`]: quantile(sets, TAIL_SHARE),
  };
}
