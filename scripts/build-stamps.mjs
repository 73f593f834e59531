// Decides whether dist/ matches the sources. Each stage of the build ends by writing a stamp: a file with the
// hash of its sources. In a clone, cli.js runs this check before every command, so it must stay cheap.
import { existsSync, readdirSync, readFileSync, statSync, unlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
const SOURCE_NAME = /^[^.].*\.(tsx?|[cm]js|css)$/;

/** The command line, the library and the console. */
export const BUNDLES = {
  stamp: 'dist/.bundles-built',
  folders: ['src', 'cli', 'simulator', 'console', 'scripts'],
};
/** The bundles, the types, and the programs of the tests and benchmarks. */
export const FULL_BUILD = { stamp: 'dist/.built', folders: [...BUNDLES.folders, 'bench', 'test'] };

const exists = (path) => existsSync(ROOT + path);
const modifiedAt = (path) => statSync(ROOT + path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

function listFolder(folder) {
  return readdirSync(ROOT + folder, { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return listFolder(path);
    return SOURCE_NAME.test(entry.name) && !path.endsWith('.test.ts') ? [path] : [];
  });
}

const listSources = (folders) => [...SETTINGS.filter(exists), ...folders.filter(exists).flatMap(listFolder)];

function hashSources({ folders }) {
  // Most commands never get here, and need not load this module.
  const { createHash } = createRequire(import.meta.url)('node:crypto');
  const hash = createHash('sha256');
  for (const path of listSources(folders).sort()) hash.update(path).update(readFileSync(ROOT + path));
  return hash.digest('hex');
}

/** @param folders where to look for edits, if a quick answer matters more than a complete one */
export function isCurrent(stage, folders = stage.folders) {
  if (!exists(stage.stamp)) return false;
  const builtAt = modifiedAt(stage.stamp);
  if (listSources(folders).every((source) => modifiedAt(source) <= builtAt)) return true;
  // A newer file can be unchanged: after a copy, a switch of branches, or a ZIP from another time zone.
  return hashSources(stage) === readFileSync(ROOT + stage.stamp, 'utf8');
}

/** On Windows, `rmSync` of some Node.js versions skips a path with an accent (nodejs/node#65578). */
export function removeFile(path) {
  try {
    unlinkSync(path);
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
}

export const removeStamp = (stage) => removeFile(ROOT + stage.stamp);
export const writeStamp = (stage) => writeFileSync(ROOT + stage.stamp, hashSources(stage));
