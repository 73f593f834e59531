/** Protects the files of a user who has chosen an existing folder as the data directory. */
import type { Stats } from 'node:fs';
import { chmod, lstat, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { RumeurError } from '../model/base/errors.ts';
import { type FileSystem, INODE_MARKER_PREFIX } from './log/file-system.ts';
import { parseSegmentNumber } from './log/segment-frame-source.ts';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.ts';

/** The header of a record has zero bytes within this length, and text has none. */
const HEAD_BYTES = 64;
const OWN_NAME =
  /^(\d+\.(log|closed)|inode.*|in-use.*|lock|keys|audit|shared|damaged|last-start|new-peer|restoring|decommissioned|lost\+found|\.gitignore)$/;
const OWN_FOLDERS: readonly string[] = ['keys', 'audit', 'shared', 'damaged'];
const GROUP_AND_OTHERS = 0o077;
const SET_GROUP_ID = 0o2000;
const DATA_AND_KEYS =
  '/[1-9]*.log\n/damaged/*.log\n/audit/*.ndjson*\n/keys/admin.token\n/keys/key.pem\n/keys/register.ndjson\n';

/**
 * Call it for a directory without a readable store. A new log would delete a file such as `2026.log`, which it
 * takes for a segment that a crash has torn.
 * @throws RumeurError `CONFIG_INVALID` if such a file contains text, and no store has ever run here
 */
export function rejectForeignLog(fs: FileSystem, directory: string): void {
  const names = fs.list();
  if (names.some((name) => name.startsWith(INODE_MARKER_PREFIX))) return;
  const foreign = names.find((name) => parseSegmentNumber(name) !== undefined && isText(fs, name));
  if (foreign === undefined) return;
  const message = `${join(directory, foreign)} is not a file of Rumeur, but the store needs such names`;
  throw new RumeurError('CONFIG_INVALID', message, {
    hint: 'set dataDir to a directory that only this peer uses. No file was changed',
  });
}

function isText(fs: FileSystem, name: string): boolean {
  const head = fs.read(name, 0, Math.min(HEAD_BYTES, fs.identify(name).size)).toString('utf8');
  const mayBeTornRecord = head.startsWith('RLOG') || 'RLOG'.startsWith(head);
  // The last character may be cut off.
  return !mayBeTornRecord && !/[\0\uFFFD]/.test(head.slice(0, -1));
}

/**
 * Writes a .gitignore that keeps the data out of git repositories and npm packages, and hides no other file.
 * It ignores errors, because the store's first write will report the same problem.
 */
export async function writeGitignore(dataDir: string): Promise<void> {
  const names = await listNames(dataDir);
  const patterns = names.every((name) => OWN_NAME.test(name)) ? '*\n' : DATA_AND_KEYS;
  await writeFile(join(dataDir, '.gitignore'), patterns, { flag: 'wx', mode: PRIVATE_FILE_MODE }).catch(
    () => undefined,
  );
}

/**
 * Takes a data directory's permissions from the group and from others. If the directory also has files of the
 * user, only the segments change. Call it after the replay, which takes a new ctime for a modification.
 *
 * It ignores errors, because the file system may lack modes, or a volume may belong to another user.
 */
export async function makePrivate(dataDir: string): Promise<void> {
  // Windows has no such modes, and reports every file as open to all.
  if (process.platform === 'win32') return;
  const names = await listNames(dataDir);
  const isExclusive = names.every((name) => OWN_NAME.test(name));
  if (!isExclusive) {
    const segments = names.filter((name) => parseSegmentNumber(name) !== undefined);
    await restrictEntries(dataDir, segments);
    return;
  }
  const stats = await stat(dataDir).catch(() => undefined);
  // Kubernetes marks a volume with this bit. After a change of its mode, it would open all files to the group.
  if (stats && (stats.mode & SET_GROUP_ID) === 0) await restrict(dataDir, stats);
  await restrictEntries(dataDir, names);
}

const listNames = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);

/** It follows no symbolic link. */
async function restrictEntries(folder: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const path = join(folder, name);
    const stats = await lstat(path).catch(() => undefined);
    if (stats?.isFile()) await restrict(path, stats);
    if (stats?.isDirectory() && OWN_FOLDERS.includes(name)) {
      await restrict(path, stats);
      await restrictEntries(path, await listNames(path));
    }
  }
}

async function restrict(path: string, { mode }: Stats): Promise<void> {
  if ((mode & GROUP_AND_OTHERS) === 0) return;
  await chmod(path, mode & ~GROUP_AND_OTHERS).catch(() => undefined);
}
