import { link, mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PRIVATE_FOLDER_MODE } from '../model/base/file-modes.ts';
import { getErrorCode } from './disk-errors.ts';
import { parseSegmentNumber, segmentFileName } from './log/segment-frame-source.ts';
import { flushDirectory } from './optional-file-features.ts';

/**
 * Links the segments of a corrupt log into the folder `damaged`, before the repair deletes them. A block that the disk
 * has failed to read may be readable later. The folder holds only the last such log.
 *
 * It ignores errors, because the repair must also finish on a file system without hard links.
 */
export async function keepDamagedSegments(dataDir: string, segments: readonly number[]): Promise<void> {
  const folder = join(dataDir, 'damaged');
  await deleteDamagedSegments(dataDir).catch(() => undefined);
  await mkdir(folder, { mode: PRIVATE_FOLDER_MODE }).catch(() => undefined);
  const names = segments.map(segmentFileName);
  await Promise.allSettled(names.map((name) => link(join(dataDir, name), join(folder, name))));
}

/** Deletes the segments in the folder `damaged`, and returns their number. @throws a system error */
export async function deleteDamagedSegments(dataDir: string): Promise<number> {
  const folder = join(dataDir, 'damaged');
  const names = await readdir(folder).catch((error: unknown) => {
    if (getErrorCode(error) === 'ENOENT') return [];
    throw error;
  });
  const segments = names.filter((name) => parseSegmentNumber(name) !== undefined);
  if (segments.length === 0) return 0;
  await Promise.all(segments.map((name) => rm(join(folder, name))));
  await flushDirectory(folder);
  return segments.length;
}
