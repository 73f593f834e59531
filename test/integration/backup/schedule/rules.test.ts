import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { BackupHeader } from '../../../../src/backup/format/header.ts';
import { writeBackup } from '../../../../src/backup/format/write-backup.ts';
import { createBackupName } from '../../../../src/backup/targets/backup-name.ts';
import { BackupSeries } from '../../../../src/backup/targets/backup-series.ts';
import { DirectoryTarget } from '../../../../src/backup/targets/directory-target.ts';
import type { StoreView } from '../../../../src/replica/state/store-interface.ts';
import { getDelayMs, isDue, readRecords } from '../../../../src/services/backup/schedule/schedule-state.ts';
import { createHeader } from '../../../tools/backup.ts';

const HOUR_MS = 3_600_000;

describe('the schedule', () => {
  const self = { peer: 'a', isTemporary: false, canStore: true, startedAt: 0, everyMs: HOUR_MS, leaseMs: 10 };
  const success = { peer: 'a', at: 100, isEmpty: false };
  const failure = { peer: 'a', at: 200, message: '' };

  test('is due at once, and then one interval after the last good backup, even if its pruning failed', () => {
    expect(isDue({}, self, 0)).toBe(true);
    const dueAt = success.at + HOUR_MS;
    expect(isDue({ success, failure }, self, dueAt - 1)).toBe(false);
    expect(isDue({ success, failure }, self, dueAt)).toBe(true);
  });

  test("waits for another peer's lease to expire, but not for its own", () => {
    const lease = { peer: 'b', at: 100 };
    const expiresAt = lease.at + self.leaseMs;
    expect(isDue({ lease }, self, expiresAt - 1)).toBe(false);
    expect(isDue({ lease }, self, expiresAt)).toBe(true);
    expect(isDue({ lease: { peer: 'a', at: 100 } }, self, 100)).toBe(true);
  });

  test('retries after five minutes, or after a restart', () => {
    const retryAt = failure.at + 5 * 60_000;
    expect(isDue({ failure }, self, retryAt - 1)).toBe(false);
    expect(isDue({ failure }, self, retryAt)).toBe(true);
    expect(isDue({ failure }, { ...self, startedAt: 201 }, 201)).toBe(true);
  });

  test('prefers the last successful peer, then another after a failure, and temporary peers last', () => {
    const peers = [self, { ...self, peer: 'b' }, { ...self, peer: 'c', isTemporary: true }];
    // A peer waits one lease (10 ms) if it is not preferred, and two more if it is temporary.
    expect(peers.map((peer) => getDelayMs({ success }, peer))).toEqual([0, 10, 30]);
    expect(peers.map((peer) => getDelayMs({ success, failure }, peer))).toEqual([10, 0, 20]);
    const afterTemporaryPeer = { success: { ...success, peer: 'c' } };
    expect(peers.map((peer) => getDelayMs(afterTemporaryPeer, peer))).toEqual([10, 10, 20]);
  });

  test('a peer with a full heap goes after all healthy peers, even if it took the last backup', () => {
    const lastHealthyMs = getDelayMs({ success }, { ...self, peer: 'c', isTemporary: true });
    expect(getDelayMs({ success }, { ...self, canStore: false })).toBeGreaterThan(lastHealthyMs);
  });

  test('ignores malformed records and records from the future', () => {
    const stored: Record<string, unknown> = {
      'backup:lease': [],
      'backup:success': success,
      'backup:failure': failure,
    };
    const view = { get: (_: string, key: string) => [{ value: JSON.stringify(stored[key]) }] };
    const now = failure.at - 1;
    expect(readRecords(view as unknown as StoreView, now)).toEqual({ success });
  });
});

describe('a series', () => {
  const OWN = '0000aaaa';
  let folder: string;
  let series: BackupSeries;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'rumeur-series-'));
    series = new BackupSeries(new DirectoryTarget(folder), 'shop', OWN);
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  const nameAt = (createdAt: number, id = OWN, cluster = 'shop'): string =>
    createBackupName({ cluster, createdAt, series: id });
  const create = (...names: string[]): void => names.forEach((name) => writeFileSync(join(folder, name), ''));
  const expectFiles = (...names: string[]): void => expect(readdirSync(folder).sort()).toEqual(names.sort());

  test('prunes only its own oldest backups, and never the one just added', async () => {
    const manual = createBackupName({ cluster: 'shop', createdAt: 0 });
    const foreign = [manual, nameAt(0, '0000bbbb'), nameAt(0, OWN, 'blog'), `${nameAt(0)}.copy`, 'notes'];
    const added = nameAt(1);
    const newest = nameAt(4);
    create(...foreign, added, nameAt(2), nameAt(3), newest);
    const keepCount = 2;
    await series.deleteOldest({ name: added, header: createHeader() }, keepCount);
    expectFiles(...foreign, added, newest);
  });

  test('neither deletes nor counts a backup from the future', async () => {
    const added = nameAt(3);
    const kept = [nameAt(2), added, nameAt(HOUR_MS)];
    create(nameAt(1), ...kept);
    const keepCount = 2;
    const now = 3;
    await series.deleteOldest({ name: added, header: createHeader() }, keepCount, now);
    expectFiles(...kept);
  });

  test('keeps the newest backup with everything that the added one lacks', async () => {
    const store = async (createdAt: number, header: BackupHeader): Promise<string> => {
      const name = nameAt(createdAt);
      writeFileSync(join(folder, name), await buffer(writeBackup(header, [])));
      return name;
    };
    const unreachable = ['shop'];
    await store(1, createHeader(['a']));
    const confirmed = await store(2, createHeader(['a']));
    await store(3, createHeader(['a'], { unreachable }));
    const complete = await store(4, createHeader(['a'], { unreachable }));
    const lastWithB = await store(5, createHeader(['b'], { unconfirmed: ['a'] }));
    const header = createHeader([], { unconfirmed: ['a', 'b'] });
    await store(6, header);
    // An empty file is a damaged backup.
    create(nameAt(7));
    const name = await store(8, header);
    await series.deleteOldest({ name, header }, 1);
    expectFiles(confirmed, complete, lastWithB, name);
  });

  test('removes only stale partial files of its cluster', async () => {
    const toPartial = (name: string): string => `.${name}.01234567.tmp`;
    const now = 48 * HOUR_MS;
    // The age limit of one hour applies to this series. Files of another series are kept for longer.
    const recent = [nameAt(now - HOUR_MS), nameAt(now - 2 * HOUR_MS, '0000bbbb')];
    const kept = [...recent, nameAt(0, OWN, 'blog'), 'notes'].map(toPartial);
    const stale = [nameAt(now - 2 * HOUR_MS), nameAt(0, '0000bbbb'), nameAt(2 * now)].map(toPartial);
    create(...kept, ...stale);
    await series.removePartial(now, HOUR_MS);
    expectFiles(...kept);
  });

  test('rejects and removes a backup that fails verification', async () => {
    const added = series.add(0, Readable.from([Buffer.alloc(100)]), (bytes) => bytes);
    await expect(added).rejects.toMatchObject({ code: 'BACKUP_INVALID' });
    expectFiles();
  });
});
