import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, resolve, sep } from 'node:path';
import { RumeurError } from '../model/base/errors.js';
import { parseConfig, type Config, type ConfigInput } from './config.js';
import { EnvironmentOverrides, type EnvironmentVariables } from './environment.js';

/** Nobody writes such a config by hand; a data file given by mistake is not read into memory. */
const MAX_FILE_BYTES = 1_048_576;

/**
 * A config with its paths absolute, from a file's path (relative paths in it are relative to the file, the
 * name defaults to the file's) or from an object (relative to `cwd`). For the file of an installed package they are relative
 * to `cwd` too.
 * @param variables what they say counts more than the file
 * @throws RumeurError `CONFIG_INVALID` when the file cannot be read, is no JSON or has wrong fields
 */
export async function loadConfig(
  from: string | ConfigInput,
  cwd: string = process.cwd(),
  variables: EnvironmentVariables = {},
): Promise<Config> {
  if (typeof from !== 'string') return resolvePaths(parseConfig(applyEphemeralDefault(from)), cwd);
  const path = resolve(cwd, from);
  const input = parseJson(await readText(path), from);
  const config = parseConfig(await input, from, toPeerName(path), new EnvironmentOverrides(variables, false));
  return resolvePaths(config, isInstalled(path) ? cwd : dirname(path));
}

/**
 * A config made of environment variables alone, as `rumeur start` uses it without a file: `RUMEUR_*`, `PORT`, `NODE_ID` and `PEERS`. `docs/reference/config.md` tells
 * their names.
 * @param variables default `process.env`
 * @param warn receives a message for each unknown variable that looks like a typo; default
 * `process.emitWarning`. Other unknown variables are ignored.
 * @throws RumeurError `CONFIG_INVALID` naming the variables that are wrong or missing
 */
export function configFromEnv(
  variables: Readonly<Record<string, string | undefined>> = process.env,
  warn: (message: string) => void = (message) => process.emitWarning(message, 'RumeurWarning'),
): ConfigInput {
  const environment = new EnvironmentOverrides(variables, true);
  for (const message of environment.warnings) warn(message);
  parseConfig({}, 'the environment', undefined, environment);
  return environment.applyTo({}) as ConfigInput;
}

/** Who takes any port and has neither a name nor a place for its data could never find that again: it keeps it in memory. */
function applyEphemeralDefault(config: ConfigInput): ConfigInput {
  const { port, name, dataDir, storage, durability } = Object(config) as ConfigInput;
  const isEphemeral =
    port === 0 && [name, dataDir, storage, durability].every((field) => field === undefined);
  return isEphemeral ? { ...config, storage: 'memory' } : config;
}

/** Whether it came with a package: what lies there is gone with the next installation. */
const isInstalled = (path: string): boolean => path.split(sep).includes('node_modules');

function resolvePaths(config: Config, base: string): Config {
  const files = <T extends object>(section: T): T =>
    Object.fromEntries(
      Object.entries(section).map(([name, value]: [string, unknown]) => [
        name,
        name.endsWith('File') && typeof value === 'string' ? resolve(base, value) : value,
      ]),
    ) as T;
  return {
    ...config,
    dataDir: resolve(base, config.dataDir),
    cluster: files(config.cluster),
    tls: files(config.tls),
  };
}

/** The file's name without `.json`, with a dash for what a name cannot hold. */
function toPeerName(path: string): string {
  const plain = basename(path)
    .replace(/\.json$/i, '')
    .replace(/[\s\p{Cc}\\:]/gu, '-');
  return plain.slice(0, 64) || 'peer';
}

async function readText(path: string): Promise<string> {
  const bytes = await readBytes(path);
  try {
    // A byte order mark is tolerated: the decoder drops it.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${path}: not UTF-8`, { cause, hint: 'save it as UTF-8' });
  }
}

async function readBytes(path: string): Promise<Buffer> {
  try {
    const { size } = await stat(path);
    if (size <= MAX_FILE_BYTES) return await readFile(path);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = REASONS[code ?? ''] ?? message;
    throw new RumeurError('CONFIG_INVALID', `${path}: ${reason}`, { cause, hint: 'name a config file' });
  }
  throw new RumeurError('CONFIG_INVALID', `${path}: too large for a config`, { hint: 'name a config file' });
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file',
  ENOTDIR: 'no such file',
  EISDIR: 'a folder, not a file',
  EACCES: 'no permission to read it',
  EPERM: 'no permission to read it',
};

async function parseJson(text: string, source: string): Promise<unknown> {
  try {
    return JSON.parse(text) as unknown;
  } catch (cause) {
    const { message, position } = await locateSyntaxError(text, cause);
    const before = text.slice(0, position).split('\n');
    const column = (before.at(-1)?.length ?? 0) + 1;
    throw new RumeurError(
      'CONFIG_INVALID',
      `${source}: line ${before.length}, column ${column}: ${message}`,
      { cause, hint: 'a config is plain JSON: double quotes, no comments, no comma after the last member' },
    );
  }
}

/** Node's own message has no position for half of the mistakes. Loaded only when there is one. */
async function locateSyntaxError(
  text: string,
  cause: unknown,
): Promise<{ message: string; position: number }> {
  const { parse } = await import('lossless-json');
  try {
    parse(text);
  } catch (thrown) {
    const found = /^([^]*) at position (\d+)$/.exec(thrown instanceof Error ? thrown.message : '');
    if (found?.[1] !== undefined) {
      return { message: found[1].replaceAll('\n', '\\n'), position: Number(found[2]) };
    }
  }
  return { message: cause instanceof Error ? cause.message : String(cause), position: 0 };
}
