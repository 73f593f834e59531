/**
 * The default data directory is `.rumeur/<name>`, so a renamed peer would start with an empty one. Each peer
 * records where it listens and the origin of its config. They distinguish its former directory from those of
 * other peers.
 */
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Config } from '../config/config.ts';
import { isDnsEntry } from '../config/dns-peers.ts';
import { MAX_CONFIG_BYTES } from '../config/load-config.ts';
import { toPeerName } from '../config/to-peer-name.ts';
import { isLoopbackUrl } from '../model/base/address-checks.ts';
import { RumeurError } from '../model/base/errors.ts';
import { PRIVATE_FILE_MODE } from '../model/base/file-modes.ts';
import { getErrorCode } from '../storage/disk-errors.ts';
import { closeMarkerFileName, parseSegmentNumber } from '../storage/log/segment-frame-source.ts';
import { isStoreEmpty } from '../storage/offline-maintenance.ts';
import { type ConfigOrigin, findOrigin, matchOrigins } from './config-origin.ts';
import type { EmbeddedConfig } from './embedded-config.ts';

/** The address of a peer on the application's server, which may not listen yet. */
const ATTACHED = 'attached';
const ANY_PORT = '0';
/** A larger directory counts as data, because its replay could take minutes. */
const MAX_REPLAYED_BYTES = 2 ** 22;
const LAST_START_FILE = 'last-start';
/** The default name of a peer whose config is not a file. */
export const NAME_FROM_PORT = /^peer(-\d+)?$/;

/** What a stopped peer has recorded. */
interface LastStart {
  readonly address: string;
  readonly isOfThisProcess: boolean;
  readonly origin: ConfigOrigin | undefined;
}

export const isDefaultDirectory = (dataDir: string): boolean => basename(dirname(dataDir)) === '.rumeur';

/** A temporary peer leaves nothing behind, because it hands over its writes. */
const keepsDataByName = ({ storage, temporary, dataDir }: Config): boolean =>
  storage !== 'memory' && !temporary && isDefaultDirectory(dataDir);

const formatAddress = ({ host, port }: Config, isAttached: boolean): string =>
  isAttached ? ATTACHED : `${host}:${port}`;

/** Returns what follows the last colon, or the whole of `ATTACHED`. */
const getPort = (address: string): string => address.slice(address.lastIndexOf(':') + 1);

/** Returns the folder that contains `.rumeur`. */
const getFolder = ({ dataDir }: Config): string => dirname(dirname(dataDir));

const listNames = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);
const listSegments = (names: readonly string[]): number[] =>
  names.map(parseSegmentNumber).filter((segment) => segment !== undefined);

/** Ignores errors, because a peer must start on a full disk. */
export async function recordStart(config: EmbeddedConfig, isAttached: boolean): Promise<void> {
  if (!keepsDataByName(config)) return;
  const fields = [formatAddress(config, isAttached), process.pid, performance.timeOrigin];
  const origin = findOrigin(getFolder(config), config.configFile);
  if (origin) fields.push(origin.kind, origin.path);
  const path = join(config.dataDir, LAST_START_FILE);
  await writeFile(path, `${fields.join(' ')}\n`, { mode: PRIVATE_FILE_MODE }).catch(() => undefined);
}

/**
 * Call it before anything is written to the data directory.
 * @throws RumeurError `CONFIG_INVALID` if the peer would start empty beside the data of its former name or port
 */
export async function rejectRenamedPeer(config: EmbeddedConfig, isAttached: boolean): Promise<void> {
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
async function findFormerDirectory(config: EmbeddedConfig, port: string): Promise<string | undefined> {
  const parent = dirname(config.dataDir);
  let configured: ReadonlySet<string> | undefined;
  for (const name of await listNames(parent)) {
    const sibling = join(parent, name);
    const lastStart = await readLastStartIfStopped(sibling);
    if (!lastStart) continue;
    if (!(await seemsSamePeer(config, port, name, lastStart))) continue;
    // Two config files may use one port in turn.
    configured ??= await listConfiguredNames(getFolder(config));
    if (configured.has(name) && configured.has(config.name)) continue;
    if (await hasData(sibling)) return sibling;
  }
  return undefined;
}

async function seemsSamePeer(
  config: EmbeddedConfig,
  port: string,
  formerName: string,
  { address, origin, isOfThisProcess }: LastStart,
): Promise<boolean> {
  const folder = getFolder(config);
  const match = await matchOrigins(folder, origin, findOrigin(folder, config.configFile));
  // A file describes one peer.
  if (match === 'same-file') return true;
  if (getPort(address) === port) {
    // Only the origin distinguishes two peers without a fixed port.
    const isFixed = port !== ANY_PORT && port !== ATTACHED;
    return isFixed || match !== 'distinct';
  }
  if (hasLocalSeed(config, address)) return false;
  if (match === 'removed-file') return true;
  // A process that opens several peers has not been edited in between.
  if (match === 'same-program' && !isOfThisProcess) return true;
  return NAME_FROM_PORT.test(formerName) && NAME_FROM_PORT.test(config.name);
}

/** Whether `peers` lists the stopped peer. Peers on other machines often have the same port. */
function hasLocalSeed({ peers, advertise }: Config, address: string): boolean {
  const ownHost = advertise === undefined ? undefined : new URL(advertise).hostname;
  return peers.some((url) => {
    if (isDnsEntry(url) || getPort(url) !== getPort(address)) return false;
    const { host, hostname } = new URL(url);
    return isLoopbackUrl(url) || host === address || hostname === ownHost;
  });
}

/** Returns `undefined` if the directory has no store, or if its peer is running or was retired. */
async function readLastStartIfStopped(dataDir: string): Promise<LastStart | undefined> {
  const names = await listNames(dataDir);
  const segments = listSegments(names);
  if (segments.length === 0 || names.includes('decommissioned')) return undefined;
  const text = await readFile(join(dataDir, LAST_START_FILE), 'utf8').catch(() => '');
  const [address = '', pid, startedAt, kind, ...pathParts] = text.trimEnd().split(' ');
  if (pid === undefined) return undefined;
  // In a container, each start gets the same process id.
  const isOfThisProcess = Number(pid) === process.pid && Number(startedAt) === performance.timeOrigin;
  const isClosed = names.includes(closeMarkerFileName(Math.max(...segments)));
  const isRunning = !isClosed && (isOfThisProcess || isOtherProcess(Number(pid)));
  if (isRunning) return undefined;
  const hasOrigin = kind === 'file' || kind === 'program';
  return { address, isOfThisProcess, origin: hasOrigin ? { kind, path: pathParts.join(' ') } : undefined };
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

function isOtherProcess(pid: number): boolean {
  if (pid === process.pid) return false;
  try {
    // Signal 0 only tests whether the process exists.
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return getErrorCode(error) !== 'ESRCH';
  }
}
