import { readFile, stat } from 'node:fs/promises';
import { dirname, resolve, sep } from 'node:path';
import type { ConnectorDefinition } from '../contract/connectors/definition.ts';
import { isUrl } from '../model/base/address-checks.ts';
import { RumeurError } from '../model/base/errors.ts';
import { isRecord } from '../model/base/is-json.ts';
import { parseConfig, type Config, type ConfigInput } from './config.ts';
import { EnvironmentOverrides } from './environment.ts';
import type { EnvironmentVariables } from './variable-names.ts';
import { checkPath } from './check-path.ts';
import { parseConfigText } from './parse-config-text.ts';
import { toPeerName } from './to-peer-name.ts';
import { decodeText } from '../plumbing/decode-text.ts';

/** No real config is this large. The limit avoids loading a data file that was passed by mistake. */
export const MAX_CONFIG_BYTES = 1_048_576;

/**
 * Loads a config from a file or an object, and makes its paths absolute.
 *
 * Paths in a file are relative to that file, and the peer's name defaults to the file's name. Paths in an
 * object, or in a file inside an installed package, are relative to `cwd`.
 * @param variables environment variables, which override the file
 * @param addDefaults completes the fields before they are validated
 * @throws RumeurError `CONFIG_INVALID` if the file is unreadable, is not JSON or has invalid fields
 */
export async function loadConfig(
  from: string | ConfigInput,
  cwd = process.cwd(),
  variables: EnvironmentVariables = {},
  addDefaults = (fields: unknown): unknown => fields,
): Promise<Config> {
  if (typeof from !== 'string') {
    const fields = addDefaults(from) as ConfigInput;
    return resolvePaths(parseConfig(avoidDefaultDirectory(fields)), cwd);
  }
  if (isUrl(from)) {
    throw new RumeurError('CONFIG_INVALID', 'expected a config or the path of its file, but found a URL', {
      hint: 'to use a peer that is already running, call connect(url) from rumeur/client',
    });
  }
  const path = resolvePath(cwd, from, 'the path of the config');
  const input = parseConfigText(await readText(path), from);
  const environment = new EnvironmentOverrides(variables, { isOnlySource: false });
  const config = parseConfig(addDefaults(input), from, toPeerName(path), environment);
  return resolvePaths(config, isInstalled(path) ? cwd : dirname(path));
}

/**
 * Lets an embedded peer omit its port. The system then chooses one.
 *
 * The port stays required if other peers must find this one again after a restart, because it would change.
 */
export function addPortDefault(input: unknown): unknown {
  if (!isRecord(input)) return input;
  const { port, storage, peers = [], host, advertise, temporary } = input;
  if (port !== undefined) return input;
  if (host !== undefined || advertise !== undefined) return input;
  if (temporary === true || storage === 'memory') return { ...input, port: 0 };
  const isAlone = Array.isArray(peers) && peers.length === 0;
  return isAlone ? { ...input, port: 0 } : input;
}

/**
 * Builds a config from environment variables alone, as `rumeur start` does without a file. It reads
 * `RUMEUR_*`, `PORT`, `NODE_ID` and `PEERS`. `docs/reference/config.md` lists the names.
 * @param variables default `process.env`
 * @param warn receives a message for each unknown variable that looks like a typo; default
 *   `process.emitWarning`. Other unknown variables are ignored.
 * @throws RumeurError `CONFIG_INVALID` naming the variables that are invalid or missing
 */
export function configFromEnv(
  variables: Readonly<Record<string, string | undefined>> = process.env,
  warn: (message: string) => void = (message) => process.emitWarning(message, 'RumeurWarning'),
): ConfigInput {
  const environment = new EnvironmentOverrides(variables, { isOnlySource: true });
  for (const message of environment.warnings) warn(message);
  // This call only validates. The caller gets the fields without their defaults.
  parseConfig({}, 'the environment', undefined, environment);
  return environment.applyTo({}) as ConfigInput;
}

/** The data directory that all peers in memory without a name or a fixed port share. */
export const IN_MEMORY_DIRECTORY = '.rumeur/in-memory';

/** Keeps a script without a name or a fixed port away from the permanent peer in `.rumeur/peer`. */
function avoidDefaultDirectory(config: ConfigInput): ConfigInput {
  const { port, name, dataDir, storage, durability, temporary } = Object(config) as ConfigInput;
  const isAnonymous = port === 0 && name === undefined && dataDir === undefined;
  if (!isAnonymous) return config;
  // A secure peer in memory keeps its key on disk, and must not take the key of that peer.
  if (storage === 'memory') return { ...config, dataDir: IN_MEMORY_DIRECTORY };
  // A temporary peer would hand over that peer's data to its cluster. One that asks for the disk may own the data.
  const asksForDisk = storage !== undefined || durability !== undefined;
  if (temporary === true && !asksForDisk) return { ...config, dataDir: '.rumeur/temporary' };
  return config;
}

/**
 * Returns whether the file is inside an installed package. Data must not be stored next to such a file,
 * because the next install would delete it.
 */
const isInstalled = (path: string): boolean => path.split(sep).includes('node_modules');

/**
 * Loads only the `connectors` of a config file, for a runner that is not a peer.
 * @throws RumeurError `CONFIG_INVALID`
 */
export async function loadConnectors(file: string): Promise<Config['connectors']> {
  const path = resolve(file);
  const input = parseConfigText(await readText(path), file);
  const { connectors } = Object(input) as { connectors?: unknown };
  const config = parseConfig({ port: 0, connectors }, file);
  return config.connectors && resolveConnectors(config.connectors, dirname(path));
}

function resolvePath(base: string, path: string, subject: string): string {
  checkPath(path, subject, 'CONFIG_INVALID');
  return resolve(base, path);
}

/** Resolves the fields of a section that hold a path: `transform`, `module` and those that end in `File`. */
function resolveFiles<T extends object>(section: T, base: string): T {
  // A section without paths is not copied, because it may be the instance of a sink.
  let resolved = section;
  for (const [name, value] of Object.entries(section)) {
    const isPath = name === 'transform' || name === 'module' || name.endsWith('File');
    if (isPath && typeof value === 'string') {
      resolved = { ...resolved, [name]: resolvePath(base, value, name) };
    }
  }
  return resolved;
}

/** Validates the definitions, and resolves their paths. */
async function resolveConnectors(
  connectors: NonNullable<Config['connectors']>,
  base: string,
): Promise<NonNullable<Config['connectors']>> {
  const { parseConnector } = await import('../contract/connectors/definition.ts');
  return Object.fromEntries(
    Object.entries(connectors).map(([name, definition]) => {
      parseConnector(name, definition as ConnectorDefinition);
      return [name, { ...resolveFiles(definition, base), to: resolveFiles(definition.to, base) }];
    }),
  );
}

async function resolvePaths(config: Config, base: string): Promise<Config> {
  const { backup, connectors, security } = config;
  const hasBackupDirectory = backup !== undefined && !backup.to.startsWith('s3://');
  return {
    ...config,
    dataDir: resolvePath(base, config.dataDir, 'dataDir'),
    ...(hasBackupDirectory && { backup: { ...backup, to: resolvePath(base, backup.to, 'backup.to') } }),
    ...(connectors && { connectors: await resolveConnectors(connectors, base) }),
    cluster: resolveFiles(config.cluster, base),
    ...(security.jwt && { security: { ...security, jwt: resolveFiles(security.jwt, base) } }),
    tls: resolveFiles(config.tls, base),
  };
}

async function readText(path: string): Promise<string> {
  const bytes = await readBytes(path);
  try {
    return decodeText(bytes);
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${path}: not UTF-8`, { cause, hint: 'save it as UTF-8' });
  }
}

async function readBytes(path: string): Promise<Buffer> {
  try {
    const { size } = await stat(path);
    if (size <= MAX_CONFIG_BYTES) return await readFile(path);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = REASONS[code ?? ''] ?? message;
    throw new RumeurError('CONFIG_INVALID', `${path}: ${reason}`, {
      cause,
      hint: 'pass the path of a config file',
    });
  }
  throw new RumeurError('CONFIG_INVALID', `${path}: too large for a config`, {
    hint: 'pass the path of a config file',
  });
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file',
  ENOTDIR: 'no such file',
  EISDIR: 'is a directory, not a file',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
};
