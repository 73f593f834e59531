/**
 * The default data directory is `.rumeur/<name>`, so a renamed peer starts with an empty one. Each peer
 * records where it listens, which distinguishes its former directory from those of other peers.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { getErrorCode } from '../storage/disk-errors.js';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.js';

/** The address of a peer on the application's server, which may not listen yet. */
export const ATTACHED = 'attached';
const LAST_START_FILE = 'last-start';
/** The default name of a peer whose config is not a file. */
export const NAME_FROM_PORT = /^peer(-\d+)?$/;

export const isDefaultDirectory = (dataDir: string): boolean => basename(dirname(dataDir)) === '.rumeur';

/** Ignores errors, because a peer must start on a full disk, and the file only serves a warning. */
export const recordStart = (dataDir: string, address: string): Promise<void> =>
  writeFile(join(dataDir, LAST_START_FILE), `${address} ${process.pid} ${performance.timeOrigin}\n`, {
    mode: PRIVATE_FILE_MODE,
  }).catch(() => undefined);

/** Returns a sibling of a new data directory that the same peer has probably used. It skips unreadable ones. */
export async function findFormerDirectory(dataDir: string, address: string): Promise<string | undefined> {
  const parent = dirname(dataDir);
  const ownName = basename(dataDir);
  const hasConfigFile = (name: string): boolean => existsSync(join(dirname(parent), `${name}.json`));
  for (const name of await readdir(parent).catch(() => [])) {
    if (name === ownName) continue;
    // Two config files may use one port in turn.
    if (hasConfigFile(name) && hasConfigFile(ownName)) continue;
    const sibling = join(parent, name);
    const lastStart = await readFile(join(sibling, LAST_START_FILE), 'utf8').catch(() => '');
    const [formerAddress, pid, startedAt] = lastStart.split(' ');
    if (pid === undefined) continue;
    const isSameAddress = formerAddress === address;
    if (isSameAddress && address !== ATTACHED) return sibling;
    // In the remaining cases, the two peers could run side by side.
    const areNamedByPort = NAME_FROM_PORT.test(name) && NAME_FROM_PORT.test(ownName);
    if ((isSameAddress || areNamedByPort) && hasExited(Number(pid), Number(startedAt))) return sibling;
  }
  return undefined;
}

function hasExited(pid: number, startedAt: number): boolean {
  // In a container, each start gets the same process id.
  if (pid === process.pid) return startedAt !== performance.timeOrigin;
  try {
    // Signal 0 only tests whether the process exists.
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return getErrorCode(error) === 'ESRCH';
  }
}
