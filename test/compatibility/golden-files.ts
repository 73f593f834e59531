/** The location of the golden files, and the rule that protects those of a released version. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { BACKUP_FORMAT } from '../../src/backup/format/blocks.ts';
import { PROTOCOL_MAX } from '../../src/protocol/limits.ts';
import { LOG_FORMAT } from '../../src/storage/metadata/metadata-records.ts';
import { CLI } from '../tools/test-peer.ts';

export const REPOSITORY = dirname(CLI);
export const GOLDEN = join(REPOSITORY, 'test/compatibility/golden');

export const CURRENT_FORMATS = { protocol: PROTOCOL_MAX, log: LOG_FORMAT, backup: BACKUP_FORMAT };
export type FormatName = keyof typeof CURRENT_FORMATS;

interface Release extends Record<FormatName, number> {
  readonly commit: string;
  /** The result of `digestGoldenFiles` at the time of the release. */
  readonly digest: string;
}
export type Releases = Record<string, Release>;

const CONSTANTS = { protocol: 'PROTOCOL_MAX', log: 'LOG_FORMAT', backup: 'BACKUP_FORMAT' };

export const readJson = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'));

/** Returns the format versions of each release, oldest release first. */
export const readReleases = (folder = GOLDEN): Releases =>
  readJson(join(folder, 'released.json')) as Releases;

export const isReleased = (name: FormatName, version: number, releases = readReleases()): boolean =>
  Object.values(releases).some((formats) => formats[name] >= version);

/** Returns the version and the folder of each set of golden files of a format. */
export const listGolden = (name: FormatName, folder = GOLDEN): [version: number, folder: string][] =>
  readdirSync(folder)
    .filter((entry) => entry.startsWith(`${name}-`))
    .map((entry) => [Number(entry.slice(name.length + 1)), join(folder, entry)]);

/** Returns the folder with the samples that a release has written. */
export const locateFrozen = (version: string): string => join(GOLDEN, `release-${version}`);

/** Hashes the name and the bytes of each golden file of a release. */
export function digestGoldenFiles(version: string, formats: Record<FormatName, number>): string {
  const names = Object.keys(CURRENT_FORMATS) as FormatName[];
  const folders = [locateFrozen(version), ...names.map((name) => join(GOLDEN, `${name}-${formats[name]}`))];
  const hash = createHash('sha256');
  for (const folder of folders) {
    const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
    for (const path of paths.map((native) => native.replaceAll(sep, '/')).sort()) {
      const file = join(folder, path);
      if (statSync(file).isFile()) hash.update(path).update(readFileSync(file));
    }
  }
  return hash.digest('hex');
}

/** Runs assertions. If they fail, adds the instructions for a contributor who has changed the format. */
export async function explainFailure(name: FormatName, check: () => unknown): Promise<void> {
  try {
    await check();
  } catch (cause) {
    const version = CURRENT_FORMATS[name];
    const regenerate = 'run `npm run generate -- golden`';
    const action = isReleased(name, version)
      ? `Version ${version} is released. Keep reading it, raise ${CONSTANTS[name]}, and ${regenerate}`
      : `Version ${version} is not released. If the change is intended, ${regenerate}`;
    const guide = 'See "Change a format" in CONTRIBUTING.md.';
    const advice = `The ${name} format differs from its golden files. ${action}.`;
    throw new Error(`${advice} ${guide}\n\n${(cause as Error).message}`, { cause });
  }
}
