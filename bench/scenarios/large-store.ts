/** Measures how the costs of a peer grow with its data. docs/guides/sizing.md has the results. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import type { Database } from '../../src/index.js';
import { eventually } from '../../test/tools/eventually.js';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { type FleetPeer, PeerFleet } from '../../test/tools/peer-fleet.js';
import { cli } from '../../test/tools/test-peer.js';
import { formatNumber, quantile } from '../harness/stats.js';
import { buildKey } from '../harness/test-data.js';
import { formatAlignedTable } from '../report/result-table.js';
import { readResidentMiB } from './fleet/process-usage.js';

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
  .option('--keys <n>', 'number of keys', parsePositive, 10_000_000)
  .option('--value-bytes <n>', 'size of each value', parsePositive, 100)
  .option('--json', 'print the results as JSON', false)
  .parse();
const { keys, valueBytes, json } = command.opts<{ keys: number; valueBytes: number; json: boolean }>();
if (process.platform !== 'linux') command.error('error: this benchmark reads /proc, so run it on Linux');

// Without a handler, a signal would skip the exit handlers that kill the processes.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const begin = performance.now();
const value = 'x'.repeat(Math.max(0, valueBytes - '""'.length));
const batchKeys = Math.min(BATCH.keys, Math.ceil(BATCH.bytes / valueBytes));
const figures: Record<string, number> = {};

const fleet = await PeerFleet.configure({ size: 2 });
try {
  const [first, second] = fleet.peers as [FleetPeer, FleetPeer];
  await first.start();
  await time('Load, s', () => load(first.db));
  await first.process.kill('SIGTERM');
  await first.kill();
  await time('Restart, s', () => first.start());
  figures['Resident memory after the restart, MiB'] = readResidentMiB([first.process.pid as number]);
  await time('Backup with verification, s', () => createBackup(first));
  await time('Join of an empty peer, s', () => joinEmptyPeer(second));
  await second.kill();
  await measureCompaction(first.db);
} finally {
  await fleet.close();
}

const rows = Object.entries(figures).map(([title, figure]) => [title, formatNumber(figure)]);
const table = formatAlignedTable(['', `${keys} keys of ${valueBytes} bytes`], rows);
console.log(json ? JSON.stringify({ keys, valueBytes, figures }) : table);

function printNote(text: string): void {
  const seconds = Math.round((performance.now() - begin) / 1000);
  console.error(`bench large-store: [${seconds} s] ${text}`);
}

async function time(title: string, work: () => Promise<unknown>): Promise<void> {
  printNote(`measuring: ${title}`);
  const startedAt = performance.now();
  await work();
  figures[title] = (performance.now() - startedAt) / 1000;
}

/** Writes the batches that start at the indexes from `next`, until it returns `undefined`. */
async function writeBatches(db: Database, next: () => number | undefined): Promise<void> {
  const write = async (): Promise<void> => {
    for (let from = next(); from !== undefined; from = next()) {
      const start = from;
      const length = Math.min(batchKeys, keys - start);
      await db.setMany(Array.from({ length }, (_, i) => [buildKey('w', start + i), value] as const));
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, write));
}

function load(db: Database): Promise<void> {
  const batches = Math.ceil(keys / batchKeys);
  let started = 0;
  return writeBatches(db, () => {
    if (started === batches) return undefined;
    started++;
    if (started % Math.ceil(batches / PROGRESS_STEPS) === 0) printNote(`batch ${started} of ${batches}`);
    return (started - 1) * batchKeys;
  });
}

async function joinEmptyPeer(peer: FleetPeer): Promise<void> {
  await peer.start();
  const hasAllKeys = async (): Promise<boolean> => (await peer.db.buckets())['default']?.keys === keys;
  await eventually('the new peer has all keys', hasAllKeys, { withinMs: TIMEOUT_MS, everyMs: POLL_MS });
}

async function createBackup(peer: FleetPeer): Promise<void> {
  const target = join(fleet.folder, 'large.backup');
  const { code, stderr } = await cli([peer.process.config, 'backup', 'create', target], {
    cwd: fleet.folder,
  });
  if (code !== 0) throw new Error(`the backup failed: ${stderr}`);
}

/** Overwrites random batches at full speed, and times single calls beside them, before and during compaction. */
async function measureCompaction(db: Database): Promise<void> {
  printNote('overwriting until compaction starts');
  let isDone = false;
  const pickBatch = (): number => batchKeys * Math.floor((Math.random() * keys) / batchKeys);
  const overwrites = writeBatches(db, () => (isDone ? undefined : pickBatch()));
  const isCompacting = async (): Promise<boolean> => {
    const { fileBytes = 0, liveBytes = 0 } = (await db.status()).disk ?? {};
    // Compaction starts a few megabytes after this point.
    return fileBytes > 2 * liveBytes;
  };
  const measure = async (): Promise<void> => {
    await timeCalls(db, 'before compaction');
    await eventually('compaction starts', isCompacting, { withinMs: TIMEOUT_MS, everyMs: POLL_MS });
    await timeCalls(db, 'during compaction');
    isDone = true;
  };
  await Promise.all([overwrites, measure()]);
}

async function timeCalls(db: Database, phase: string): Promise<void> {
  printNote(`timing calls ${phase}`);
  const gets: number[] = [];
  const sets: number[] = [];
  const endAt = performance.now() + TIMED_MS;
  while (performance.now() < endAt) {
    const key = buildKey('w', Math.floor(Math.random() * keys));
    const startedAt = performance.now();
    await db.get(key);
    const readAt = performance.now();
    await db.set(key, value);
    gets.push(readAt - startedAt);
    sets.push(performance.now() - readAt);
    await sleep(CALL_PAUSE_MS);
  }
  figures[`p99 of get ${phase}, ms`] = quantile(gets, TAIL_SHARE);
  figures[`p99 of set ${phase}, ms`] = quantile(sets, TAIL_SHARE);
}
