/*
 * A restore can leave unchanged segments in place, as rsync does, so their inodes do not reveal it. Each start
 * and each clean stop therefore replace an empty file that is named after its own inode. A restore brings back a
 * deleted marker, and `Replay` finds that it has another inode.
 */
import { readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { INODE_MARKER_PREFIX } from './log/file-system.ts';
import { formatInode } from './optional-file-features.ts';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.ts';

/**
 * Call it with the lock held, once the ids of this run are on disk.
 * @param directory `undefined` for a store in memory
 */
export async function replaceInodeMarker(directory: string | undefined): Promise<void> {
  if (directory === undefined) return;
  // A disk that is too full for the marker must not stop the peer. The segments still reveal most copies.
  await writeMarker(directory).catch(() => undefined);
}

async function writeMarker(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (name.startsWith(INODE_MARKER_PREFIX)) await rm(join(directory, name));
  }
  const draft = join(directory, 'inode.tmp');
  await writeFile(draft, '', { mode: PRIVATE_FILE_MODE });
  const inode = formatInode(await stat(draft, { bigint: true }), directory);
  await rename(draft, join(directory, INODE_MARKER_PREFIX + inode));
}
