/** Protects the files of a user who has chosen an existing folder as the data directory. */
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RumeurError } from '../model/base/errors.js';
import { type FileSystem, INODE_MARKER_PREFIX } from './log/file-system.js';
import { parseSegmentNumber } from './log/segment-frame-source.js';

/** The header of a record has zero bytes within this length, and text has none. */
const HEAD_BYTES = 64;
const OWN_NAME =
  /^(\d+\.(log|closed)|inode.*|in-use.*|lock|keys|audit|shared|last-start|new-peer|restoring|decommissioned|lost\+found)$/;
const DATA_AND_KEYS =
  '/[1-9]*.log\n/audit/*.ndjson*\n/keys/admin.token\n/keys/key.pem\n/keys/register.ndjson\n';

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
  const names = await readdir(dataDir).catch(() => []);
  const patterns = names.every((name) => OWN_NAME.test(name)) ? '*\n' : DATA_AND_KEYS;
  await writeFile(join(dataDir, '.gitignore'), patterns, { flag: 'wx' }).catch(() => undefined);
}
