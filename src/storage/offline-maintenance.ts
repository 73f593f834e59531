import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { RumeurError } from '../model/base/errors.js';
import { hasLive, isLive, getCellKey } from '../model/cell.js';
import { isIdempotencyRecordKey } from '../model/idempotency.js';
import { toDiskError } from './disk-errors.js';
import { lockDirectory } from './lock/directory-lock.js';
import { CorruptionError } from './log/corruption.js';
import { DiskFileSystem } from './log/disk-file-system.js';
import type { FileSystem } from './log/file-system.js';
import { RecordReader } from './log/record-codec.js';
import { type ReplayResult, Replay } from './log/replay.js';
import { segmentFileName } from './log/segments.js';
import type { LogIndex } from './index/key-index.js';
import { openStore } from './open-store.js';
import { runCooperatively } from './cooperative-run.js';
import type { StoreSizes } from './store.js';

/*
 * What can be done with the data of a peer that does not run.
 */

export interface CompactionResult {
  readonly before: StoreSizes;
  readonly after: StoreSizes;
}

/**
 * Writes all that stands anew, and gives the rest back to the disk. The peer keeps its ids.
 * @throws RumeurError `IN_USE` while the peer runs; `CONFIG_INVALID` when there is no store; `DISK_FULL`, `DISK_FAILED`: then it is as it was
 */
export async function compactStore(directory: string, newId: () => string): Promise<CompactionResult> {
  await checkIsStore(directory);
  const store = await openStore({ directory, newId });
  const before = store.sizes();
  const begun = await store.begin();
  try {
    await begun.compact();
    const after = begun.sizes();
    if (!before || !after) throw new RumeurError('INTERNAL', 'a store on disk without a size');
    return { before, after };
  } finally {
    await begun.close();
  }
}

/** A place at which a file does not hold what was written. */
export interface StoreProblem {
  readonly file: string;
  /** In bytes. */
  readonly at: number;
}

export interface StoreReport {
  /** `entries`: writes that stand, `tombstones` among them. Empty where the store cannot be opened for damage. */
  readonly buckets: Readonly<Record<string, BucketReport>>;
  readonly problems: readonly StoreProblem[];
}

export interface BucketReport {
  readonly keys: number;
  readonly entries: number;
  readonly tombstones: number;
}

/**
 * Reads every byte that counts. @param progress is told how many bytes were read of how many
 * @throws RumeurError `IN_USE` while the peer runs; `CONFIG_INVALID` when there is no store; `DISK_FAILED` when it cannot be read at all
 */
export async function verifyStore(
  directory: string,
  progress: (done: number, total: number) => void,
): Promise<StoreReport> {
  await checkIsStore(directory);
  const lock = await lockDirectory(resolve(directory));
  const fs = new DiskFileSystem(resolve(directory));
  try {
    const found = await runCooperatively(new Replay(fs).run(false)).catch(catchCorruption);
    const isSound = !(found instanceof CorruptionError);
    const segments = isSound ? found.segments : (await runCooperatively(new Replay(fs).run(true))).aside;
    const problems = await runCooperatively(findProblems(fs, segments, progress));
    // Of a file that is gone nothing can be read.
    if (!isSound && found.place && problems.length === 0) problems.push(found.place);
    return { buckets: isSound ? buildReport(found.index) : {}, problems };
  } catch (error) {
    throw toDiskError(error, directory);
  } finally {
    await fs.close();
    await lock.release();
  }
}

function catchCorruption(error: unknown): CorruptionError {
  if (error instanceof CorruptionError) return error;
  throw error;
}

function* findProblems(
  fs: FileSystem,
  segments: ReplayResult['segments'],
  progress: (done: number, total: number) => void,
): Generator<undefined, StoreProblem[], undefined> {
  const problems: StoreProblem[] = [];
  const total = segments.reduce((sum, [, length]) => sum + length, 0);
  let before = 0;
  for (const [segment, length] of segments) {
    const file = segmentFileName(segment);
    for (const { at, end, record } of new RecordReader(fs, file).all(length, true)) {
      if (!record) problems.push({ file, at });
      progress(before + end, total);
      yield;
    }
    before += length;
  }
  return problems;
}

function buildReport(index: LogIndex): Record<string, BucketReport> {
  const buckets = [...index.buckets].map((name): [string, BucketReport] => {
    let [keys, entries, tombstones] = [0, 0, 0];
    for (const cell of index.all(name)) {
      if (isIdempotencyRecordKey(getCellKey(cell))) continue;
      if (hasLive(cell)) keys++;
      entries += cell.length;
      tombstones += cell.filter((entry) => !isLive(entry)).length;
    }
    return [name, { keys, entries, tombstones }];
  });
  return Object.fromEntries(buckets);
}

async function checkIsStore(directory: string): Promise<void> {
  const found = await stat(directory).catch(() => undefined);
  if (
    found?.isDirectory() === true &&
    new DiskFileSystem(directory).list().some((name) => name.endsWith('.log'))
  )
    return;
  throw new RumeurError('CONFIG_INVALID', `there is no store in ${directory}`, {
    hint: 'start the peer once, or name the config that it runs with',
  });
}
