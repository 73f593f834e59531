import { randomBytes } from 'node:crypto';
import { type FileHandle, lstat, open, realpath, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { isDiskFullError } from '../../storage/disk-errors.ts';
import { flushDirectory, flushFile, ignoreUndeletable } from '../../storage/optional-file-features.ts';
import { PRIVATE_FILE_MODE } from '../../model/base/file-modes.ts';

/** Matches `.<final name>.<random suffix>.tmp`. */
const TEMPORARY_NAME = /^\.(.+)\.[0-9a-f]{8}\.tmp$/;
const SUFFIX_BYTES = 4;
/** A disk that hangs must not keep an interrupted command from ending. */
const MAX_DISCARD_MS = 5_000;

/** Returns the final name of the file that a temporary file was created for, or `undefined` for other files. */
export const parseTemporaryName = (name: string): string | undefined => TEMPORARY_NAME.exec(name)?.[1];

export function endsWithSeparator(path: string): boolean {
  if (path.endsWith('/')) return true;
  return process.platform === 'win32' && path.endsWith('\\');
}

/**
 * An output file that only its owner can read. It has a temporary name until it is complete. If the path is a
 * symbolic link, the link's target is replaced. Pipes and devices are written directly.
 */
export class AtomicFile {
  /** The path that the user gave. */
  readonly #name: string;
  /** The final path, or `undefined` when writing directly to a pipe or device. */
  readonly #path: string | undefined;
  readonly #temporary: string;
  readonly #handle: FileHandle;

  private constructor(name: string, path: string | undefined, temporary: string, handle: FileHandle) {
    this.#name = name;
    this.#path = path;
    this.#temporary = temporary;
    this.#handle = handle;
  }

  /** @throws RumeurError `ARGUMENT_INVALID` if the directory is not writable */
  static async create(name: string): Promise<AtomicFile> {
    // Windows would ignore the separator, and create a file.
    if (endsWithSeparator(name)) {
      throw new RumeurError('ARGUMENT_INVALID', `cannot write ${name}: is a directory`, {
        hint: 'add the name of a file',
      });
    }
    try {
      const path = await resolveOutputPath(name);
      if (path === undefined) {
        const handle = await open(name, 'w', PRIVATE_FILE_MODE);
        return new AtomicFile(name, undefined, name, handle);
      }
      const suffix = randomBytes(SUFFIX_BYTES).toString('hex');
      const temporary = join(dirname(path), `.${basename(path)}.${suffix}.tmp`);
      const handle = await open(temporary, 'wx', PRIVATE_FILE_MODE);
      return new AtomicFile(name, path, temporary, handle);
    } catch (cause) {
      throw fileError(`cannot write ${name}`, cause);
    }
  }

  /** Appends data. Calls must not overlap. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  async write(data: string | Uint8Array): Promise<void> {
    await this.#handle.writeFile(data).catch((cause: unknown) => {
      throw fileError(`cannot write ${this.#name}`, cause);
    });
  }

  /** Flushes the file, moves it to its final path, and flushes the directory. @throws the errors of `write` */
  async finish(): Promise<void> {
    try {
      if (this.#path !== undefined) await flushFile(this.#handle);
      await this.#handle.close();
      if (this.#path === undefined) return;
      await rename(this.#temporary, this.#path);
      await flushDirectory(dirname(this.#path));
    } catch (cause) {
      throw fileError(`cannot write ${this.#name}`, cause);
    }
  }

  /** Removes the temporary file. Any existing file at the final path is left untouched. */
  async discard(): Promise<void> {
    // Do not wait for a write that a full pipe blocks. The caller reports the error that led here.
    this.#handle.close().catch(() => undefined);
    if (this.#path === undefined) return;
    await waitAtMost(rm(this.#temporary, { force: true }).catch(ignoreUndeletable), MAX_DISCARD_MS);
  }
}

/** Returns the path of the regular file to create or replace, or `undefined` for a pipe or another type. */
async function resolveOutputPath(name: string): Promise<string | undefined> {
  const link = await lstat(name).catch(() => undefined);
  if (!link) return name;
  const found = await stat(name).catch(() => undefined);
  return found?.isFile() ? realpath(name) : undefined;
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EISDIR: 'is a directory',
  ENOTDIR: 'a part of the path is a file, not a directory',
  ENOSPC: 'the disk is full',
  EDQUOT: 'the disk quota is used up',
  EFBIG: 'the file is too large for this file system',
  EROFS: 'the file system is read-only',
};

/** Failures of a disk or a network share. The path is not at fault. */
const STORAGE_FAULTS = new Set(['EIO', 'ESTALE', 'ENOTCONN', 'ETIMEDOUT', 'EHOSTDOWN', 'EREMOTEIO']);

/** Converts a file system error. The message starts with `what`. */
export function fileError(what: string, cause: unknown): RumeurError {
  if (cause instanceof RumeurError) return cause;
  const { code = '', message } = cause as NodeJS.ErrnoException;
  const text = `${what}: ${REASONS[code] ?? message}`;
  if (isDiskFullError(cause)) return new RumeurError('DISK_FULL', text, { cause });
  if (STORAGE_FAULTS.has(code)) return new RumeurError('DISK_FAILED', text, { cause });
  return new RumeurError('ARGUMENT_INVALID', text, { cause });
}
