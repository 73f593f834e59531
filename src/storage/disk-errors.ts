import { RumeurError } from '../model/base/errors.ts';
import { CorruptionError } from './log/corruption-error.ts';

const DISK_FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);
/** The process or the machine has no free file descriptor. */
const OPEN_FILE_CODES: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE']);

/**
 * Errors that mean that the process or the machine is out of resources. They do not indicate a disk fault.
 */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set([...OPEN_FILE_CODES, 'ENOMEM', 'EAGAIN']);

/** The system wrote only part of the bytes, which usually means that the disk is full. */
export class ShortWriteError extends Error {
  readonly code = 'ENOSPC';
  readonly written: number;

  constructor(written: number, size: number) {
    super(`only ${written} of ${size} bytes were written`);
    this.written = written;
  }
}

export const isDiskFullError = (thrown: unknown): boolean => DISK_FULL_CODES.has(getErrorCode(thrown));

export const isTransientError = (thrown: unknown): boolean => TRANSIENT_CODES.has(getErrorCode(thrown));

/** Converts a file system error to `DISK_FULL` or `DISK_FAILED`. Returns a `RumeurError` unchanged. */
export function toDiskError(thrown: unknown, directory: string): RumeurError {
  if (thrown instanceof RumeurError) return thrown;
  const reason = getErrorMessage(thrown);
  // Opening a data directory also loads code on demand.
  if (getErrorCode(thrown).endsWith('MODULE_NOT_FOUND')) {
    return new RumeurError('CONFIG_INVALID', `the installation of Rumeur is incomplete: ${reason}`, {
      hint: 'install the dependencies again, then restart the process',
      cause: thrown,
    });
  }
  if (isDiskFullError(thrown)) {
    return new RumeurError('DISK_FULL', `no disk space left for the data in ${directory}: ${reason}`, {
      hint: 'free some space; a running peer resumes automatically',
      cause: thrown,
    });
  }
  if (OPEN_FILE_CODES.has(getErrorCode(thrown))) {
    return new RumeurError(
      'DISK_FAILED',
      `too many files are open to use the data in ${directory}: ${reason}`,
      {
        hint: 'raise the limit with `ulimit -n 65536`, or with LimitNOFILE in systemd, and check the process for leaked sockets; a running peer resumes automatically',
        cause: thrown,
      },
    );
  }
  if (thrown instanceof CorruptionError) {
    return new RumeurError('DISK_FAILED', `the data in ${directory} cannot be read: ${reason}`, {
      hint: 'check the disk; a running peer automatically starts a new store, fetches the data from other peers, and recovers any other writes that are still readable',
      cause: thrown,
    });
  }
  return new RumeurError('DISK_FAILED', `the data in ${directory} cannot be read or written: ${reason}`, {
    hint: `${suggestRemedy(thrown)}; a running peer resumes automatically`,
    cause: thrown,
  });
}

function suggestRemedy(thrown: unknown): string {
  // Windows has no user ids.
  const user = getErrorCode(thrown) === 'EACCES' ? process.geteuid?.() : undefined;
  if (user === undefined) return 'check the disk and the permissions of the directory';
  return `this process runs as user ${user}: let that user read and write the directory and its files (for a bind mount, use chown on the host)`;
}

export const readOnlyDiskError = (directory: string): RumeurError =>
  new RumeurError('DISK_FAILED', `the file system of ${directory} is read-only`, {
    hint: 'check the system log: a failing disk is often remounted read-only; the peer resumes when the disk is writable',
  });

/** Returns the code of a Node.js system error, such as `ENOENT`, or `''`. */
export function getErrorCode(thrown: unknown): string {
  const code = getErrorField(thrown, 'code');
  return typeof code === 'string' ? code : '';
}

/** Reads a field of a thrown value. Avoids `instanceof`, because Node.js errors may be from another realm. */
export const getErrorField = (thrown: unknown, field: string): unknown =>
  typeof thrown === 'object' && thrown !== null ? Reflect.get(thrown, field) : undefined;

function getErrorMessage(thrown: unknown): string {
  const message = getErrorField(thrown, 'message');
  return typeof message === 'string' ? message : String(thrown);
}
