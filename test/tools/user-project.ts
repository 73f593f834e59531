import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from './markdown.ts';

const run = promisify(execFile);

/** The timeout for a hook that calls `createUserProject`. A cold npm cache needs minutes for a framework. */
export const INSTALL_TIMEOUT_MS = 600_000;

export interface UserProject {
  readonly directory: string;
  remove(): Promise<void>;
}

/**
 * Installs the packed build into a temporary project, as a user does: without our lock file and without the
 * optional dependencies. It needs the npm registry, so call it only from a `*.long.test.ts` file.
 * @param packages further packages, such as `pm2@6`
 * @param fixture a directory whose files are copied into the project first
 */
export async function createUserProject(packages: readonly string[], fixture?: string): Promise<UserProject> {
  const directory = await mkdtemp(join(tmpdir(), 'rumeur-project-'));
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    const manifest = { name: 'app', private: true, type: 'module' };
    await writeFile(join(directory, 'package.json'), JSON.stringify(manifest));
    if (fixture !== undefined) await cp(fixture, directory, { recursive: true });
    const tarball = await pack(directory);
    await install(directory, [tarball, ...packages]);
    return { directory, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Tries twice, because cached registry metadata can lack a version that another package already requires. */
async function install(cwd: string, packages: readonly string[]): Promise<void> {
  const args = ['install', '--no-audit', '--no-fund', ...packages];
  try {
    await run('npm', args, { cwd });
  } catch {
    await run('npm', [...args, '--prefer-online'], { cwd });
  }
}

/** Also runs the build, which adds the types and leaves the files of a current build in place for other tests. */
async function pack(destination: string): Promise<string> {
  const args = ['pack', '--pack-destination', destination, '--json'];
  const { stdout } = await run('npm', args, { cwd: ROOT });
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  return join(destination, filename);
}
