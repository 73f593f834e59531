import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import type { Config } from '../../src/config/config.ts';
import { addPortDefault, loadConfig } from '../../src/config/load-config.ts';
import { NAME_FROM_PORT } from '../../src/node/former-directory.ts';
import { INODE_MARKER_PREFIX } from '../../src/storage/log/file-system.ts';
import type { CliSession } from '../cli-session.ts';
import { hasDefaultPeer } from '../find-default-config.ts';
import { isRealFolder } from './own-files.ts';

/** Where a config in the working directory, and a sample config, keep their data by default. */
const DATA_FOLDERS = ['.rumeur', join('configs', '.rumeur')];
const COPY_REASON = 'a copy of a data directory, which may be a backup; if it is not, delete it yourself';

/** A data directory to reset, with the config of its peer if that is known. */
export interface Target {
  readonly directory: string;
  readonly config?: Config | undefined;
}

/** A path that the command does not delete. */
export interface KeptPath {
  readonly path: string;
  readonly reason: string;
}

export function describeKeptPath(path: string): KeptPath {
  const isLink = lstatSync(path).isSymbolicLink();
  return { path, reason: isLink ? 'a symbolic link' : "not recognised as Rumeur's data" };
}

/** Returns the directory of the named config. Without one, returns those of all peers in the working directory. */
export async function findTargets(cliSession: CliSession): Promise<{ targets: Target[]; left: KeptPath[] }> {
  const candidates: Target[] = [];
  if (cliSession.hasNamedConfig || hasDefaultPeer()) {
    const config = await cliSession.config(addPortDefault);
    candidates.push({ directory: config.dataDir, config });
  }
  const left: KeptPath[] = [];
  const folders = cliSession.hasNamedConfig ? [] : DATA_FOLDERS.map((folder) => resolve(folder));
  for (const folder of folders.filter((path) => existsSync(path))) {
    const link = [dirname(folder), folder].find((path) => path !== process.cwd() && !isRealFolder(path));
    if (link !== undefined) {
      left.push(describeKeptPath(link));
      continue;
    }
    for (const name of readdirSync(folder).sort()) {
      const directory = join(folder, name);
      if (directory === candidates[0]?.directory) continue;
      candidates.push({ directory, config: await findConfigOf(directory) });
    }
  }
  const targets: Target[] = [];
  for (const target of candidates.filter(({ directory }) => existsSync(directory))) {
    const { directory: path, config } = target;
    if (!isRealFolder(path)) left.push(describeKeptPath(path));
    else if (!config && isUnusedCopy(path)) left.push({ path, reason: COPY_REASON });
    else targets.push(target);
  }
  return { targets, left };
}

/** A missing or invalid config must not prevent a fresh start. */
async function findConfigOf(directory: string): Promise<Config | undefined> {
  const path = resolve(directory, '..', '..', `${basename(directory)}.json`);
  const config = await loadConfig(path, undefined, undefined, addPortDefault).catch(() => undefined);
  return config?.dataDir === directory ? config : undefined;
}

/** A copy that no config uses is probably a backup. See `replaceInodeMarker`. */
function isUnusedCopy(directory: string): boolean {
  // An embedded peer uses such a directory without a config file.
  if (NAME_FROM_PORT.test(basename(directory))) return false;
  const marker = readdirSync(directory).find((name) => name.startsWith(INODE_MARKER_PREFIX));
  if (marker === undefined) return false;
  const [recorded] = marker.slice(INODE_MARKER_PREFIX.length).split('@');
  return recorded !== String(lstatSync(join(directory, marker), { bigint: true }).ino);
}
