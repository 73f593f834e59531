import process from 'node:process';
import { holdFolder } from './lock/folder.js';
import { codeOf } from './errors.js';
import { holdFile } from './lock/file.js';
import { holdPipe } from './lock/name.js';

const WITH_LOCKING_OPEN = new Set(['darwin', 'freebsd', 'openbsd', 'netbsd']);

/**
 * The right to use a data directory. It goes away with its holder however that ends, and a second opening within one
 * process is refused too. Node has no kernel lock on files, so each system gives what else dies with a process:
 * Linux sockets, Windows a named pipe, macOS and the BSDs an `open` that locks.
 *
 * In the directory lies `in-use/` with one socket while the lock is held on Linux, and nothing after it; a holder that
 * was killed leaves it to the next one, and who was killed while trying also `in-use.<id>/`. On macOS and the BSDs it is
 * the file `lock`, which stays. On Windows there is nothing.
 */
export interface DirectoryLock {
  /** The file system does not let anybody write: then others may look at what is there too. */
  readonly isReadOnly: boolean;
  /** Never fails; a second call does nothing. */
  readonly release: () => Promise<void>;
}

/**
 * @throws RumeurError `IN_USE` when somebody holds the lock
 * @throws the system's error when the directory cannot be read or written
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  try {
    return { release: await hold(directory), isReadOnly: false };
  } catch (error) {
    if (codeOf(error) !== 'EROFS') throw error;
    return { release: () => Promise.resolve(), isReadOnly: true };
  }
}

/** @returns what lets it go again */
function hold(directory: string): Promise<() => Promise<void>> {
  if (process.platform === 'win32') return holdPipe(directory);
  return WITH_LOCKING_OPEN.has(process.platform) ? holdFile(directory) : holdFolder(directory);
}
