import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Config } from '../../src/config/config.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { isDefaultDirectory } from '../../src/node/former-directory.ts';
import { type DirectoryLock, lockDirectory } from '../../src/storage/lock/directory-lock.ts';
import { describeKeptPath, type KeptPath, type Target } from './find-targets.ts';
import { type Entry, findOwnFiles, isRealFolder, listEntries, readHead, SUBFOLDERS } from './own-files.ts';

const LOCK_NAME = /^(shared\/)?(lock|in-use(\..*)?)$/;

/** The deletion of one peer's files. Call `lock` first, and `release` in any case. */
export class DirectoryReset {
  readonly directory: string;
  files: readonly Entry[] = [];
  left: readonly KeptPath[] = [];
  readonly #config: Config | undefined;
  readonly #locks: DirectoryLock[] = [];
  /** The lock files of macOS, and `.gitignore` unless it still hides a file. */
  #filesDeletedLast: readonly Entry[] = [];

  constructor({ directory, config }: Target) {
    this.directory = directory;
    this.#config = config;
  }

  /**
   * Keeps the peer from starting, and sets `files` and `left`.
   * @throws RumeurError `IN_USE` if the peer runs, `INVALID_STATE` if the lock would damage a foreign file
   */
  async lock(): Promise<void> {
    const { directory } = this;
    // The lock writes to the directory, so it is taken only where Rumeur has been.
    const isPeerDirectory = findOwnFiles(directory).length > 0;
    if (isPeerDirectory) await this.#takeLocks();
    const configured = listConfiguredFiles(this.#config);
    this.files = isPeerDirectory ? findOwnFiles(directory).filter(({ path }) => !configured.has(path)) : [];
    const own = new Set(this.files.map(({ name }) => name));
    const others = listEntries(directory).filter(({ name }) => !own.has(name));
    const locks = isPeerDirectory ? others.filter(isLock) : [];
    const gitignore = others.filter((entry) => entry.name === '.gitignore' && hasContent(entry, /^\*\n$/));
    const foreign = others.filter((entry) => !locks.includes(entry) && !gitignore.includes(entry));
    const lockFiles = locks.filter(({ isFile }) => isFile);
    this.#filesDeletedLast = foreign.length === 0 ? [...gitignore, ...lockFiles] : lockFiles;
    this.left = foreign.map(({ path }) => describeKeptPath(path));
  }

  async #takeLocks(): Promise<void> {
    const { directory } = this;
    const entries = listEntries(directory);
    const foreignLockFile = entries.find((entry) => isUsedByLock(entry) && !isLock(entry));
    if (foreignLockFile) {
      const message = `${foreignLockFile.path} is not Rumeur's, but the lock of the directory needs its name`;
      throw new RumeurError('INVALID_STATE', message, { hint: 'move it away. Nothing was deleted' });
    }
    const isShared = findOwnFiles(directory).some(({ name }) => name === 'shared/owner');
    if (isShared) this.#locks.push(await lockDirectory(join(directory, 'shared')));
    this.#locks.push(await lockDirectory(directory));
  }

  /** Deletes `files`, releases the lock, and removes the folders of Rumeur that have become empty. */
  async delete(): Promise<void> {
    const { directory, files } = this;
    if (files.length === 0) return;
    for (const { path } of [...files, ...this.#filesDeletedLast]) unlinkSync(path);
    await this.release();
    const used = SUBFOLDERS.filter((folder) => files.some(({ name }) => name.startsWith(`${folder}/`)));
    for (const folder of used) removeIfEmpty(join(directory, folder));
    // The user may have created any other data directory, or mounted a disk there.
    if (!isDefaultDirectory(directory)) return;
    removeIfEmpty(directory);
    removeIfEmpty(dirname(directory));
  }

  async release(): Promise<void> {
    for (const lock of this.#locks.splice(0)) await lock.release();
  }
}

const hasContent = (entry: Entry, content: RegExp): boolean => entry.isFile && content.test(readHead(entry));

/** Whether `lockDirectory` would overwrite or remove this entry. */
function isUsedByLock({ name }: Entry): boolean {
  if (!LOCK_NAME.test(name) || process.platform === 'win32') return false;
  const isLockFile = name === 'lock' || name === 'shared/lock';
  return process.platform === 'linux' ? !isLockFile : isLockFile;
}

function isLock(entry: Entry): boolean {
  if (!isUsedByLock(entry)) return false;
  if (!isRealFolder(entry.path)) return process.platform !== 'linux' && hasContent(entry, /^(\d+\n)?$/);
  return readdirSync(entry.path).every((name) => lstatSync(join(entry.path, name)).isSocket());
}

/** The user has supplied these files, wherever they are. */
function listConfiguredFiles(config: Config | undefined): Set<unknown> {
  const sections = [config?.tls, config?.cluster, config?.security.jwt];
  return new Set(sections.flatMap((section): unknown[] => Object.values(section ?? {})));
}

function removeIfEmpty(folder: string): void {
  if (isRealFolder(folder) && readdirSync(folder).length === 0) rmdirSync(folder);
}
