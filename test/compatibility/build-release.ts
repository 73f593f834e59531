/** Builds released commits, and keeps them for later runs. */
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { buildBase } from '../../bench/harness/base-commit.ts';
import { Build } from './build.ts';
import { readReleases, REPOSITORY } from './golden-files.ts';

const CACHE = join(REPOSITORY, 'node_modules/.cache/rumeur-releases');

/** Needs the commit in the Git history, and the npm registry if the dependencies have changed since. */
export function buildCommit(commit: string): Build {
  const folder = join(CACHE, commit);
  if (existsSync(folder)) return new Build(folder);
  // An interrupted build must not count as complete.
  const unfinished = `${folder}-unfinished`;
  rmSync(unfinished, { recursive: true, force: true });
  buildBase(REPOSITORY, commit, unfinished);
  renameSync(unfinished, folder);
  return new Build(folder);
}

export function buildLastRelease(): Build {
  const last = Object.values(readReleases()).at(-1);
  if (!last) throw new Error('released.json lists no release');
  return buildCommit(last.commit);
}
