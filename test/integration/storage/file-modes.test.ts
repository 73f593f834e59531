import { afterEach, expect, test } from '@jest/globals';
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { AtomicFile } from '../../../src/backup/targets/atomic-file.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import { newId } from '../../../src/runtime/new-id.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';

const testWithModes = process.platform === 'win32' ? test.skip : test;

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const readMode = (path: string): number => statSync(path).mode & 0o7777;

function listPaths(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return [directory, ...names.map((name) => join(directory, name))];
}

/** Leaves out the socket of the lock, which has no content. */
const listExposed = (directory: string): string[] =>
  listPaths(directory).filter((path) => !statSync(path).isSocket() && (readMode(path) & 0o077) !== 0);

function expose(directory: string): void {
  for (const path of listPaths(directory)) chmodSync(path, statSync(path).isFile() ? 0o644 : 0o755);
}

async function writeAndClose(dataDir: string, config = {}): Promise<void> {
  const peer = await fixture.openWith({ dataDir, ...config });
  await peer.set('reset-link', 'secret');
  await peer.close();
}

testWithModes.each([
  ['an open peer', {}],
  ['a secure peer', SECURE],
])('everything that %s writes is private', async (_, config) => {
  const parent = join(fixture.folder, '.rumeur');
  const peer = await fixture.openWith({ dataDir: join(parent, 'one'), ...config });
  await peer.set('reset-link', 'secret');
  expect(listExposed(parent)).toEqual([]);
  await peer.close();
  expect(listExposed(parent)).toEqual([]);
});

testWithModes('a start makes an existing data directory private, and the store stays untouched', async () => {
  const dataDir = join(fixture.folder, 'data');
  await writeAndClose(dataDir, SECURE);
  expose(dataDir);
  await writeAndClose(dataDir, SECURE);
  expect(listExposed(dataDir)).toEqual([]);
  const readable = await openStore({ directory: dataDir, newId });
  const store = fixture.track(await readable.begin());
  expect(store.provenance).toBe('untouched');
});

testWithModes("in a folder with the user's files, only the files of the store change", async () => {
  await writeAndClose(fixture.folder);
  mkdirSync(join(fixture.folder, 'shared'));
  const ownPaths = [fixture.write('shared/logo.svg', '<svg/>'), fixture.write('error.log', 'none')];
  expose(fixture.folder);
  await writeAndClose(fixture.folder);
  const exposed = listExposed(fixture.folder);
  expect(exposed).toEqual(
    expect.arrayContaining([fixture.folder, join(fixture.folder, 'shared'), ...ownPaths]),
  );
  const exposedFiles = exposed.filter((path) => statSync(path).isFile());
  expect(exposedFiles.filter((path) => readFileSync(path).includes('secret'))).toEqual([]);
});

testWithModes('a volume that Kubernetes has given to a group keeps its mode', async () => {
  const dataDir = fixture.createFolder();
  chmodSync(dataDir, 0o2775);
  await writeAndClose(dataDir);
  expect(readMode(dataDir)).toBe(0o2775);
  expect(listExposed(dataDir)).toEqual([dataDir]);
});

testWithModes.each(['new', 'existing', 'link'])('an output file is private: %s', async (name) => {
  chmodSync(fixture.folder, 0o755);
  chmodSync(fixture.write('existing', 'old'), 0o644);
  symlinkSync('missing', join(fixture.folder, 'link'));
  const path = join(fixture.folder, name);
  const file = await AtomicFile.create(path);
  await file.write('secret');
  await file.finish();
  expect(readMode(path)).toBe(0o600);
  expect(readMode(fixture.folder)).toBe(0o755);
});
