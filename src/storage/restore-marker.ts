/*
 * Makes the loading of a backup atomic. A marker file exists from before the first write until the last write
 * is flushed. A store with the marker does not open, and the next attempt deletes its log.
 */
import { existsSync } from 'node:fs';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RumeurError } from '../model/base/errors.ts';
import { toDiskError } from './disk-errors.ts';
import { lockDirectory } from './lock/directory-lock.ts';
import { flushDirectory } from './optional-file-features.ts';
import type { FileSystem } from './log/file-system.ts';
import { parseSegmentNumber } from './log/segment-frame-source.ts';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.ts';

const MARKER = 'restoring';

/** @throws RumeurError `INVALID_STATE` */
export function rejectPartialRestore(fs: FileSystem, directory: string): void {
  if (!fs.list().includes(MARKER)) return;
  throw new RumeurError('INVALID_STATE', `${directory} holds only a part of a backup`, {
    hint: 'the restore was interrupted: run "start --restore-from" again, or empty the directory',
  });
}

/** The caller must hold the lock of the directory. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
export async function setRestoreMarker(directory: string, state: 'present' | 'absent'): Promise<void> {
  const path = join(directory, MARKER);
  try {
    if (state === 'present') await writeFile(path, '', { mode: PRIVATE_FILE_MODE });
    else await rm(path);
    await flushDirectory(directory);
  } catch (error) {
    throw toDiskError(error, directory);
  }
}

/** Deletes the log of an interrupted restore, if there is one. @throws RumeurError `IN_USE`, `DISK_FAILED` */
export async function discardPartialRestore(directory: string): Promise<void> {
  if (!existsSync(join(directory, MARKER))) return;
  let lock;
  try {
    lock = await lockDirectory(directory);
    const names = await readdir(directory);
    // Another process may have finished the restore before this one got the lock.
    if (!names.includes(MARKER)) return;
    // Every deletion must succeed. Without the marker, a remaining segment would pass for a complete log.
    for (const name of names) {
      if (parseSegmentNumber(name) !== undefined) await rm(join(directory, name));
    }
    await flushDirectory(directory);
    await setRestoreMarker(directory, 'absent');
  } catch (error) {
    throw toDiskError(error, directory);
  } finally {
    await lock?.release();
  }
}
