import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { RumeurError } from '../model/base/errors.ts';
import { getCellKey } from '../model/cell.ts';
import { isInternalRecordKey } from '../model/idempotency-record-keys.ts';
import { hasValue } from '../model/ttl.ts';
import type { StoredCopy } from '../replica/state/store-interface.ts';
import { checkManifest, type Manifest } from './manifest.ts';
import { toDiskError } from './disk-errors.ts';
import { lockDirectory } from './lock/directory-lock.ts';
import { CorruptionError } from './log/corruption-error.ts';
import { DiskFileSystem } from './log/disk-file-system.ts';
import type { FileSystem } from './log/file-system.ts';
import { RecordReader } from './log/record-codec.ts';
import { type ReplayResult, Replay } from './log/replay.ts';
import { segmentFileName } from './log/segment-frame-source.ts';
import { runCooperatively } from './run-cooperatively.ts';

/* Maintenance of the data directory of a stopped peer. */

/** A corrupt position in a file. */
interface StoreProblem {
  readonly file: string;
  /** The offset in bytes. */
  readonly at: number;
}

export interface StoreReport {
  /**
   * The counts per bucket. `keys` includes those with an expired value, and `entries` is the number of current
   * writes, including tombstones. Empty if the store is too corrupt to open.
   */
  readonly buckets: Readonly<Record<string, BucketReport>>;
  readonly problems: readonly StoreProblem[];
}

interface BucketReport {
  readonly keys: number;
  readonly entries: number;
  readonly tombstones: number;
  /** The state of this peer's copy. A `joining` copy lacks keys. Absent for a plain config bucket. */
  readonly copy?: StoredCopy['state'];
}

/**
 * Verifies every byte of the live segments.
 * @param progress receives the bytes read so far and the total
 * @throws RumeurError `IN_USE` if the peer is running; `CONFIG_INVALID` if there is no store; `DISK_FAILED`
 *   if the store cannot be read at all
 */
export async function verifyStore(
  directory: string,
  progress: (done: number, total: number) => void,
): Promise<StoreReport> {
  await checkIsStore(directory);
  const lock = await lockDirectory(resolve(directory));
  const fs = new DiskFileSystem(resolve(directory));
  try {
    const found = await runCooperatively(new Replay(fs).run()).catch(catchCorruption);
    if (found instanceof CorruptionError) {
      const { quarantined } = await runCooperatively(new Replay(fs).run({ startsOver: true }));
      const problems = await runCooperatively(findProblems(fs, quarantined, progress));
      // `findProblems` does not detect a missing file, so report the position from the replay error instead.
      if (found.position && problems.length === 0) problems.push(found.position);
      return { buckets: {}, problems };
    }
    const problems = await runCooperatively(findProblems(fs, found.segments, progress));
    return { buckets: buildReport(found), problems };
  } catch (error) {
    throw toDiskError(error, directory);
  } finally {
    await fs.close();
    await lock.release();
  }
}

/**
 * Reads the store as a starting peer does. It takes no lock and writes nothing. A directory without a store
 * passes.
 * @throws RumeurError `CONFIG_INVALID` for another format, cluster or policy; `DISK_FAILED`
 */
export async function checkStoreOpens(directory: string, manifest: Manifest): Promise<void> {
  const found = await replayReadOnly(directory);
  if (found) checkManifest(found, manifest, directory);
}

/** Whether the store has no write. It takes no lock and writes nothing. @throws RumeurError `DISK_FAILED` */
export async function isStoreEmpty(directory: string): Promise<boolean> {
  const found = await replayReadOnly(directory);
  if (!found) return true;
  if (found.quarantined.length > 0) return false;
  return found.state.buckets.values().every(({ vector }) => vector.size === 0);
}

async function replayReadOnly(directory: string): Promise<ReplayResult | undefined> {
  if (!existsSync(directory)) return undefined;
  const fs = new DiskFileSystem(resolve(directory));
  try {
    return await runCooperatively(new Replay(fs).run());
  } catch (error) {
    throw toDiskError(error, directory);
  } finally {
    await fs.close();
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
    const reader = new RecordReader(fs, file);
    for (const { at, end, record } of reader.all(length, 'values')) {
      if (!record) problems.push({ file, at });
      progress(before + end, total);
      yield;
    }
    before += length;
  }
  return problems;
}

function buildReport({ index, state }: ReplayResult): Record<string, BucketReport> {
  const names = new Set(index.buckets);
  // A copy without writes is not in the index.
  for (const [name, { copy }] of state.buckets) {
    if (copy) names.add(name);
  }
  const buckets = [...names].map((name): [string, BucketReport] => {
    let keys = 0;
    let entries = 0;
    let tombstones = 0;
    for (const cell of index.all(name)) {
      if (isInternalRecordKey(getCellKey(cell))) continue;
      if (cell.some(hasValue)) keys++;
      entries += cell.length;
      tombstones += cell.filter((entry) => !hasValue(entry)).length;
    }
    const copy = state.buckets.get(name)?.copy?.state;
    return [name, { keys, entries, tombstones, ...(copy && { copy }) }];
  });
  return Object.fromEntries(buckets);
}

/** @throws RumeurError `CONFIG_INVALID` if the directory has no segment */
export async function checkIsStore(directory: string): Promise<void> {
  const found = await stat(directory).catch(() => undefined);
  const isDirectory = found?.isDirectory() ?? false;
  const names = isDirectory ? new DiskFileSystem(directory).list() : [];
  if (names.some((name) => name.endsWith('.log'))) return;
  throw new RumeurError('CONFIG_INVALID', `there is no store in ${directory}`, {
    hint: 'start the peer once, or pass the config that it runs with',
  });
}
