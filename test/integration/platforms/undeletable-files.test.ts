/** Windows refuses to delete a file while a virus scanner or a sync client has it open. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import fs from 'node:fs';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { createHeader } from '../../tools/backup.ts';

const refusal: { names: RegExp | undefined; code: string } = { names: undefined, code: '' };

function checkDeletable(path: string): void {
  const { names, code } = refusal;
  if (names?.test(basename(path))) throw Object.assign(new Error(`${code}: unlink ${path}`), { code });
}

jest.unstable_mockModule('node:fs', () => ({
  ...fs,
  default: fs,
  unlinkSync(path: string) {
    checkDeletable(path);
    fs.unlinkSync(path);
  },
}));
jest.unstable_mockModule('node:fs/promises', () => ({
  ...fs.promises,
  async rm(path: string, options?: fs.RmOptions) {
    checkDeletable(path);
    await fs.promises.rm(path, options);
  },
}));
const os = await import('node:os');
let temporaryFolder = os.tmpdir();
jest.unstable_mockModule('node:os', () => ({ ...os, tmpdir: () => temporaryFolder }));

const { KeySorter } = await import('../../../cli/bulk-load/key-sorter.ts');
const { spoolToFile } = await import('../../../cli/import-export/files.ts');
const { createBackupName } = await import('../../../src/backup/targets/backup-name.ts');
const { BackupSeries } = await import('../../../src/backup/targets/backup-series.ts');
const { DirectoryTarget } = await import('../../../src/backup/targets/directory-target.ts');
const { newId } = await import('../../../src/runtime/new-id.ts');
const { measureDisk } = await import('../../../src/services/diagnostics/measure-disk.ts');
const { DiskFileSystem } = await import('../../../src/storage/log/disk-file-system.ts');
const { FileRemovedError } = await import('../../../src/storage/log/file-system.ts');
const { verifyStore } = await import('../../../src/storage/offline-maintenance.ts');
const { compactStore } = await import('../../tools/compact-store.ts');
const { discardPartialRestore, setRestoreMarker } = await import('../../../src/storage/restore-marker.ts');
const { PeerFixture, SECURE } = await import('../../tools/peer-fixture.ts');

let fixture: InstanceType<typeof PeerFixture>;
let folder: string;
beforeEach(() => {
  fixture = new PeerFixture();
  folder = fixture.folder;
  temporaryFolder = folder;
  refusal.code = 'EBUSY';
});
afterEach(async () => {
  refusal.names = undefined;
  temporaryFolder = os.tmpdir();
  await fixture.close();
});

describe('an obsolete segment', () => {
  let disk: InstanceType<typeof DiskFileSystem>;
  beforeEach(() => {
    fs.writeFileSync(join(folder, '1.log'), 'old');
    disk = new DiskFileSystem(folder);
    // This opens the file.
    disk.identify('1.log');
  });
  afterEach(() => disk.close());

  test('can be removed twice, because Windows may list it until it is closed', () => {
    disk.remove(['1.log']);
    disk.remove(['1.log']);
    expect(disk.list()).toEqual([]);
  });

  test.each(['EBUSY', 'EPERM', 'EACCES'])('stays readable after %s, and is deleted later', (code) => {
    refusal.names = /log/;
    refusal.code = code;
    disk.remove(['1.log']);
    expect(disk.read('1.log', 0, 3).toString()).toBe('old');
    refusal.names = undefined;
    disk.remove([]);
    expect(disk.list()).toEqual([]);
  });

  test('that stays undeletable is emptied, and does not look corrupt to a late reader', () => {
    refusal.names = /log/;
    disk.remove(['1.log']);
    disk.remove([]);
    expect(fs.statSync(join(folder, '1.log')).size).toBe(0);
    expect(() => disk.read('1.log', 0, 3)).toThrow(FileRemovedError);
  });

  test('still reveals a failing disk', () => {
    refusal.names = /log/;
    refusal.code = 'EIO';
    expect(() => disk.remove(['1.log'])).toThrow('EIO');
  });
});

test('a peer restarts and writes beside a leftover segment, and does not read it', async () => {
  const config = { dataDir: folder };
  const segment = join(folder, '1.log');
  refusal.names = /^1\./;
  const first = await fixture.openWith(config);
  await first.set('deleted', 1);
  await first.close();
  const oldContent = fs.readFileSync(segment);
  const second = await fixture.openWith(config);
  await second.delete('deleted');
  await second.close();
  await compactStore(folder, newId);
  expect(fs.statSync(segment).size).toBe(0);
  // The system may also refuse to empty the file.
  fs.writeFileSync(segment, oldContent);

  const third = await fixture.openWith(config);
  expect(await third.get('deleted')).toBeUndefined();
  await third.set('kept', 2);
  await third.close();
  const { problems } = await verifyStore(folder, () => undefined);
  expect(problems).toEqual([]);

  refusal.names = undefined;
  const fourth = await fixture.openWith(config);
  expect(await fourth.get('kept')).toBe(2);
  await fourth.close();
  expect(fs.existsSync(segment)).toBe(false);
});

test('a partial restore stays refused until its log is deleted', async () => {
  fs.writeFileSync(join(folder, '1.log'), '');
  await setRestoreMarker(folder, 'present');
  refusal.names = /log/;
  await expect(discardPartialRestore(folder)).rejects.toMatchObject({ code: 'DISK_FAILED' });
  await expect(fixture.openWith({ dataDir: folder })).rejects.toMatchObject({ code: 'INVALID_STATE' });
});

describe('an undeletable temporary file', () => {
  test('does not stop the first start of a secure peer', async () => {
    refusal.names = /\.(pem|token)\./;
    const peer = await fixture.open('one', SECURE);
    await peer.set('k', 1);
    expect(await peer.get('k')).toBe(1);
  });

  test('is not reported as a disk fault', async () => {
    refusal.names = /flush-test/;
    expect(await measureDisk(folder)).not.toHaveProperty('diskError');
  });

  test('does not fail an import from a pipe', async () => {
    refusal.names = /rumeur-import/;
    const spool = await spoolToFile(Readable.from(['data']));
    await expect(spool.remove()).resolves.toBeUndefined();
  });

  test('does not fail a sort of keys', () => {
    refusal.names = /rumeur-pages/;
    const sorter = new KeySorter(1);
    expect(() => sorter.add('k')).not.toThrow();
    sorter.close();
  });

  test('does not hide why a backup failed', async () => {
    refusal.names = /\.tmp$/;
    const failing: Readable = new Readable({ read: () => failing.destroy(new Error('the peer stopped')) });
    await expect(new DirectoryTarget(folder).write('nightly', failing)).rejects.toThrow('the peer stopped');
  });
});

test('an undeletable old backup is reported, and the other old backups are deleted', async () => {
  const series = '0123abcd';
  const names = [1, 2, 3].map((createdAt) => createBackupName({ cluster: 'shop', createdAt, series }));
  for (const name of names) fs.writeFileSync(join(folder, name), '');
  const [, busy = '', newest = ''] = names;
  refusal.names = new RegExp(busy);
  const backups = new BackupSeries(new DirectoryTarget(folder), 'shop', series);
  const added = { name: newest, header: createHeader() };
  await expect(backups.deleteOldest(added, 1)).rejects.toThrow(busy);
  expect(fs.readdirSync(folder)).toEqual([busy, newest]);
});
