import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rename, rm, rmdir, stat, unlink } from 'node:fs/promises';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { getErrorCode } from '../disk-errors.js';
import {
  closeLivenessSocket,
  inUseError,
  type LockHolderStatus,
  openLivenessSocket,
  probeLiveness,
} from './liveness-socket.js';

/*
 * Who holds the lock has a socket in the folder `in-use`, and listens on it. The socket is made in a folder of its own,
 * `in-use.<id>`, which then is renamed to `in-use`: the kernel does that only where there is none, or an empty one.
 *
 * Never two at once: a rename succeeds only while `in-use` holds no socket. The holder's is there until the holder
 * removes it, or somebody who found it dead; and it listened before it came there, so that it is found dead only when it
 * is. Nobody can remove another one by mistake, however old what he saw, as no two bear the same name.
 *
 * Somebody always gets on: who has to begin anew does so because another one's rename succeeded.
 */

const LOCK_FOLDER = 'in-use';
const RETRY_CODES = new Set(['ENOTEMPTY', 'EEXIST']);
/** What file systems say that hold no sockets or cannot rename folders, and those that have no room. */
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

/**
 * Puts our sign of life into the directory, where the file system is able to hold one.
 * @param named the directory as the user calls it
 * @param shortPath another path of it, for the addresses of sockets
 * @returns what takes it away again
 * @throws RumeurError `IN_USE` when there is that of somebody else
 */
export async function createLockSocket(
  named: string,
  directory: string,
  shortPath: string,
): Promise<() => Promise<void>> {
  for (;;) {
    const { isAlive, pid } = await findHolder(directory, shortPath);
    if (isAlive) throw inUseError(named, pid);
    const id = randomBytes(9).toString('base64url');
    const outcome = await tryCreateLockSocket(id, directory, shortPath);
    if (outcome === 'again') continue;
    if (outcome === 'unable') return () => Promise.resolve();
    // What cannot be removed does no harm.
    await removeStaleFolders(directory).catch(() => undefined);
    return () => removeLockSocket(id, directory, outcome);
  }
}

/** Removes the signs of the dead on its way. */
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
): Promise<Server | 'again' | 'unable'> {
  const name = `${LOCK_FOLDER}.${id}`;
  const own = join(directory, name);
  let server: Server | undefined;
  try {
    await mkdir(own);
  } catch (error) {
    if (DISK_FULL_CODES.has(getErrorCode(error))) return 'unable';
    throw error;
  }
  try {
    server = await openLivenessSocket(join(shortPath, name, id));
    await rename(own, join(directory, LOCK_FOLDER));
    return server;
  } catch (error) {
    if (server !== undefined) await closeLivenessSocket(server);
    const wasSwept = (await ignoreMissing(stat(own))) === undefined;
    await rm(own, { recursive: true, force: true });
    const code = getErrorCode(error);
    if (wasSwept || RETRY_CODES.has(code)) return 'again';
    if (UNSUPPORTED_CODES.has(code) || DISK_FULL_CODES.has(code)) return 'unable';
    throw error;
  }
}

/**
 * Removes what others left who were killed while they tried. Who is still trying begins anew and then finds us. Each
 * folder is renamed first: half emptied, it could still become somebody's `in-use`, with no sign in it.
 */
async function removeStaleFolders(directory: string): Promise<void> {
  for (const name of await listFolder(directory)) {
    if (!name.startsWith(`${LOCK_FOLDER}.`)) continue;
    const aside = join(directory, `${LOCK_FOLDER}.${randomBytes(9).toString('base64url')}`);
    await ignoreMissing(rename(join(directory, name), aside));
    await rm(aside, { recursive: true, force: true });
  }
}

/** What cannot be removed, on a disk that has become read-only for one, is dead all the same. */
async function removeLockSocket(id: string, directory: string, server: Server): Promise<void> {
  await closeLivenessSocket(server);
  await unlink(join(directory, LOCK_FOLDER, id)).catch(() => undefined);
  // Fails where the next one has come already.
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
