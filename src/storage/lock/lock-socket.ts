import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rename, rm, rmdir, stat, unlink } from 'node:fs/promises';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { getErrorCode } from '../disk-errors.ts';
import {
  closeLivenessSocket,
  inUseError,
  type LockHolderStatus,
  openLivenessSocket,
  probeLiveness,
} from './liveness-socket.ts';
import { PRIVATE_FOLDER_MODE } from '../../model/base/file-modes.ts';

/*
 * The lock holder listens on a socket in the folder `in-use`. To take the lock, a process (the contender)
 * creates a socket in a private folder, `in-use.<id>`, and renames that folder to `in-use`. The kernel allows
 * the rename only if `in-use` is missing or empty.
 *
 * Safety: a socket stays in `in-use` until its owner removes it, or until a contender finds that it is dead.
 * The owner starts listening before the rename, so a live socket never looks dead. Socket names are unique,
 * so a contender with stale information cannot remove the wrong socket.
 *
 * Progress: a contender retries only if another contender's rename succeeded.
 */

const LOCK_FOLDER = 'in-use';
const RETRY_CODES = new Set(['ENOTEMPTY', 'EEXIST']);
/** Errors from file systems that do not support sockets or renaming folders. */
const UNSUPPORTED_CODES = new Set([
  'EPERM',
  'EACCES',
  'ENOTSUP',
  'EOPNOTSUPP',
  'EINVAL',
  'ENOSYS',
  'EXDEV',
  'ENXIO',
]);
const DISK_FULL_CODES = new Set(['ENOSPC', 'EDQUOT']);
/** An id is short, because it occurs twice in a socket address, which is limited to about 100 bytes. */
const ID_BYTES = 9;

const createId = (): string => randomBytes(ID_BYTES).toString('base64url');

/**
 * Creates the lock socket in the directory. Does nothing if the file system does not support sockets.
 * @param displayPath the directory path to show in errors
 * @param shortPath a short path to the same directory, for socket addresses
 * @returns a function that removes the socket
 * @throws RumeurError `IN_USE` if the directory has a live lock socket
 */
export async function createLockSocket(
  displayPath: string,
  directory: string,
  shortPath: string,
): Promise<() => Promise<void>> {
  for (;;) {
    const { isAlive, pid } = await findHolder(directory, shortPath);
    if (isAlive) throw inUseError(displayPath, pid);
    const id = createId();
    const outcome = await tryCreateLockSocket(id, directory, shortPath);
    if (outcome === 'retry') continue;
    if (outcome === 'unsupported') return () => Promise.resolve();
    // Leftover folders are harmless.
    await removeStaleFolders(directory).catch(() => undefined);
    return () => removeLockSocket(id, directory, outcome);
  }
}

/** Looks for a live lock socket, and removes the dead sockets that it finds. */
async function findHolder(directory: string, shortPath: string): Promise<LockHolderStatus> {
  for (const id of await listFolder(join(directory, LOCK_FOLDER))) {
    const liveness = await probeLiveness(join(shortPath, LOCK_FOLDER, id));
    if (liveness.isAlive) return liveness;
    await ignoreMissing(unlink(join(directory, LOCK_FOLDER, id)));
  }
  return { isAlive: false };
}

async function tryCreateLockSocket(
  id: string,
  directory: string,
  shortPath: string,
): Promise<Server | 'retry' | 'unsupported'> {
  const name = `${LOCK_FOLDER}.${id}`;
  const privateFolder = join(directory, name);
  let server: Server | undefined;
  try {
    await mkdir(privateFolder, PRIVATE_FOLDER_MODE);
  } catch (error) {
    if (DISK_FULL_CODES.has(getErrorCode(error))) return 'unsupported';
    throw error;
  }
  try {
    server = await openLivenessSocket(join(shortPath, name, id));
    await rename(privateFolder, join(directory, LOCK_FOLDER));
    return server;
  } catch (error) {
    if (server !== undefined) await closeLivenessSocket(server);
    // A new holder of the lock may have removed the folder as stale.
    const folderInfo = await ignoreMissing(stat(privateFolder));
    const wasRemoved = folderInfo === undefined;
    await rm(privateFolder, { recursive: true, force: true });
    const code = getErrorCode(error);
    if (wasRemoved || RETRY_CODES.has(code)) return 'retry';
    if (UNSUPPORTED_CODES.has(code) || DISK_FULL_CODES.has(code)) return 'unsupported';
    throw error;
  }
}

/**
 * Removes the private folders of processes that were killed while trying to take the lock. Removing the
 * folder of a live process is harmless: that process retries and finds that the lock is taken. Each folder is
 * renamed before it is deleted. Without the rename, a live process could move its already emptied folder to
 * `in-use`.
 */
async function removeStaleFolders(directory: string): Promise<void> {
  for (const name of await listFolder(directory)) {
    if (!name.startsWith(`${LOCK_FOLDER}.`)) continue;
    const trash = join(directory, `${LOCK_FOLDER}.${createId()}`);
    await ignoreMissing(rename(join(directory, name), trash));
    await rm(trash, { recursive: true, force: true });
  }
}

/**
 * Releases the lock. Ignores errors such as a read-only disk, because closing the socket is enough to release
 * the lock, even if its file remains.
 */
async function removeLockSocket(id: string, directory: string, server: Server): Promise<void> {
  await closeLivenessSocket(server);
  await unlink(join(directory, LOCK_FOLDER, id)).catch(() => undefined);
  // This fails if the next holder has already taken the lock.
  await rmdir(join(directory, LOCK_FOLDER)).catch(() => undefined);
}

async function listFolder(folder: string): Promise<string[]> {
  return (await ignoreMissing(readdir(folder))) ?? [];
}

async function ignoreMissing<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (getErrorCode(error) !== 'ENOENT') throw error;
    return undefined;
  }
}
