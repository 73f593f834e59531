import process from 'node:process';
import { constants, type FileHandle, open, readFile, realpath, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createHash } from 'node:crypto';
import { getErrorCode } from '../disk-errors.js';
import {
  closeLivenessSocket,
  inUseError,
  openLivenessSocket,
  parsePid,
  probeLiveness,
} from './liveness-socket.js';
import { createLockSocket } from './lock-socket.js';

const FLOCK_PLATFORMS = new Set(['darwin', 'freebsd', 'openbsd', 'netbsd']);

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
    return { release: await acquireLock(directory), isReadOnly: false };
  } catch (error) {
    if (getErrorCode(error) !== 'EROFS') throw error;
    return { release: () => Promise.resolve(), isReadOnly: true };
  }
}

/** @returns what lets it go again */
function acquireLock(directory: string): Promise<() => Promise<void>> {
  if (process.platform === 'win32') return acquirePipeLock(directory);
  return FLOCK_PLATFORMS.has(process.platform) ? acquireFileLock(directory) : acquireSocketLock(directory);
}

/** Of <fcntl.h> on macOS and the BSDs: opens and takes flock's exclusive lock in one. Node has no name for it. */
const O_EXLOCK = 0x20;

/** On macOS and the BSDs: a kernel lock on the file `lock`. Sockets would not do, as a full queue refuses like a dead one. */
async function acquireFileLock(directory: string): Promise<() => Promise<void>> {
  const path = join(directory, 'lock');
  const { O_RDWR, O_CREAT, O_NONBLOCK } = constants;
  try {
    const file = await open(path, O_RDWR | O_CREAT | O_NONBLOCK | O_EXLOCK, 0o644);
    await writePid(file);
    return () => file.close();
  } catch (error) {
    if (getErrorCode(error) !== 'EAGAIN') throw error;
    throw inUseError(directory, parsePid(await readFile(path, 'latin1').catch(() => '')));
  }
}

/** For people alone: the lock holds without it, also on a disk that has no room for it. */
async function writePid(file: FileHandle): Promise<void> {
  try {
    await file.truncate();
    await file.write(`${process.pid}\n`, 0);
  } catch {
    return;
  }
}

/**
 * Locks a directory on Linux in two ways. A socket in the directory is visible from other containers. An
 * abstract socket name is visible only in this network namespace, but also works if the file system is full
 * or cannot hold sockets.
 */
async function acquireSocketLock(directory: string): Promise<() => Promise<void>> {
  // Held open so that its number, which is in the name, goes to no other directory.
  const folder = await open(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  const releases = [() => folder.close()];
  const release = async (): Promise<void> => {
    for (const next of releases.toReversed()) await next();
  };
  try {
    // The address of a socket has room for some 100 bytes, which a path may exceed.
    const shortPath = `/proc/self/fd/${folder.fd}`;
    // Without /proc every living sign would seem dead.
    await stat(shortPath);
    releases.push(await createLockSocket(directory, resolve(directory), shortPath));
    const { dev, ino } = await folder.stat({ bigint: true });
    releases.push(await acquireKernelName(`\0rumeur-${dev}-${ino}`, directory));
    return release;
  } catch (error) {
    await release();
    throw error;
  }
}

/** On Windows: a named pipe, which the system gives to one process at a time. */
async function acquirePipeLock(directory: string): Promise<() => Promise<void>> {
  const path = (await realpath(directory)).toLowerCase();
  return await acquireKernelName(
    `\\\\.\\pipe\\rumeur-${createHash('sha256').update(path).digest('hex')}`,
    directory,
  );
}

/**
 * Holds a name that the kernel keeps outside of all file systems.
 * @throws RumeurError `IN_USE` when somebody else has it
 */
async function acquireKernelName(name: string, directory: string): Promise<() => Promise<void>> {
  try {
    const server = await openLivenessSocket(name);
    return () => closeLivenessSocket(server);
  } catch (error) {
    if (getErrorCode(error) !== 'EADDRINUSE') throw error;
    // The name was taken when we tried, whatever has become of its holder since.
    const { pid } = await probeLiveness(name).catch(() => ({ pid: undefined }));
    throw inUseError(directory, pid);
  }
}
