import { randomUUID } from 'node:crypto';
import { link, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { getErrorCode } from '../storage/disk-errors.ts';
import { flushDirectory, ignoreUndeletable, isUnsupported } from '../storage/optional-file-features.ts';

/** The files that a secure peer keeps beside its store. Only the peer's user can read them. */
export const getKeyFilePaths = (dataDir: string) => ({
  key: join(dataDir, 'keys', 'key.pem'),
  /** The self-signed certificate. */
  certificate: join(dataDir, 'keys', 'certificate.pem'),
  /** Anyone who can read this token can administer the peer. */
  adminToken: join(dataDir, 'keys', 'admin.token'),
  trustStore: join(dataDir, 'keys', 'register.ndjson'),
  /** The last response of `security.jwt.jwksUrl`. */
  jwks: join(dataDir, 'keys', 'jwks.cache'),
});

export const PRIVATE_FILE = { mode: 0o600, flush: true } as const;

/** Returns the file's text, or `undefined` if it does not exist. */
export async function readIfExists(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** Reads a file, creating it if needed. If two processes race to create it, both get the winner's content. */
export async function readOrCreate(path: string, create: () => string): Promise<string> {
  const found = await readIfExists(path);
  if (found !== undefined) return found;
  try {
    await writeAtomically(path, create(), publishOnce);
  } catch (error) {
    if (getErrorCode(error) !== 'EEXIST') throw error;
  }
  return readFile(path, 'utf8');
}

/** Writes a file atomically, even across a power failure. */
export async function writeAtomically(
  path: string,
  text: string,
  publish: (from: string, to: string) => Promise<void> = rename,
): Promise<void> {
  const tempPath = `${path}.${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  try {
    await writeFile(tempPath, text, PRIVATE_FILE);
    await publish(tempPath, path);
  } finally {
    await rm(tempPath, { force: true }).catch(ignoreUndeletable);
  }
  await flushDirectory(dirname(path));
}

/** Gives a complete file its name, and never replaces a file that has that name. */
async function publishOnce(tempPath: string, path: string): Promise<void> {
  try {
    await link(tempPath, path);
  } catch (error) {
    if (!isUnsupported(error)) throw error;
    await publishWithoutLink(tempPath, path);
  }
}

/**
 * Like `publishOnce`, for a file system without hard links. Each process puts its file in a directory, and
 * tries to rename that directory to `claim`. Only one succeeds, because a rename never replaces a non-empty
 * directory. Any process may then move the winner's file to `path`, so a crash of the winner blocks nothing.
 */
async function publishWithoutLink(tempPath: string, path: string): Promise<void> {
  const offer = `${tempPath}.offer`;
  const claim = `${path}.claim`;
  await mkdir(offer);
  await rename(tempPath, join(offer, randomUUID()));
  await rename(offer, claim).catch(ignoreLostRace);
  await rm(offer, { recursive: true, force: true }).catch(ignoreUndeletable);
  const claimed = await readdir(claim).catch(ignoreLostRace);
  const candidate = claimed?.[0];
  if (candidate !== undefined) {
    // Check `path` only after listing `claim`. If it is still absent, no earlier claim has won.
    const published = await readIfExists(path);
    if (published === undefined) await rename(join(claim, candidate), path).catch(ignoreLostRace);
  }
  await rm(claim, { recursive: true, force: true }).catch(ignoreLostRace).catch(ignoreUndeletable);
}

function ignoreLostRace(error: unknown): undefined {
  if (['ENOENT', 'EEXIST', 'ENOTEMPTY'].includes(getErrorCode(error))) return undefined;
  throw error;
}
