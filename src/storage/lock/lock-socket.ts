import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rename, rm, rmdir, stat, unlink } from 'node:fs/promises';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { codeOf } from '../errors.js';
import { inUse } from './in-use.js';
import { askForLife, end, type Life, live } from './liveness-socket.js';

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

const SIGNS = 'in-use';
const AGAIN = new Set(['ENOTEMPTY', 'EEXIST']);
/** What file systems say that hold no sockets or cannot rename folders, and those that have no room. */
const UNABLE = new Set(['EPERM', 'EACCES', 'ENOTSUP', 'EOPNOTSUPP', 'EINVAL', 'ENOSYS', 'EXDEV', 'ENXIO']);
const FULL = new Set(['ENOSPC', 'EDQUOT']);

/**
 * Puts our sign of life into the directory, where the file system is able to hold one.
 * @param named the directory as the user calls it
 * @param shortPath another path of it, for the addresses of sockets
 * @returns what takes it away again
 * @throws RumeurError `IN_USE` when there is that of somebody else
 */
export async function putSign(
  named: string,
  directory: string,
  shortPath: string,
): Promise<() => Promise<void>> {
  for (;;) {
    const { isAlive, pid } = await findHolder(directory, shortPath);
    if (isAlive) throw inUse(named, pid);
    const id = randomBytes(9).toString('base64url');
    const outcome = await tryToPut(id, directory, shortPath);
    if (outcome === 'again') continue;
    if (outcome === 'unable') return () => Promise.resolve();
    // What cannot be removed does no harm.
    await sweep(directory).catch(() => undefined);
    return () => takeAway(id, directory, outcome);
  }
}

/** Removes the signs of the dead on its way. */
async function findHolder(directory: string, shortPath: string): Promise<Life> {
  for (const id of await namesIn(join(directory, SIGNS))) {
    const life = await askForLife(join(shortPath, SIGNS, id));
    if (life.isAlive) return life;
    await unlessGone(unlink(join(directory, SIGNS, id)));
  }
  return { isAlive: false };
}

async function tryToPut(
  id: string,
  directory: string,
  shortPath: string,
): Promise<Server | 'again' | 'unable'> {
  const name = `${SIGNS}.${id}`;
  const own = join(directory, name);
  let server: Server | undefined;
  try {
    await mkdir(own);
  } catch (error) {
    if (FULL.has(codeOf(error))) return 'unable';
    throw error;
  }
  try {
    server = await live(join(shortPath, name, id));
    await rename(own, join(directory, SIGNS));
    return server;
  } catch (error) {
    if (server !== undefined) await end(server);
    const wasSwept = (await unlessGone(stat(own))) === undefined;
    await rm(own, { recursive: true, force: true });
    const code = codeOf(error);
    if (wasSwept || AGAIN.has(code)) return 'again';
    if (UNABLE.has(code) || FULL.has(code)) return 'unable';
    throw error;
  }
}

/**
 * Removes what others left who were killed while they tried. Who is still trying begins anew and then finds us. Each
 * folder is renamed first: half emptied, it could still become somebody's `in-use`, with no sign in it.
 */
async function sweep(directory: string): Promise<void> {
  for (const name of await namesIn(directory)) {
    if (!name.startsWith(`${SIGNS}.`)) continue;
    const aside = join(directory, `${SIGNS}.${randomBytes(9).toString('base64url')}`);
    await unlessGone(rename(join(directory, name), aside));
    await rm(aside, { recursive: true, force: true });
  }
}

/** What cannot be removed, on a disk that has become read-only for one, is dead all the same. */
async function takeAway(id: string, directory: string, server: Server): Promise<void> {
  await end(server);
  await unlink(join(directory, SIGNS, id)).catch(() => undefined);
  // Fails where the next one has come already.
  await rmdir(join(directory, SIGNS)).catch(() => undefined);
}

async function namesIn(folder: string): Promise<string[]> {
  return (await unlessGone(readdir(folder))) ?? [];
}

async function unlessGone<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
    return undefined;
  }
}
