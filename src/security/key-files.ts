import { randomUUID } from 'node:crypto';
import { link, mkdir, open, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { getErrorCode } from '../storage/disk-errors.js';

/** What a peer with a key keeps beside its store, for its user's eyes alone. */
export const getKeyFilePaths = (dataDir: string) => ({
  key: join(dataDir, 'keys', 'key.pem'),
  /** The one that it has made itself. */
  certificate: join(dataDir, 'keys', 'certificate.pem'),
  /** Who can read it administers this peer. */
  adminToken: join(dataDir, 'keys', 'admin.token'),
  register: join(dataDir, 'keys', 'register.ndjson'),
});

export const PRIVATE_FILE = { mode: 0o600, flush: true } as const;

/** `undefined` where there is no such file. */
export async function readIfExists(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** Of two processes that make it at once, both get that of the first. */
export async function readOrCreate(path: string, make: () => string): Promise<string> {
  const found = await readIfExists(path);
  if (found !== undefined) return found;
  try {
    await writeAtomically(path, make(), link);
  } catch (error) {
    if (getErrorCode(error) !== 'EEXIST') throw error;
  }
  return readFile(path, 'utf8');
}

/** All of it or nothing, also over a loss of power. */
export async function writeAtomically(path: string, text: string, putInPlace = rename): Promise<void> {
  const draft = `${path}.${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  try {
    await writeFile(draft, text, PRIVATE_FILE);
    await putInPlace(draft, path);
  } finally {
    await rm(draft, { force: true });
  }
  if (process.platform === 'win32') return;
  const folder = await open(dirname(path), 'r');
  await folder.sync().finally(() => folder.close());
}
