/** Names the commit of a checkout, and builds the one to compare with. It changes nothing in the repository. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

const MAIN_BRANCHES = ['main', 'origin/main'];
/** Recording changes these files, and they affect no measurement. */
const REPORT_FILES = ['*.md', 'docs', 'bench/*results.json'];

/** Returns the output of a Git command, or `undefined` if it fails. */
function askGit(checkout: string, ...args: string[]): string | undefined {
  const { status, stdout } = spawnSync('git', args, { cwd: checkout, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** Returns the short id of a commit, or `undefined` if the checkout has no such commit. */
const findCommit = (checkout: string, revision: string): string | undefined =>
  askGit(checkout, 'rev-parse', '--short', '--verify', '--end-of-options', `${revision}^{commit}`);

/** Returns the short id of `HEAD`, with the suffix `-dirty` if the code differs from it. Needs Git. */
export function describeCommit(checkout: string): string {
  const commit = findCommit(checkout, 'HEAD');
  if (commit === undefined) return 'unknown';
  const exclusions = REPORT_FILES.map((pattern) => `:(exclude)${pattern}`);
  const changes = askGit(checkout, 'status', '--porcelain', '--untracked-files=no', '--', ...exclusions);
  return changes === '' ? commit : `${commit}-dirty`;
}

/** Returns the revision at which the current work began. */
function chooseDefaultBase(checkout: string): string {
  const main = MAIN_BRANCHES.find((branch) => findCommit(checkout, branch)) ?? 'HEAD';
  const forkPoint = askGit(checkout, 'merge-base', 'HEAD', main);
  const head = askGit(checkout, 'rev-parse', 'HEAD');
  if (forkPoint !== undefined && forkPoint !== head) return forkPoint;
  const changes = askGit(checkout, 'status', '--porcelain', '--untracked-files=no');
  return changes ? 'HEAD' : 'HEAD~1';
}

/** @throws Error if the revision is not a commit of the checkout */
export function resolveBase(checkout: string, revision = chooseDefaultBase(checkout)): string {
  const commit = findCommit(checkout, revision);
  if (commit !== undefined) return commit;
  throw new Error(
    `Git cannot find the base '${revision}': fetch it, or pass --base <commit> or --before <folder>`,
  );
}

/** Returns the dependencies in a lock file, without the entry of the project itself. */
function readLockedPackages(checkout: string): string {
  const lock = JSON.parse(readFileSync(join(checkout, 'package-lock.json'), 'utf8')) as { packages?: object };
  return JSON.stringify({ ...lock.packages, '': undefined });
}

/** Builds a commit in a new or empty folder. It installs packages only if their locked versions differ. */
export function buildBase(checkout: string, commit: string, folder: string): void {
  const run = (cwd: string, program: string, ...args: string[]): void => {
    // Stdout is reserved for the results.
    execFileSync(program, args, { cwd, stdio: ['ignore', 2, 2] });
  };
  mkdirSync(folder, { recursive: true });
  const archive = join(folder, 'source.tar');
  run(checkout, 'git', 'archive', '--output', archive, commit);
  run(folder, 'tar', '-xf', archive);
  if (readLockedPackages(folder) === readLockedPackages(checkout)) {
    symlinkSync(join(checkout, 'node_modules'), join(folder, 'node_modules'), 'junction');
  } else {
    // An update of a dependency can be the regression, so the base gets its own versions.
    run(folder, 'npm', 'ci', '--include=dev', '--ignore-scripts', '--no-audit');
  }
  // The file behind this script differs between commits.
  run(folder, process.execPath, '--run', 'bundle');
}
