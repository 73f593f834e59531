import { RumeurError } from '../model/base/errors.js';
import { CorruptionError } from './log/corruption.js';

const DISK_FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);

/** What says nothing of the disk: the process, or the machine, has too much open. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN']);

export const isTransientError = (thrown: unknown): boolean => TRANSIENT_CODES.has(getErrorCode(thrown));

/** What went wrong with the files in `directory`, as `DISK_FULL` or `DISK_FAILED`; errors of ours pass through. */
export function toDiskError(thrown: unknown, directory: string): RumeurError {
  if (thrown instanceof RumeurError) return thrown;
  const reason = getErrorMessage(thrown);
  if (DISK_FULL_CODES.has(getErrorCode(thrown))) {
    return new RumeurError('DISK_FULL', `no room left for the data in ${directory}: ${reason}`, {
      hint: 'free some space: a running peer goes on by itself when there is room',
      cause: thrown,
    });
  }
  if (thrown instanceof CorruptionError) {
    return new RumeurError('DISK_FAILED', `the data in ${directory} cannot be read: ${reason}`, {
      hint: 'check the disk; a running peer begins a new store by itself, fetches what others have and puts back what they lack',
      cause: thrown,
    });
  }
  return new RumeurError('DISK_FAILED', `the data in ${directory} cannot be read or written: ${reason}`, {
    hint: 'check the disk and the rights on the directory; a running peer goes on by itself when it can',
    cause: thrown,
  });
}

/** Of a file system that has become read-only, or was mounted so. */
export const readOnlyDiskError = (directory: string): RumeurError =>
  new RumeurError('DISK_FAILED', `the file system of ${directory} can only be read`, {
    hint: 'look at the log of the system, which does that to a disk that fails; the peer goes on by itself when it can be written again',
  });

/** The name that Node gives to an error of the system, `ENOENT` for one. */
export function getErrorCode(thrown: unknown): string {
  const code = getErrorField(thrown, 'code');
  return typeof code === 'string' ? code : '';
}

/** Not by `instanceof`: an error of Node's own may come from another realm. */
export const getErrorField = (thrown: unknown, field: string): unknown =>
  typeof thrown === 'object' && thrown !== null ? Reflect.get(thrown, field) : undefined;

function getErrorMessage(thrown: unknown): string {
  const message = getErrorField(thrown, 'message');
  return typeof message === 'string' ? message : String(thrown);
}
