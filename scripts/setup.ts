// Prepares a clone for cli.js and the npm scripts. This module runs before the dependencies exist, so it imports
// only Node.js modules. It also runs before each command, so it loads the slow ones only when it has work to do.
import type { SpawnSyncOptions } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';

export const ROOT = dirname(import.meta.dirname);
/** Lists the folders of the bundled packages. The build writes it last, and dates it to its own start. */
export const BUNDLED_LIST = 'dist/.bundled.json';

const SOURCE_FOLDERS = ['src', 'cli', 'simulator', 'console', 'scripts'];
const SOURCE_NAME = /^[^.].*\.(tsx?|cjs|css)$/;
const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json'];
/** npm writes this file last, so an interrupted install leaves none. */
const INSTALLED_LIST = 'node_modules/.package-lock.json';
const NPM_CI = [
  'ci',
  '--ignore-scripts',
  '--no-audit',
  // The build needs development dependencies, which NODE_ENV=production would omit.
  '--include=dev',
  '--include=optional',
  // A calling npm, such as `npm pack --dry-run`, passes its options on through the environment.
  '--no-dry-run',
  '--no-global',
];
const MAX_LOCK_WAIT_MS = 3_600_000;

type Packages = Record<string, { readonly version?: string; readonly optional?: boolean }>;

function readPackages(lockFile: string): Packages {
  const { packages } = JSON.parse(readFileSync(join(ROOT, lockFile), 'utf8')) as { packages: Packages };
  return packages;
}

/** Whether each package of the lock file is installed in its version. */
function isInstalled(): boolean {
  // `npm ci` would empty the target of the link, which belongs to another checkout.
  if (lstatSync(join(ROOT, 'node_modules'), { throwIfNoEntry: false })?.isSymbolicLink()) return true;
  if (!existsSync(join(ROOT, INSTALLED_LIST))) return false;
  const installed = readPackages(INSTALLED_LIST);
  return Object.entries(readPackages('package-lock.json')).every(([path, { version, optional = false }]) => {
    if (path === '') return true;
    // npm skips the optional packages of other platforms.
    if (installed[path] === undefined) return optional;
    return installed[path].version === version && existsSync(join(ROOT, path, 'package.json'));
  });
}

function listSources(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = folder + sep + entry.name;
    if (entry.isDirectory()) return listSources(path);
    return SOURCE_NAME.test(entry.name) ? [path] : [];
  });
}

const getModifiedAt = (path: string): number | undefined =>
  statSync(path, { throwIfNoEntry: false })?.mtimeMs;

/** Whether the bundles exist, and no source has changed since their build started. */
function isBuilt(): boolean {
  const builtAt = getModifiedAt(join(ROOT, BUNDLED_LIST));
  if (builtAt === undefined) return false;
  const sources = SOURCE_FOLDERS.flatMap((folder) => listSources(join(ROOT, folder)));
  const settings = SETTINGS.map((file) => join(ROOT, file));
  return [...sources, ...settings].every((path) => {
    const modifiedAt = getModifiedAt(path) ?? 0;
    // An archive from another time zone can date its files in the future. No build would ever be newer.
    return modifiedAt <= builtAt || modifiedAt > Date.now() + 1;
  });
}

/** Sends the output to stderr, because a command prints its result on stdout. */
export function runOrExit(
  step: string,
  command: string,
  args: readonly string[],
  options: SpawnSyncOptions = {},
): void {
  const { spawnSync } = process.getBuiltinModule('child_process');
  // After Ctrl-C, npm removes what it has unpacked. Wait for that, or it would damage the next install.
  const ignoreSignal = (): void => undefined;
  process.on('SIGINT', ignoreSignal);
  const { status, error } = spawnSync(command, args, { cwd: ROOT, stdio: ['ignore', 2, 2], ...options });
  process.off('SIGINT', ignoreSignal);
  if (status === 0) return;
  console.error(
    `${step} failed${error ? `: ${error.message}` : ''}. Fix the cause and run the command again.`,
  );
  process.exit(status ?? 1);
}

export function runNpmCi(folder = '.'): void {
  console.error('Installing the dependencies with npm ci. This can take a minute or two.');
  const cwd = join(ROOT, folder);
  const npm = process.env['npm_execpath'];
  if (npm?.endsWith('npm-cli.js')) runOrExit('npm ci', process.execPath, [npm, ...NPM_CI], { cwd });
  // On Windows, npm is a batch file, which only a shell can start.
  else runOrExit('npm ci', `npm ${NPM_CI.join(' ')}`, [], { cwd, shell: true });
}

/**
 * Users start several peers at once, and concurrent installs would delete each other's files. SQLite provides
 * the file lock of the operating system, which also ends when its holder is killed.
 */
function runExclusively(work: () => void): void {
  console.error('Preparing this clone. Other commands wait until it is ready.');
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
  using lock = new DatabaseSync(join(ROOT, 'dist/.setup-lock'), { timeout: MAX_LOCK_WAIT_MS });
  lock.exec('BEGIN EXCLUSIVE');
  work();
}

/** Runs `npm ci` unless the dependencies are installed. Exits the process if that fails. */
export function install(): void {
  if (isInstalled()) return;
  runExclusively(() => {
    // The previous holder of the lock may have done the work.
    if (!isInstalled()) runNpmCi();
  });
}

/** Also bundles the command line, the library and the console if a source has changed. */
export function installAndBuild(): void {
  if (isInstalled() && isBuilt()) return;
  runExclusively(() => {
    if (!isInstalled()) runNpmCi();
    if (!isBuilt()) runOrExit('The build', process.execPath, ['scripts/build.ts', '--update']);
  });
}

/** Like `installAndBuild`, but checks each package only if the build is outdated, as it is by a new lock file. */
export function prepareCommand(): void {
  const isReady = existsSync(join(ROOT, INSTALLED_LIST)) && isBuilt();
  if (!isReady) installAndBuild();
}
