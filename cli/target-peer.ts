import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isLoopbackHost } from '../src/model/base/addresses.js';
import type { Config } from '../src/config/config.js';
import { RumeurError } from '../src/model/base/errors.js';
import type { ValueLimits } from '../src/contract/values.js';
import { isSecure } from '../src/config/security-mode.js';

/** The peer that a command talks to. */
export interface TargetPeer {
  readonly url: string;
  /** What we know of the bounds of keys and values there: enough to refuse early, the peer has the last word. */
  readonly limits: ValueLimits;
  /** Whether a config has named it, and not a URL. */
  readonly isOwn: boolean;
  /** That config, where it is a secure peer's. */
  readonly secureConfig?: Config;
}

/** The folder of `cli.js`: this code runs from `cli/` or, compiled, from `dist/cli/` and `dist/bin/`. */
export const PACKAGE_ROOT: string = [1, 2]
  .map((levels) => resolve(dirname(fileURLToPath(import.meta.url)), ...Array<string>(levels).fill('..')))
  .reduce((near, far) => (existsSync(join(near, 'cli.js')) ? near : far));

/**
 * Finds a config: a path, or the name of a file in `configs/` under the working directory or beside `cli.js`;
 * with or without `.json`.
 * @throws RumeurError `CONFIG_INVALID` saying where it was looked for
 */
export function findConfig(name: string, cwd: string = process.cwd(), root: string = PACKAGE_ROOT): string {
  const tried = listCandidatePaths(name, cwd, root);
  const found = tried.find((path) => statSync(path, { throwIfNoEntry: false })?.isFile() === true);
  if (found !== undefined) return found;
  const paths = tried.map((path) => (isAbsolute(name) ? path : shortenPath(path, cwd))).join(', ');
  throw new RumeurError('CONFIG_INVALID', `no config ${JSON.stringify(name)}; looked for ${paths}`, {
    hint: 'write one, such as { "port": 3001 }, or name another',
  });
}

function listCandidatePaths(name: string, cwd: string, root: string): string[] {
  const isPath = /[/\\]|^\.{1,2}$/.test(name);
  const folders = isPath ? [cwd] : [cwd, join(cwd, 'configs'), join(root, 'configs')];
  // A folder has no extension.
  const names = /\.json$|(^|[/\\])\.{0,2}$/i.test(name) ? [name] : [name, `${name}.json`];
  return [...new Set(folders.flatMap((folder) => names.map((one) => resolve(folder, one))))];
}

function shortenPath(path: string, cwd: string): string {
  const below = relative(cwd, path);
  return below.startsWith('..') ? path : below || '.';
}

const MAX_LIMITS: ValueLimits = { keyBytes: 1024, valueBytes: 8_388_608, valueDepth: 1024 };
const DEFAULT_LIMITS: ValueLimits = { keyBytes: 1024, valueBytes: 1_048_576, valueDepth: 256 };

/** A peer named by its URL, `host:port` or port. @throws RumeurError `ARGUMENT_INVALID` */
export async function resolveUrlTarget(url: string): Promise<TargetPeer> {
  const { parsePeerUrl } = await import('../src/model/base/addresses.js');
  // The console and the HTTP API of a peer on a shared server have this suffix, so users paste it.
  return { url: parsePeerUrl(url.replace(/(?<=[^/])\/rumeur\/?$/, '')), limits: MAX_LIMITS, isOwn: false };
}

/**
 * The peer of a config. Only the fields that matter here are looked at, as checking everything takes longer than
 * a whole `get`; when one of them is off, the full check says what is wrong. So it does where the keys of a secure peer are.
 * @throws RumeurError `CONFIG_INVALID`
 */
export async function resolveConfigTarget(configPath: string): Promise<TargetPeer> {
  const quick = readListenConfig(configPath);
  return quick ? buildTarget(quick, configPath) : toTarget(await loadFullConfig(configPath), configPath);
}

/** @param source how messages call the config. @throws RumeurError `CONFIG_INVALID` */
export const toTarget = (config: Config, source: string): TargetPeer => ({
  ...buildTarget(config, source),
  ...(isSecure(config) && { secureConfig: config }),
});

function buildTarget({ host, port, limits }: ListenConfig, source: string): TargetPeer {
  if (port === 0) {
    throw new RumeurError(
      'CONFIG_INVALID',
      `${source}: with port 0 the system chose one when the peer started`,
      {
        hint: 'name the peer by the URL of its ready line: --url http://127.0.0.1:<port>',
      },
    );
  }
  return { url: buildLocalUrl(host, port), limits, isOwn: true };
}

interface ListenConfig {
  readonly host: string;
  readonly port: number;
  readonly limits: ValueLimits;
}

/** These count more than the file. */
const OVERRIDING_VARIABLES = /^RUMEUR_(PORT$|HOST|SECURITY_|TRUSTED_PROXIES|TLS_|CLUSTER_)/;

function mayBeSecure(host: string, fields: Readonly<Record<string, unknown>>): boolean {
  const { security, trustedProxies, tls, cluster } = fields;
  if ([trustedProxies, tls].some(Boolean) || typeof cluster === 'object') return true;
  return security === undefined ? !isLoopbackHost(host) : JSON.stringify(security) !== '{"mode":"off"}';
}

function readListenConfig(path: string): ListenConfig | undefined {
  if (Object.keys(process.env).some((name) => OVERRIDING_VARIABLES.test(name))) return undefined;
  let config: unknown;
  try {
    config = JSON.parse(readFileSync(path, 'utf8').replace(/^\uFEFF/, ''));
  } catch {
    return undefined;
  }
  if (typeof config !== 'object' || config === null) return undefined;
  const { host = '127.0.0.1', port, limits = {} } = config as Record<string, unknown>;
  if (typeof host !== 'string' || typeof port !== 'number' || !Number.isInteger(port)) return undefined;
  if (port < 0 || port > 65_535 || typeof limits !== 'object' || limits === null) return undefined;
  if (mayBeSecure(host, config as Record<string, unknown>)) return undefined;
  const known = { ...DEFAULT_LIMITS, ...(limits as Partial<ValueLimits>) };
  return Object.values(known).every(Number.isInteger) ? { host, port, limits: known } : undefined;
}

async function loadFullConfig(path: string): Promise<Config> {
  const { loadConfig } = await import('../src/config/load-config.js');
  return loadConfig(path, undefined, process.env);
}

/** Where the machine itself reaches what listens on `host`. */
export function buildLocalUrl(host: string, port: number): string {
  if (host === '0.0.0.0') return `http://127.0.0.1:${port}`;
  if (host === '::') return `http://[::1]:${port}`;
  return `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

export const isOnLoopback = (url: string): boolean =>
  isLoopbackHost(new URL(url).hostname.replace(/^\[|\]$/g, ''));
