import { afterEach, beforeEach, expect, test } from '@jest/globals';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createBackupName, parseBackupName } from '../../../../src/backup/targets/backup-name.ts';
import { listBackups, openDestination, openSource } from '../../../../src/backup/targets/locations.ts';
import { streamBytes } from '../../../tools/backup.ts';

const testWithFileModes = process.platform === 'win32' ? test.skip : test;
/** Windows does not let an ordinary user create a symbolic link. */
const testWithSymlinks = process.platform === 'win32' ? test.skip : test;

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rumeur-targets-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const readPermissions = (path: string): number => statSync(path).mode & 0o777;

const addBackup = (cluster: string, createdAt: number): void =>
  writeFileSync(join(folder, createBackupName({ cluster, createdAt })), `${cluster} ${createdAt}`);

test('a backup in a new directory is listed, and readable twice', async () => {
  const directory = join(folder, 'a/b/');
  const destination = await openDestination(directory, 'shop');
  const location = await destination.write(streamBytes('data'));
  expect(await listBackups(directory)).toMatchObject([{ location, cluster: 'shop', size: 4 }]);
  const source = await openSource(location);
  expect(await text(source.read())).toBe('data');
  expect(await text(source.read())).toBe('data');
});

testWithFileModes('a backup in a new directory is private', async () => {
  const destination = await openDestination(join(folder, 'a/b/'));
  const location = await destination.write(streamBytes('data'));
  expect(readPermissions(location)).toBe(0o600);
  expect(readPermissions(join(folder, 'a'))).toBe(0o700);
  expect(readPermissions(join(folder, 'a/b'))).toBe(0o700);
});

testWithFileModes('a backup that replaces a readable file is private', async () => {
  const file = join(folder, 'nightly');
  writeFileSync(file, 'old', { mode: 0o644 });
  const destination = await openDestination(file);
  await destination.write(streamBytes('a private key'));
  expect(readPermissions(file)).toBe(0o600);
});

test('a failed write keeps the existing file and leaves no other', async () => {
  const file = join(folder, 'nightly');
  writeFileSync(file, 'old');
  async function* fail(): AsyncGenerator<Uint8Array> {
    yield* streamBytes('new');
    throw new Error('the peer stopped');
  }
  const destination = await openDestination(file);
  await expect(destination.write(fail())).rejects.toThrow('the peer stopped');
  expect(readdirSync(folder)).toEqual(['nightly']);
  expect(readFileSync(file, 'utf8')).toBe('old');
});

test('a directory means its newest backup, and never that of an arbitrary cluster', async () => {
  writeFileSync(join(folder, 'notes.backup'), '');
  await expect(openSource(folder)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  for (const time of [2000, 3000, 1000]) addBackup('shop', time);
  const newest = await openSource(folder);
  expect(await text(newest.read())).toBe('shop 3000');
  addBackup('blog', 4000);
  await expect(openSource(folder)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  const newestOfShop = await openSource(folder, 'shop');
  expect(await text(newestOfShop.read())).toBe('shop 3000');
});

test('a name records any cluster name without leaving the directory', () => {
  const parts = { cluster: '../é -1', createdAt: 1_798_000_000_123, series: '0123abcd' };
  expect(createBackupName(parts)).not.toContain('/');
  expect(parseBackupName(createBackupName(parts))).toEqual(parts);
});

const DAY_MS = 86_400_000;

test('a backup from the future is taken only by its full path', async () => {
  addBackup('shop', Date.now() + DAY_MS);
  addBackup('shop', Date.now());
  const backups = await listBackups(folder);
  const [present = '', future = ''] = backups.map(({ location }) => location);
  await expect(openSource(folder)).rejects.toMatchObject({
    code: 'CLOCK_DRIFT',
    message: expect.stringContaining(future),
    hint: expect.stringContaining(present),
  });
  expect((await openSource(future)).location).toBe(future);
});

test('a backup with an earlier date that was stored last causes a warning', async () => {
  addBackup('shop', DAY_MS);
  addBackup('shop', 2 * DAY_MS);
  expect((await openSource(folder)).warning).toBeUndefined();
  const backups = await listBackups(folder);
  const [earlier = '', later = ''] = backups.map(({ location }) => location);
  utimesSync(later, 1, 1);
  expect((await openSource(folder)).warning).toContain(`${earlier} was stored after it`);
});

testWithSymlinks('an unreadable backup does not make an older one the newest', async () => {
  addBackup('shop', 1000);
  const loop = join(folder, createBackupName({ cluster: 'shop', createdAt: 2000 }));
  symlinkSync(loop, loop);
  await expect(openSource(folder)).rejects.toThrow(`cannot read ${loop}`);
});
