/** Network shares, FAT and FUSE file systems lack some calls, such as a directory flush, `link` or `chmod`. */
import { open } from 'node:fs/promises';
import process from 'node:process';
import { getErrorCode } from './disk-errors.js';

/** File systems disagree on the code. None of these reports lost data, as `EIO` and `ENOSPC` do. */
const UNSUPPORTED_CODES: ReadonlySet<string> = new Set([
  'EINVAL',
  'ENOTSUP',
  'EOPNOTSUPP',
  'ENOSYS',
  'ENOTTY',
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
