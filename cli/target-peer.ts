import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isLoopbackHost } from '../src/model/base/address-checks.ts';
import { parsePeerUrl, MAX_PORT } from '../src/model/base/addresses.ts';
import type { Config } from '../src/config/config.ts';
import { RumeurError } from '../src/model/base/errors.ts';
import type { ValueLimits } from '../src/contract/key-value-validation.ts';
import { isSecure } from '../src/config/security-mode.ts';
import { checkPath } from '../src/config/check-path.ts';
import { toPeerName } from '../src/config/to-peer-name.ts';
import { decodeText } from '../src/plumbing/decode-text.ts';

/** The peer that a command talks to. */
export interface TargetPeer {
  readonly url: string;
  /**
   * The peer's key and value size limits, as far as the CLI knows them. The CLI uses them to reject oversized
   * input early, but the peer makes the final check.
   */
  readonly limits: ValueLimits;
  /** Whether the target came from a config rather than a URL. */
  readonly isFromConfig: boolean;
  /** The peer's name in the config. */
  readonly name?: string;
  /** The config, if it describes a secure peer. */
  readonly secureConfig?: Config;
}

/**
 * The directory that contains `cli.js`. It is one level up when this code runs from `cli/`, and two levels up
 * when it runs from `dist/cli/` or `dist/bin/`.
 */
export const PACKAGE_ROOT = findPackageRoot();

function findPackageRoot(): string {
  const folder = dirname(fileURLToPath(import.meta.url));
  const parent = dirname(folder);
  return existsSync(join(parent, 'cli.js')) ? parent : dirname(parent);
}

/**
 * Finds a config by path, or by file name in `configs/` under the working directory or beside `cli.js`. The
 * `.json` extension is optional.
 * @throws RumeurError `CONFIG_INVALID`, listing the paths that were tried
 */
export function findConfig(name: string, cwd = process.cwd(), root = PACKAGE_ROOT): string {
  checkPath(name, 'the path of the config', 'CONFIG_INVALID');
  const tried = listCandidatePaths(name, cwd, root);
  const found = tried.find((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  if (found !== undefined) return found;
  const paths = tried.map((path) => (isAbsolute(name) ? path : shortenPath(path, cwd))).join(', ');
  throw new RumeurError('CONFIG_INVALID', `no config ${JSON.stringify(name)}; looked for ${paths}`, {
    hint: 'check the name, or create a config such as { "port": 3001 }',
  });
}

/** Lists the folders in which a config is looked up by name. */
export function listConfigFolders(cwd = process.cwd(), root = PACKAGE_ROOT): string[] {
  return [cwd, join(cwd, 'configs'), join(root, 'configs')];
}

function listCandidatePaths(name: string, cwd: string, root: string): string[] {
  const segments = name.split(/[/\\]/);
  const isPath = segments.length > 1 || name === '.' || name === '..';
  const folders = isPath ? [cwd] : listConfigFolders(cwd, root);
  const isDirectory = ['', '.', '..'].includes(segments.at(-1) ?? '');
  const hasExtension = name.toLowerCase().endsWith('.json');
  const files = isDirectory || hasExtension ? [name] : [name, `${name}.json`];
  const paths = folders.flatMap((folder) => files.map((file) => resolve(folder, file)));
  return [...new Set(paths)];
}

function shortenPath(path: string, cwd: string): string {
  const below = relative(cwd, path);
  if (below.startsWith('..')) return path;
  return below || '.';
}

const MAX_LIMITS: ValueLimits = { valueBytes: 8_388_608, valueDepth: 1024 };
const DEFAULT_LIMITS: ValueLimits = { valueBytes: 8_388_608, valueDepth: 256 };

/** Resolves a peer given as a URL, `host:port` or port. @throws RumeurError `ARGUMENT_INVALID` */
export function resolveUrlTarget(url: string): TargetPeer {
  // Strip a trailing `/rumeur`. A peer on a shared HTTP server serves its console and API under that path, so
  // users often paste it.
  // The lookbehind prevents a match on the host name, as in `http://rumeur`.
  const address = url.replace(/(?<=[^/])\/rumeur\/?$/, '');
  return { url: parsePeerUrl(address), limits: MAX_LIMITS, isFromConfig: false };
}

/**
 * Resolves the peer that a config describes. Reads only the config fields that it needs, because full
 * validation takes longer than a whole `get` command. Falls back to full validation if one of these fields is
 * invalid, or if the peer may have security enabled.
 * @throws RumeurError `CONFIG_INVALID`
 */
export async function resolveConfigTarget(configPath: string): Promise<TargetPeer> {
  const quick = readListenConfig(configPath);
  if (quick) return buildTarget(quick, configPath);
  return toTarget(await loadFullConfig(configPath), configPath);
}

/**
 * @param source the name of the config in error messages
 * @throws RumeurError `CONFIG_INVALID`
 */
export const toTarget = (config: Config, source: string): TargetPeer => ({
  ...buildTarget(config, source),
  ...(isSecure(config) && { secureConfig: config }),
});

function buildTarget({ name, host, port, limits }: ListenConfig, source: string): TargetPeer {
  if (port === 0) {
    throw new RumeurError('CONFIG_INVALID', `${source} has port 0, so the peer's address is not known`, {
      hint: 'pass the URL that the peer printed at startup: --url http://127.0.0.1:<port>',
    });
  }
  return { url: buildLocalUrl(host, port), limits, isFromConfig: true, name };
}

interface ListenConfig {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  readonly limits: ValueLimits;
}

/** Environment variables that override the config file. */
const OVERRIDING_VARIABLES = /^NODE_ID$|^RUMEUR_(PORT$|NAME$|HOST|SECURITY_|TRUSTED_PROXIES|TLS_|CLUSTER_)/;

function mayBeSecure(host: string, fields: Readonly<Record<string, unknown>>): boolean {
  const { security, trustedProxies, tls, cluster } = fields;
  if (trustedProxies || tls) return true;
  // Only the object form of `cluster` can name a secret.
  if (typeof cluster === 'object') return true;
  if (security === undefined) return !isLoopbackHost(host);
  const isExplicitlyOff = JSON.stringify(security) === '{"mode":"off"}';
  return !isExplicitlyOff;
}

function readListenConfig(path: string): ListenConfig | undefined {
  if (Object.keys(process.env).some((name) => OVERRIDING_VARIABLES.test(name))) return undefined;
  let config: unknown;
  try {
    config = JSON.parse(decodeText(readFileSync(path)));
  } catch {
    return undefined;
  }
  if (typeof config !== 'object' || config === null) return undefined;
  const {
    name = toPeerName(path),
    host = '127.0.0.1',
    port,
    limits = {},
  } = config as Record<string, unknown>;
  if (typeof name !== 'string' || typeof host !== 'string') return undefined;
  if (typeof port !== 'number' || !Number.isInteger(port)) return undefined;
  if (port < 0 || port > MAX_PORT) return undefined;
  if (typeof limits !== 'object' || limits === null) return undefined;
  if (mayBeSecure(host, config as Record<string, unknown>)) return undefined;
  const allLimits = { ...DEFAULT_LIMITS, ...(limits as Partial<ValueLimits>) };
  return Object.values(allLimits).every(Number.isInteger)
    ? { name, host, port, limits: allLimits }
    : undefined;
}

async function loadFullConfig(path: string): Promise<Config> {
  const { loadConfig } = await import('../src/config/load-config.ts');
  return loadConfig(path, undefined, process.env);
}

/** Returns the URL at which this machine reaches a server that listens on `host`. */
export function buildLocalUrl(host: string, port: number): string {
  if (host === '0.0.0.0') return `http://127.0.0.1:${port}`;
  if (host === '::') return `http://[::1]:${port}`;
  const isIpv6 = host.includes(':');
  return isIpv6 ? `http://[${host}]:${port}` : `http://${host}:${port}`;
}
