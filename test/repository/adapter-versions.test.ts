import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { NEWEST, OLDEST } from '../system/package/library-versions.ts';
import { readPage, ROOT } from '../tools/markdown.ts';
import { NEXT_VERSION } from '../tools/next-version.ts';

type Manifest = Record<'exports' | 'peerDependencies' | 'peerDependenciesMeta', Record<string, unknown>>;

const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
const { text } = readPage('docs/reference/adapters.md');

test('the reference lists the versions for each adapter', () => {
  const adapters = Object.entries(manifest.exports).filter(([, files]) =>
    JSON.stringify(files).includes('/integrations/'),
  );
  for (const [subpath] of adapters) expect(text).toContain(`| \`rumeur${subpath.slice(1)}\` |`);
});

test.each(Object.entries({ ...OLDEST, next: NEXT_VERSION }))(
  'the reference lists the oldest and the tested version of %s',
  (library, oldest) => {
    expect(text).toContain(`| \`${library}\` | ${oldest} | ${NEWEST[library] ?? oldest} |`);
  },
);

test.each(Object.entries(manifest.peerDependencies))(
  'npm neither installs nor restricts %s',
  (name, range) => {
    expect(range).toBe('*');
    expect(manifest.peerDependenciesMeta[name]).toEqual({ optional: true });
  },
);
