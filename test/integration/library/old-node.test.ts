import { afterEach, expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { openShared } from '../../../src/index.ts';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
  engines: { node: string };
};
const MIN_VERSION = engines.node.replace('>=', '');
const [MIN_MAJOR = 0, MIN_MINOR = 0] = MIN_VERSION.split('.').map(Number);
const OLD_VERSION = `${MIN_MAJOR}.${MIN_MINOR - 1}.9`;
const REAL_VERSIONS = process.versions;

const fixture = new PeerFixture();
afterEach(async () => {
  setVersions(REAL_VERSIONS);
  await fixture.close();
});

function setVersions(versions: Record<string, string | undefined>): void {
  Object.defineProperty(process, 'versions', { value: { ...REAL_VERSIONS, ...versions } });
}

test.each([
  ['Peer.open', () => fixture.open('one')],
  ['openShared', async () => fixture.track(await openShared({ dataDir: fixture.folder }))],
])('%s refuses an older Node.js before it writes a file', async (_name, open) => {
  setVersions({ node: OLD_VERSION });
  await expect(open()).rejects.toMatchObject({
    code: 'INVALID_STATE',
    message: `a peer needs Node.js ${MIN_VERSION} or later, but this is v${OLD_VERSION}`,
  });
  expect(readdirSync(fixture.folder)).toEqual([]);
});

test('an older major version is refused, whatever its minor version', async () => {
  setVersions({ node: `${MIN_MAJOR - 1}.${MIN_MINOR + 1}.0` });
  await expect(fixture.open('one')).rejects.toMatchObject({ code: 'INVALID_STATE' });
});

test.each([`${MIN_VERSION}.0`, `${MIN_MAJOR + 1}.0.0`])('a peer opens in Node.js %s', async (node) => {
  setVersions({ node });
  await expect(fixture.open('one')).resolves.toMatchObject({ name: 'one' });
});

test('another runtime may imitate an older Node.js', async () => {
  setVersions({ node: OLD_VERSION, deno: '2.9.10' });
  await expect(fixture.open('one')).resolves.toMatchObject({ name: 'one' });
});
