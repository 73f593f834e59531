// Prepares a checkout for `npm start`, `npm test` and cli.js: installs missing dependencies and rebuilds a
// stale dist/. This module runs before the dependencies exist, so it imports only Node.js modules.
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const SOURCE_FOLDERS = ['src', 'cli', 'simulator', 'console', 'bench', 'test', 'scripts'];
const SOURCE_FILES = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
const LOCK_PREFIX = '.setup-lock-';
const MAX_LOCK_RETRY_MS = 200;

const readPackages = (path) => JSON.parse(readFileSync(join(ROOT, path), 'utf8')).packages;
const modifiedAt = (path) => statSync(join(ROOT, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;

/** npm writes node_modules/.package-lock.json last, so an interrupted install leaves none. */
function readInstalledPackages() {
  try {
    return readPackages('node_modules/.package-lock.json') ?? {};
  } catch {
    return {};
  }
}

function isInstalled() {
  // `npm ci` would empty the target of the link, which belongs to another checkout.
  if (lstatSync(join(ROOT, 'node_modules'), { throwIfNoEntry: false })?.isSymbolicLink()) return true;
  const installed = readInstalledPackages();
  return Object.entries(readPackages('package-lock.json')).every(([path, { version, optional }]) => {
    // npm skips the optional packages of other platforms.
    if (path === '' || (optional && installed[path] === undefined)) return true;
    return installed[path]?.version === version && existsSync(join(ROOT, path, 'package.json'));
  });
}

function isBuilt() {
  const sources = SOURCE_FOLDERS.filter((folder) => existsSync(join(ROOT, folder))).flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true })
      .filter((file) => /\.(tsx?|[cm]js|css)$/.test(file) && !file.endsWith('.test.ts'))
      .map((file) => join(folder, file)),
  );
  const builtAt = modifiedAt('dist/.built');
  return builtAt > 0 && [...sources, ...SOURCE_FILES].every((source) => modifiedAt(source) <= builtAt);
}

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

export function installDependencies(folder = '.') {
  const cwd = join(ROOT, folder);
  console.error('Installing the dependencies with npm ci. This can take a minute or two.');
  // The build needs the development dependencies, which NODE_ENV=production would omit.
  const args = ['ci', '--include=dev', '--include=optional', '--ignore-scripts', '--no-audit'];
  const npm = process.env.npm_execpath;
  if (npm?.endsWith('npm-cli.js')) runOrExit('npm ci', process.execPath, [npm, ...args], { cwd });
  else runOrExit('npm ci', 'npm', args, { cwd, shell: process.platform === 'win32' });
}

const getLockPath = (pid) => join(ROOT, 'dist', LOCK_PREFIX + pid);
const unlock = () => rmSync(getLockPath(process.pid), { force: true });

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
  for (const pid of others) rmSync(getLockPath(pid), { force: true });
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

/** Installs and builds as needed. Exits the process if a step fails. */
export function installAndBuild() {
  if (isInstalled() && isBuilt()) return;
  lock();
  process.once('exit', unlock);
  // Check again, because the previous holder of the lock may have done the work.
  const needsInstall = !isInstalled();
  if (needsInstall) installDependencies();
  if (needsInstall || !isBuilt()) runOrExit('The build', process.execPath, ['scripts/build.mjs']);
  process.off('exit', unlock);
  unlock();
}
