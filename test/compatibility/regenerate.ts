/** `npm run generate -- golden [--release <commit>]`. See "Change a format" in CONTRIBUTING.md. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { resolveBase } from '../../bench/harness/base-commit.ts';
import { takeBackup } from '../tools/backup.ts';
import { buildCommit } from './build-release.ts';
import { freezeRelease } from './freeze-release.ts';
import {
  CURRENT_FORMATS,
  digestGoldenFiles,
  type FormatName,
  GOLDEN,
  isReleased,
  listGolden,
  locateFrozen,
  readReleases,
  REPOSITORY,
} from './golden-files.ts';
import { buildMessageSamples } from './message-samples.ts';
import { describeBackup } from './sample-backup.ts';
import { describeRecords, listStoredFields, writeSampleStore } from './sample-store.ts';

const writeJson = (path: string, value: unknown): void =>
  writeFileSync(path, `${JSON.stringify(value, null, 2)}\n`);

/** Writes one item per line, so that a diff shows which sample has changed. */
const writeList = (path: string, items: readonly unknown[]): void =>
  writeFileSync(path, `[\n${items.map((item) => JSON.stringify(item)).join(',\n')}\n]\n`);

/** Writes the samples of each format into the subfolder with its name. */
async function writeSamples(scratch: string): Promise<void> {
  for (const name of Object.keys(CURRENT_FORMATS)) mkdirSync(join(scratch, name));
  writeList(join(scratch, 'protocol/messages.json'), buildMessageSamples());
  const dataDir = join(scratch, 'store');
  const peer = await writeSampleStore(dataDir, join(scratch, 'other'));
  const backup = await takeBackup(peer).finally(() => peer.close());
  writeFileSync(join(scratch, 'backup/sample.backup'), backup);
  writeJson(join(scratch, 'backup/content.json'), await describeBackup(backup));
  cpSync(dataDir, join(scratch, 'log/data'), {
    recursive: true,
    filter: (path) => !path.endsWith('.gitignore'),
  });
  writeList(join(scratch, 'log/records.json'), describeRecords(dataDir));
  writeList(join(scratch, 'log/fields.json'), listStoredFields());
}

/** Replaces the golden files of all unreleased versions. Returns one line for each format. */
export async function regenerate(folder: string): Promise<string[]> {
  const releases = readReleases(folder);
  const scratch = mkdtempSync(join(tmpdir(), 'rumeur-golden-'));
  try {
    await writeSamples(scratch);
    const formats = Object.entries(CURRENT_FORMATS) as [FormatName, number][];
    return formats.map(([name, version]) => {
      if (isReleased(name, version, releases)) {
        return `${name}-${version}: released, so not overwritten. To change the format, raise its version`;
      }
      for (const [goldenVersion, path] of listGolden(name, folder)) {
        if (!isReleased(name, goldenVersion, releases)) rmSync(path, { recursive: true });
      }
      cpSync(join(scratch, name), join(folder, `${name}-${version}`), { recursive: true });
      return `${name}-${version}: written`;
    });
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Freezes the samples of the current version, as `commit` writes them. */
async function recordRelease(commit: string): Promise<void> {
  const build = buildCommit(resolveBase(REPOSITORY, commit));
  const { VERSION: version } = await build.load('index');
  if (version in readReleases()) throw new Error(`${version} is already released`);
  for (const [name, format] of Object.entries(CURRENT_FORMATS)) {
    if (existsSync(join(GOLDEN, `${name}-${format}`))) continue;
    throw new Error(`${name}-${format} has no golden files: run without --release first`);
  }
  await freezeRelease(build, locateFrozen(version));
  const digest = digestGoldenFiles(version, CURRENT_FORMATS);
  const release = { commit: basename(build.folder), ...CURRENT_FORMATS, digest };
  writeJson(join(GOLDEN, 'released.json'), { ...readReleases(), [version]: release });
}

export async function main(args: string[]): Promise<number> {
  const options = { release: { type: 'string' }, help: { type: 'boolean', short: 'h' } } as const;
  const { release, help } = parseArgs({ args, options }).values;
  if (help) {
    console.log('golden [--release <commit>]: with --release, freezes the samples that this commit writes');
  } else if (release === undefined) {
    const report = await regenerate(GOLDEN);
    console.log(report.join('\n'));
  } else {
    await recordRelease(release);
  }
  return 0;
}
