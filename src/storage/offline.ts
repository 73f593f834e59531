import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { RumeurError } from '../model/base/errors.js';
import { hasLive, isLive, keyOf } from '../model/cell.js';
import { isIdempotencyRecordKey } from '../model/idempotency.js';
import { toDiskError } from './errors.js';
import { lockDirectory } from './lock.js';
import { DamagedLog } from './log/corruption-error.js';
import { DiskPort } from './log/disk-file-system.js';
import type { Port } from './log/file-system.js';
import { RecordReader } from './log/record.js';
import { type Found, Replay } from './log/replay.js';
import { logName } from './log/segments.js';
import type { Index } from './index/index.js';
import { openStore } from './open.js';
import { inSlices } from './cooperative-run.js';
import type { StoreSizes } from './store.js';

/*
 * What can be done with the data of a peer that does not run.
 */

export interface Compaction {
  readonly before: StoreSizes;
  readonly after: StoreSizes;
}

/**
 * Writes all that stands anew, and gives the rest back to the disk. The peer keeps its ids.
 * @throws RumeurError `IN_USE` while the peer runs; `CONFIG_INVALID` when there is no store; `DISK_FULL`, `DISK_FAILED`: then it is as it was
 */
export async function compactStore(directory: string, newId: () => string): Promise<Compaction> {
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
  const port = new DiskPort(resolve(directory));
  try {
    const found = await inSlices(new Replay(port).run(false)).catch(orDamage);
    const isSound = !(found instanceof DamagedLog);
    const segments = isSound ? found.segments : (await inSlices(new Replay(port).run(true))).aside;
    const problems = await inSlices(problemsIn(port, segments, progress));
    // Of a file that is gone nothing can be read.
    if (!isSound && found.place && problems.length === 0) problems.push(found.place);
    return { buckets: isSound ? reportOf(found.index) : {}, problems };
  } catch (error) {
    throw toDiskError(error, directory);
  } finally {
    await port.close();
    await lock.release();
  }
}

function orDamage(error: unknown): DamagedLog {
  if (error instanceof DamagedLog) return error;
  throw error;
}

function* problemsIn(
  port: Port,
  segments: Found['segments'],
  progress: (done: number, total: number) => void,
): Generator<undefined, StoreProblem[], undefined> {
  const problems: StoreProblem[] = [];
  const total = segments.reduce((sum, [, length]) => sum + length, 0);
  let before = 0;
  for (const [segment, length] of segments) {
    const file = logName(segment);
    for (const { at, end, record } of new RecordReader(port, file).all(length, true)) {
      if (!record) problems.push({ file, at });
      progress(before + end, total);
      yield;
    }
    before += length;
  }
  return problems;
}

function reportOf(index: Index): Record<string, BucketReport> {
  const buckets = [...index.buckets].map((name): [string, BucketReport] => {
    let [keys, entries, tombstones] = [0, 0, 0];
    for (const cell of index.all(name)) {
      if (isIdempotencyRecordKey(keyOf(cell))) continue;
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
  if (found?.isDirectory() === true && new DiskPort(directory).list().some((name) => name.endsWith('.log')))
    return;
  throw new RumeurError('CONFIG_INVALID', `there is no store in ${directory}`, {
    hint: 'start the peer once, or name the config that it runs with',
  });
}
