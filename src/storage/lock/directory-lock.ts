import process from 'node:process';
import { realpathSync } from 'node:fs';
import { constants, type FileHandle, open, readFile, realpath, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createHash } from 'node:crypto';
import { getErrorCode } from '../disk-errors.ts';
import {
  closeLivenessSocket,
  inUseError,
  openLivenessSocket,
  parsePid,
  probeLiveness,
} from './liveness-socket.ts';
import { createLockSocket } from './lock-socket.ts';
import { PRIVATE_FILE_MODE } from '../../model/base/file-modes.ts';

const FLOCK_PLATFORMS = new Set(['darwin', 'freebsd', 'openbsd', 'netbsd']);

/**
 * An exclusive lock on a data directory. The operating system releases the lock when the process dies.
 * Locking the same directory twice fails, even within one process. Node.js has no file locks, so the lock is
 * a socket on Linux, a named pipe on Windows, and a file opened with `O_EXLOCK` on macOS and the BSDs.
 *
 * On Linux, the directory contains `in-use/` with one socket while the lock is held. A killed process can
 * leave `in-use/` or `in-use.<id>/` behind, which the next holder removes. On macOS and the BSDs, the file
 * `lock` is never removed. On Windows, no file is created.
 */
export interface DirectoryLock {
  /** Whether the file system is read-only. In that case no lock is held, and other processes may read too. */
  readonly isReadOnly: boolean;
  /** Never fails. A second call does nothing. */
  readonly release: () => Promise<void>;
}

/**
 * @throws RumeurError `IN_USE` if the directory is already locked
 * @throws a system error if the directory cannot be read or written
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  try {
    return { release: await acquireLock(directory), isReadOnly: false };
  } catch (error) {
    if (getErrorCode(error) !== 'EROFS') throw error;
    return { release: () => Promise.resolve(), isReadOnly: true };
  }
}

/** @returns a function that releases the lock */
function acquireLock(directory: string): Promise<() => Promise<void>> {
  if (process.platform === 'win32') return acquirePipeLock(directory);
  return FLOCK_PLATFORMS.has(process.platform) ? acquireFileLock(directory) : acquireSocketLock(directory);
}

/**
 * The flag that takes an exclusive `flock` while opening a file, from <fcntl.h> on macOS and the BSDs.
 * Node.js does not export this constant.
 */
const O_EXLOCK = 0x20;

/**
 * Locks the file `lock` on macOS and the BSDs. A socket lock would be unsafe on these systems, because a live
 * socket with a full backlog looks the same as a dead socket.
 */
async function acquireFileLock(directory: string): Promise<() => Promise<void>> {
  const path = join(directory, 'lock');
  const { O_RDWR, O_CREAT, O_NONBLOCK } = constants;
  try {
    const file = await open(path, O_RDWR | O_CREAT | O_NONBLOCK | O_EXLOCK, PRIVATE_FILE_MODE);
    await writePid(file);
    return () => file.close();
  } catch (error) {
    if (getErrorCode(error) !== 'EAGAIN') throw error;
    const content = await readFile(path, 'latin1').catch(() => '');
    throw inUseError(directory, parsePid(content));
  }
}

/** Writes the pid for use in error messages. Ignores errors such as a full disk; the lock still works. */
async function writePid(file: FileHandle): Promise<void> {
  try {
    await file.truncate();
    await file.write(`${process.pid}\n`, 0);
  } catch {
    return;
  }
}

/**
 * Locks a directory on Linux with two sockets. The first is a socket file in the directory, which other
 * containers can see. The second is an abstract socket, which is visible only in this network namespace, but
 * works even if the file system is full or does not support sockets.
 */
async function acquireSocketLock(directory: string): Promise<() => Promise<void>> {
  // Keep the directory open, so that its inode number, which is part of the socket name, is not reused.
  const folder = await open(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  const releases = [() => folder.close()];
  const release = async (): Promise<void> => {
    for (const next of releases.toReversed()) await next();
  };
  try {
    // Use a short alias of the path, because socket addresses are limited to about 100 bytes.
    const shortPath = `/proc/self/fd/${folder.fd}`;
    // Fail if /proc is missing. Lock sockets are probed through /proc, so without it every live socket would
    // look dead.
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

/** Locks a directory on Windows by creating a named pipe. Only one process can own the pipe. */
async function acquirePipeLock(directory: string): Promise<() => Promise<void>> {
  const path = (await findRealPath(directory)).toLowerCase();
  const pathHash = createHash('sha256').update(path).digest('hex');
  return await acquireKernelName(`\\\\.\\pipe\\rumeur-${pathHash}`, directory);
}

/** The native call also resolves short names and mapped drives, but some drivers lack it, such as RAM disks. */
async function findRealPath(directory: string): Promise<string> {
  try {
    return await realpath(directory);
  } catch (error) {
    if (!['EISDIR', 'UNKNOWN'].includes(getErrorCode(error))) throw error;
    // Node.js implements this form without the native call.
    return realpathSync(directory);
  }
}

/**
 * Listens on a name in the kernel's namespace, outside any file system.
 * @throws RumeurError `IN_USE` if the name is taken
 */
async function acquireKernelName(name: string, directory: string): Promise<() => Promise<void>> {
  try {
    const server = await openLivenessSocket(name);
    return () => closeLivenessSocket(server);
  } catch (error) {
    if (getErrorCode(error) !== 'EADDRINUSE') throw error;
    // Listening failed because the name was taken. Report `IN_USE` even if the probe fails or the lock holder
    // has exited since then.
    const { pid } = await probeLiveness(name).catch(() => ({ pid: undefined }));
    throw inUseError(directory, pid);
  }
}
