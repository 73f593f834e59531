// Prepares a checkout for `npm start`, `npm test` and cli.js: installs missing dependencies and rebuilds a
// stale dist/. This module runs before the dependencies exist, so it imports only Node.js modules.
import { spawnSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import './check-node.mjs';
import { BUNDLES, FULL_BUILD, isCurrent, removeFile } from './build-stamps.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** The development dependencies that the published package is built with. With the dependencies, they are the basic packages. */
const BUNDLING_PACKAGES = [
  '@noble/hashes',
  '@types/node',
  'buffer',
  'crc-32',
  'esbuild',
  'preact',
  'typescript-7',
];
/** npm writes this file last, so an interrupted install leaves none. */
const INSTALLED_LIST = 'node_modules/.package-lock.json';
const NPM_OPTIONS = [
  '--ignore-scripts',
  '--no-audit',
  // The build needs development dependencies, which NODE_ENV=production would omit.
  '--include=dev',
  '--include=optional',
  // A calling npm, such as `npm pack --dry-run`, passes its options on through the environment.
  '--no-dry-run',
  '--no-global',
];
const LOCK_PREFIX = '.setup-lock-';
const MAX_LOCK_RETRY_MS = 200;

const readJson = (path) => JSON.parse(readFileSync(join(ROOT, path), 'utf8'));

function readInstalledPackages() {
  try {
    return readJson(INSTALLED_LIST).packages ?? {};
  } catch {
    return {};
  }
}

/** Whether the required packages are installed, and every installed package has its locked version. */
function hasPackages(isRequired) {
  // `npm ci` would empty the target of the link, which belongs to another checkout.
  if (lstatSync(join(ROOT, 'node_modules'), { throwIfNoEntry: false })?.isSymbolicLink()) return true;
  const installed = readInstalledPackages();
  return Object.entries(readJson('package-lock.json').packages).every(([path, { version, optional }]) => {
    if (path === '') return true;
    // npm skips the optional packages of other platforms.
    if (installed[path] === undefined) return optional || !isRequired(path);
    return installed[path].version === version && existsSync(join(ROOT, path, 'package.json'));
  });
}

/** Returns the version range of each basic package, by name. */
function readBasicPackages() {
  const { dependencies, devDependencies } = readJson('package.json');
  const tools = Object.entries(devDependencies).filter(([name]) => BUNDLING_PACKAGES.includes(name));
  return { ...dependencies, ...Object.fromEntries(tools) };
}

function hasBasicPackages() {
  const paths = Object.keys(readBasicPackages()).map((name) => `node_modules/${name}`);
  return hasPackages((path) => paths.includes(path));
}

const hasAllPackages = () => hasPackages(() => true);

/** Sends the output to stderr, because `npm start -- --json` prints its result on stdout. */
export function runOrExit(step, command, args, options = {}) {
  // After Ctrl-C, npm removes what it has unpacked. Wait for that, or it would damage the next install.
  const ignoreSignal = () => undefined;
  process.on('SIGINT', ignoreSignal);
  const { status, error } = spawnSync(command, args, { cwd: ROOT, stdio: ['ignore', 2, 2], ...options });
  process.off('SIGINT', ignoreSignal);
  if (status === 0) return;
  console.error(
    `${step} failed${error ? `: ${error.message}` : ''}. Fix the cause and run the command again.`,
  );
  process.exit(status ?? 1);
}

function runNpm(words, cwd) {
  const step = `npm ${words[0]}`;
  const args = [...words, ...NPM_OPTIONS];
  const npm = process.env.npm_execpath;
  if (npm?.endsWith('npm-cli.js')) runOrExit(step, process.execPath, [npm, ...args], { cwd });
  // On Windows, npm is a batch file, which only a shell can start.
  else runOrExit(step, `npm ${args.join(' ')}`, [], { cwd, shell: true });
}

export function installDependencies(folder = '.') {
  console.error('Installing the dependencies with npm ci. This can take a minute or two.');
  runNpm(['ci'], join(ROOT, folder));
}

export function installAllPackages() {
  if (!existsSync(join(ROOT, INSTALLED_LIST)) || !hasBasicPackages()) {
    installDependencies();
    return;
  }
  console.error('Installing the remaining development dependencies. This can take a minute or two.');
  // An interrupted install must not count as complete.
  removeFile(join(ROOT, INSTALLED_LIST));
  // This also follows the lock file. Unlike `npm ci`, it keeps the packages that running peers use.
  runNpm(['install', '--no-save'], ROOT);
}

/**
 * Installs only the packages that the bundles need. npm cannot select among development dependencies, so it runs in another
 * folder, with the same lock file and a shorter package.json.
 */
export function installBasicPackages() {
  // An earlier install may have the tools of a contributor, who still needs them.
  if (existsSync(join(ROOT, 'node_modules'))) {
    installAllPackages();
    return;
  }
  console.error('Installing the packages that Rumeur needs to start. This happens only once.');
  const folder = join(ROOT, 'dist/.install');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies: readBasicPackages() }));
  for (const file of ['package-lock.json', '.npmrc']) copyFileSync(join(ROOT, file), join(folder, file));
  runNpm(['ci'], folder);
  try {
    renameSync(join(folder, 'node_modules'), join(ROOT, 'node_modules'));
  } catch (error) {
    // Windows cannot rename a folder while a virus scanner reads one of its files.
    console.error(`Cannot move the packages: ${error.message}`);
    installAllPackages();
    return;
  }
  rmSync(folder, { recursive: true });
}

const getLockPath = (pid) => join(ROOT, 'dist', LOCK_PREFIX + pid);
const unlock = () => removeFile(getLockPath(process.pid));

function isRunning(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/**
 * Each process creates its own file before it looks for others, so at most one finds itself alone. With a
 * shared file, a process that removes an abandoned lock could remove the lock of a new holder instead.
 */
function tryLock() {
  writeFileSync(getLockPath(process.pid), '');
  const others = readdirSync(join(ROOT, 'dist'))
    .filter((name) => name.startsWith(LOCK_PREFIX))
    .map((name) => Number(name.slice(LOCK_PREFIX.length)))
    .filter((pid) => pid > 0 && pid !== process.pid);
  if (others.some(isRunning)) {
    unlock();
    return false;
  }
  for (const pid of others) removeFile(getLockPath(pid));
  return true;
}

/** Users start several peers at once, and concurrent installs would delete each other's files. */
function lock() {
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  if (tryLock()) return;
  console.error(
    `Waiting for another process to install and build. If none is running, delete ${getLockPath('*')}.`,
  );
  const neverNotified = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  // The random delay separates processes that gave way to each other.
  while (!tryLock()) Atomics.wait(neverNotified, 0, 0, Math.random() * MAX_LOCK_RETRY_MS);
}

function setUp(stage, needsAllPackages) {
  const isInstalled = needsAllPackages ? hasAllPackages : hasBasicPackages;
  const install = needsAllPackages ? installAllPackages : installBasicPackages;
  const build = stage === BUNDLES ? ['scripts/build.mjs', '--bundles'] : ['scripts/build.mjs'];
  if (isInstalled() && isCurrent(stage)) return;
  lock();
  process.once('exit', unlock);
  // Check again, because the previous holder of the lock may have done the work.
  const needsInstall = !isInstalled();
  if (needsInstall) install();
  if (needsInstall || !isCurrent(stage)) runOrExit('The build', process.execPath, build);
  process.off('exit', unlock);
  unlock();
}

/** Prepares the command line, the library and the console, as needed. Exits the process if a step fails. */
export const installAndBundle = ({ needsAllPackages = false } = {}) => setUp(BUNDLES, needsAllPackages);

/** Also prepares the types, the tests and the benchmarks. Exits the process if a step fails. */
export const installAndBuild = () => setUp(FULL_BUILD, true);
