import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/markdown.js';
import { NEXT_VERSION } from '../tools/next-version.js';

type Ranges = Readonly<Record<string, string>>;

interface Manifest {
  readonly version: string;
  readonly exports: Readonly<Record<string, unknown>>;
  readonly dependencies: Ranges;
  readonly peerDependencies: Ranges;
  readonly peerDependenciesMeta: Readonly<Record<string, object>>;
}

const readManifest = (...folders: string[]): Manifest =>
  JSON.parse(readFileSync(join(ROOT, ...folders, 'package.json'), 'utf8')) as Manifest;

const manifest = readManifest();
const guide = readFileSync(join(ROOT, 'docs/guides/without-redis.md'), 'utf8');
const rows = [...guide.matchAll(/^\| `rumeur(\/\S+)` \| `(\S+)` \| `(\S+)` \|$/gm)].map(
  ([, path = '', library = '', range = '']) => ({ subpath: `.${path}`, library, range }),
);

test('the guide lists a version range for each adapter', () => {
  const adapters = Object.entries(manifest.exports)
    .filter(([, files]) => JSON.stringify(files).includes('/integrations/'))
    .map(([subpath]) => subpath);
  expect(rows.map(({ subpath }) => subpath).sort()).toEqual(adapters.sort());
});

test.each(rows)('package.json declares $library $range', ({ library, range }) => {
  expect(manifest.peerDependencies[library] ?? manifest.dependencies[library]).toBe(range);
});

test.each(rows)('the tests run a version of $library in $range', ({ library, range }) => {
  const tested = library === 'next' ? NEXT_VERSION : readManifest('node_modules', library).version;
  // A range must stay within one major version, because the tests run only one.
  expect(range).toMatch(/^[~^][1-9]\d*\.\d+\.\d+$/);
  const lowest = range.slice(1);
  const fixedParts = range.startsWith('~') ? 2 : 1;
  expect(tested.split('.', fixedParts)).toEqual(lowest.split('.', fixedParts));
  expect(tested.localeCompare(lowest, 'en', { numeric: true })).toBeGreaterThanOrEqual(0);
});

test('npm installs no peer dependency', () => {
  for (const name of Object.keys(manifest.peerDependencies)) {
    expect(manifest.peerDependenciesMeta[name]).toEqual({ optional: true });
  }
});
