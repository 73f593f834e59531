import { link, mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PRIVATE_FOLDER_MODE } from '../model/base/file-modes.ts';
import { parseSegmentNumber, segmentFileName } from './log/segment-frame-source.ts';

/**
 * Links the segments of a corrupt log into the folder `damaged`, before the repair deletes them. A block that the disk
 * has failed to read may be readable later. The folder holds only the last such log.
 *
 * It ignores errors, because the repair must also finish on a file system without hard links.
 */
export async function keepDamagedSegments(dataDir: string, segments: readonly number[]): Promise<void> {
  const folder = join(dataDir, 'damaged');
  const former = await readdir(folder).catch(() => []);
  const formerSegments = former.filter((name) => parseSegmentNumber(name) !== undefined);
  await Promise.allSettled(formerSegments.map((name) => rm(join(folder, name))));
  await mkdir(folder, { mode: PRIVATE_FOLDER_MODE }).catch(() => undefined);
  const names = segments.map(segmentFileName);
  await Promise.allSettled(names.map((name) => link(join(dataDir, name), join(folder, name))));
}
