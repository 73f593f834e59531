import { statfs } from 'node:fs/promises';

/**
 * Returns the space of a directory's file system, or `undefined` if it reports none, as some FUSE ones do.
 * @throws a system error
 */
export async function readDiskSpace(
  directory: string,
): Promise<{ freeBytes: number; totalBytes: number } | undefined> {
  const { bavail, blocks, bsize, frsize } = await statfs(directory);
  if (blocks === 0) return undefined;
  // The counts are in fragments. `bsize` is the preferred size of a write, which is 256 fragments on virtiofs.
  const unitBytes = frsize || bsize;
  return { freeBytes: bavail * unitBytes, totalBytes: blocks * unitBytes };
}
