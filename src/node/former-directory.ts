/**
 * The default data directory is `.rumeur/<name>`, so a renamed peer would start with an empty one. Each peer
 * records where it listens, which distinguishes its former directory from those of other peers.
 */
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Config } from '../config/config.ts';
import { MAX_CONFIG_BYTES } from '../config/load-config.ts';
import { toPeerName } from '../config/to-peer-name.ts';
import { RumeurError } from '../model/base/errors.ts';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.ts';
import { getErrorCode } from '../storage/disk-errors.ts';
import { closeMarkerFileName, parseSegmentNumber } from '../storage/log/segment-frame-source.ts';
import { isStoreEmpty } from '../storage/offline-maintenance.ts';

/** The address of a peer on the application's server, which may not listen yet. */
const ATTACHED = 'attached';
const ANY_PORT = '0';
/** A larger directory counts as data, because its replay could take minutes. */
const MAX_REPLAYED_BYTES = 2 ** 22;
const LAST_START_FILE = 'last-start';
/** The default name of a peer whose config is not a file. */
export const NAME_FROM_PORT = /^peer(-\d+)?$/;

export const isDefaultDirectory = (dataDir: string): boolean => basename(dirname(dataDir)) === '.rumeur';

/** A temporary peer leaves nothing behind, because it hands over its writes. */
const keepsDataByName = ({ storage, temporary, dataDir }: Config): boolean =>
  storage !== 'memory' && !temporary && isDefaultDirectory(dataDir);

const formatAddress = ({ host, port }: Config, isAttached: boolean): string =>
  isAttached ? ATTACHED : `${host}:${port}`;

/** Returns what follows the last colon, or the whole of `ATTACHED`. */
const getPort = (address: string): string => address.slice(address.lastIndexOf(':') + 1);

const listNames = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);
const listSegments = (names: readonly string[]): number[] =>
  names.map(parseSegmentNumber).filter((segment) => segment !== undefined);

/** Ignores errors, because a peer must start on a full disk. */
export async function recordStart(config: Config, isAttached: boolean): Promise<void> {
  if (!keepsDataByName(config)) return;
  const text = `${formatAddress(config, isAttached)} ${process.pid} ${performance.timeOrigin}\n`;
  const path = join(config.dataDir, LAST_START_FILE);
  await writeFile(path, text, { mode: PRIVATE_FILE_MODE }).catch(() => undefined);
}

/**
 * Call it before anything is written to the data directory.
 * @throws RumeurError `CONFIG_INVALID` if the peer would start empty beside the data of its former name or port
 */
export async function rejectRenamedPeer(config: Config, isAttached: boolean): Promise<void> {
  const { name, dataDir } = config;
  const isChosenByName = keepsDataByName(config) && basename(dataDir) === name;
  if (!isChosenByName) return;
  const hasStore = listSegments(await listNames(dataDir)).length > 0;
  if (hasStore) return;
  const port = getPort(formatAddress(config, isAttached));
  const former = await findFormerDirectory(config, port);
  if (former === undefined) return;
  const memoryHint = port === ANY_PORT ? '. For a peer that keeps nothing, set storage to "memory"' : '';
  throw new RumeurError(
    'CONFIG_INVALID',
    `a new name, file name or port selects the empty directory ${dataDir}, and would leave the data in ${former} behind`,
    {
      hint: `to keep the data, set dataDir to ${former}. To start an additional, empty peer, set dataDir to a directory outside .rumeur, or delete the file ${join(former, LAST_START_FILE)}${memoryHint}`,
      details: { formerDataDir: former },
    },
  );
}

/** Returns a sibling of a new data directory that the same peer has probably used. It skips unreadable ones. */
async function findFormerDirectory(config: Config, port: string): Promise<string | undefined> {
  const parent = dirname(config.dataDir);
  let configured: ReadonlySet<string> | undefined;
  for (const name of await listNames(parent)) {
    const sibling = join(parent, name);
    const formerPort = await readPortIfStopped(sibling);
    if (formerPort === undefined) continue;
    // Two peers without a fixed port count as having the same one, because nothing else distinguishes them.
    const isSamePort = formerPort === port;
    const areNamedByPort = NAME_FROM_PORT.test(name) && NAME_FROM_PORT.test(config.name);
    const isNeighbour = config.peers.some((url) => getPort(url) === formerPort);
    const hasNewPort = areNamedByPort && !isNeighbour;
    if (!isSamePort && !hasNewPort) continue;
    // Two config files may use one port in turn.
    configured ??= await listConfiguredNames(dirname(parent));
    if (configured.has(name) && configured.has(config.name)) continue;
    if (await hasData(sibling)) return sibling;
  }
  return undefined;
}

/** Returns `undefined` if the directory has no store, or if its peer is running or was retired. */
async function readPortIfStopped(dataDir: string): Promise<string | undefined> {
  const names = await listNames(dataDir);
  const segments = listSegments(names);
  if (segments.length === 0 || names.includes('decommissioned')) return undefined;
  const lastStart = await readFile(join(dataDir, LAST_START_FILE), 'utf8').catch(() => '');
  const [address = '', pid, startedAt] = lastStart.split(' ');
  if (pid === undefined) return undefined;
  const isClosed = names.includes(closeMarkerFileName(Math.max(...segments)));
  return isClosed || hasExited(Number(pid), Number(startedAt)) ? getPort(address) : undefined;
}

/** A store that cannot be read counts as data. */
async function hasData(dataDir: string): Promise<boolean> {
  try {
    let bytes = 0;
    for (const name of await readdir(dataDir)) bytes += (await stat(join(dataDir, name))).size;
    if (bytes > MAX_REPLAYED_BYTES) return true;
    return !(await isStoreEmpty(dataDir));
  } catch {
    return true;
  }
}

/** Returns the peer names that the JSON files of a folder select. */
async function listConfiguredNames(folder: string): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  for (const file of await listNames(folder)) {
    if (!file.endsWith('.json')) continue;
    const fields = await readSmallJson(join(folder, file)).catch(() => undefined);
    const { name, port } = Object(fields) as Record<string, unknown>;
    // A file such as package.json has a name too.
    const isNamedPeer = typeof name === 'string' && port !== undefined;
    names.add(isNamedPeer ? name : toPeerName(file));
  }
  return names;
}

async function readSmallJson(path: string): Promise<unknown> {
  const stats = await stat(path);
  if (!stats.isFile() || stats.size > MAX_CONFIG_BYTES) return undefined;
  return JSON.parse(await readFile(path, 'utf8'));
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
