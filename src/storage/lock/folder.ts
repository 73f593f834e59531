import { constants, open, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { holdName } from './name.js';
import { putSign } from './lock-socket.js';

/**
 * On Linux: a sign in the directory, which all see who see the directory, from other containers too; and a name that
 * the kernel keeps, which only those see who share our network, but which needs nothing of the file system: some hold
 * no sockets, and a full one no new ones.
 */
export async function holdFolder(directory: string): Promise<() => Promise<void>> {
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
    releases.push(await putSign(directory, resolve(directory), shortPath));
    const { dev, ino } = await folder.stat({ bigint: true });
    releases.push(await holdName(`\0rumeur-${dev}-${ino}`, directory));
    return release;
  } catch (error) {
    await release();
    throw error;
  }
}
