/** Network shares, FAT and FUSE file systems lack some calls, such as a directory flush, `link` or `chmod`. */
import { type FileHandle, open, statfs } from 'node:fs/promises';
import process from 'node:process';
import { getErrorCode } from './disk-errors.ts';
import { type BigIntStats, statSync } from 'node:fs';

/** The codes with which file systems say that they do not implement a call. */
const UNIMPLEMENTED_CODES: ReadonlySet<string> = new Set([
  'EINVAL',
  'ENOTSUP',
  'EOPNOTSUPP',
  'ENOSYS',
  'ENOTTY',
]);

/** Some file systems refuse an optional call instead. */
const UNSUPPORTED_CODES: ReadonlySet<string> = new Set([
  ...UNIMPLEMENTED_CODES,
  'EPERM',
  'EACCES',
  'EISDIR',
  'EBADF',
]);

/** Whether an optional call failed because the file system does not offer it to this process. */
export const isUnsupported = (thrown: unknown): boolean => UNSUPPORTED_CODES.has(getErrorCode(thrown));

/** The `catch` handler of an optional call. It rethrows every other failure. */
export function ignoreUnsupported(thrown: unknown): undefined {
  if (isUnsupported(thrown)) return undefined;
  throw thrown;
}

/** Windows refuses to delete a file that another program, such as a virus scanner, has open. */
const UNDELETABLE_CODES: ReadonlySet<string> = new Set(['EBUSY', 'EPERM', 'EACCES', 'ENOTEMPTY']);

/** Whether the system refused to delete a file or its folder, although the disk works. */
export const isUndeletable = (thrown: unknown): boolean => UNDELETABLE_CODES.has(getErrorCode(thrown));

/** The `catch` handler for deleting a file that nothing reads again. It rethrows every other failure. */
export function ignoreUndeletable(thrown: unknown): void {
  if (!isUndeletable(thrown)) throw thrown;
}

/**
 * Makes the content of a file durable, if the file system implements that call. A refusal such as `EACCES`
 * is an error, because that is how a network share reports buffered writes that its server has rejected.
 */
export async function flushFile(handle: FileHandle): Promise<void> {
  try {
    await handle.sync();
  } catch (error) {
    if (!UNIMPLEMENTED_CODES.has(getErrorCode(error))) throw error;
  }
}

/** Makes the names in a directory durable. Like PostgreSQL, it accepts a file system without that call. */
export async function flushDirectory(directory: string): Promise<void> {
  // Windows cannot open a directory, and does not need the flush.
  if (process.platform === 'win32') return;
  try {
    const handle = await open(directory, 'r');
    await handle.sync().finally(() => handle.close());
  } catch (error) {
    if (!isUnsupported(error)) throw error;
  }
}

/** Returns `FileIdentity.inode` for a file in `directory`. */
export const formatInode = (stats: BigIntStats, directory: string): string =>
  hasBirthTime(stats, directory) ? `${stats.ino}@${stats.birthtimeNs}` : String(stats.ino);

/**
 * Whether the birth time of a file is real. It is 0 if the file system stores none. Where a container forbids
 * `statx`, Node.js reports the ctime instead, for every file. A new file also has two equal times, so check
 * the directory and `/` instead.
 */
function hasBirthTime(stats: BigIntStats, directory: string): boolean {
  if (stats.birthtimeNs === 0n) return false;
  if (stats.birthtimeNs !== stats.ctimeNs) return true;
  return [directory, '/'].some((path) => {
    try {
      const { birthtimeNs, ctimeNs } = statSync(path, { bigint: true });
      return birthtimeNs !== ctimeNs;
    } catch {
      // A sandbox may hide the path.
      return false;
    }
  });
}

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
