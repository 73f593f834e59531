/** A device goes on, and tells its application, when the peers or the browser lose data or have no room. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { deleteDB } from 'idb';
import { type Database, type FeedOptions, RumeurError } from '../../../src/index.ts';
import type { LocalBucket } from '../../../src/local/index.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  addCounts,
  BUCKET,
  fixture,
  getDatabaseName,
  goOfflineWith,
  listRejected,
  open,
  openOffline,
  peer,
  read,
  type SendBatch,
  toKey,
} from './copies.ts';
import { fillStorage, onNextRead } from './fake-browser.ts';
import { synced, waitForError } from './wait-for.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

/** Opens the copy with a client whose feeds from a cursor start at the result of `resume` instead. */
function openResuming(resume: () => string): Promise<LocalBucket> {
  const db = peer.session();
  const changes = (options: FeedOptions): unknown =>
    db.changes({ ...options, since: options.since === 'start' ? 'start' : resume() });
  return open({
    connect: () => Promise.resolve({ ...db, changes, close: () => Promise.resolve() } as Database),
  });
}

describe('a bucket that has lost its history', () => {
  async function goOfflineAndChange(): Promise<void> {
    const offline = await goOfflineWith({ kept: 1, gone: 2, older: 3 });
    await offline.set(toKey('pending'), 4);
    await offline.close();
    await peer.delete(toKey('gone'), BUCKET);
    await peer.set(toKey('older'), 0, BUCKET);
  }

  const expire = (reason: string) => (): never => {
    throw new RumeurError('CURSOR_EXPIRED', 'expired', { details: { reason } });
  };

  test.each(['rollback', 'behind'])('a device lists the values that it loses (%s)', async (reason) => {
    await goOfflineAndChange();
    const local = await synced(await openResuming(expire(reason)));
    expect(listRejected(local).sort()).toEqual(['LOST gone', 'LOST older']);
    expect(local.get(toKey('gone'))).toBeUndefined();
    expect(await read('pending')).toBe(4);
    await local.close();

    const reloaded = await open();
    for (const { changes } of reloaded.getSnapshot().rejected) await reloaded.batch(changes);
    await synced(reloaded);
    expect(await read('gone')).toBe(2);
    expect(await read('older')).toBe(3);
  });

  test('a cursor that is only old loses nothing', async () => {
    await goOfflineAndChange();
    expect(listRejected(await synced(await openResuming(expire('collected'))))).toEqual([]);
  });

  test('a device lists its values if the bucket was created again', async () => {
    const other = await fixture.open('other');
    const create = (): Promise<unknown> => other.createBucket('todos', { policy: 'leader', voters: 1 });
    await create();
    const local = await open({ connect: () => Promise.resolve(other.session()) });
    await local.set(toKey('a'), 1);
    await synced(local);
    await other.deleteBucket('todos');
    await create();
    await eventually('the value is listed', () => listRejected(local).length > 0);
    expect(listRejected(local)).toEqual(['LOST a']);
  });

  test('a device downloads everything if the feed never explains a failed upload', async () => {
    const offline = await goOfflineWith({ gone: 1 });
    await offline.set(toKey('gone'), 2);
    await offline.set(toKey('pending'), 3);
    await offline.close();
    await peer.delete(toKey('gone'), BUCKET);
    const local = await synced(await openResuming(() => 'now'));
    expect(listRejected(local)).toEqual(['LOST gone', 'CONFLICT gone']);
    expect(await read('pending')).toBe(3);
  }, 30_000);
});

describe('a full storage', () => {
  const COUNT = 450;

  /** The queue needs three uploads, and the first one rejects a write. */
  async function fillQueue(): Promise<void> {
    const offline = await goOfflineWith({ n: 0, contested: 0 });
    await offline.delete(toKey('contested'));
    await Promise.all(Array.from({ length: COUNT }, (_, i) => offline.set(toKey('n'), i + 1)));
    await offline.close();
    await peer.set(toKey('contested'), 1, BUCKET);
    await peer.set(toKey('n'), 1000, BUCKET);
  }

  test('uploads each write once, deletes it, and stores the rows when there is room', async () => {
    await fillQueue();
    const makeRoom = fillStorage();
    const local = await synced(await open({ resolve: addCounts }));
    await waitForError(local, 'DISK_FULL');
    expect(await read('n')).toBe(1000 + COUNT);
    expect(local.get(toKey('n'))).toBe(1000 + COUNT);
    expect(listRejected(local)).toEqual(['CONFLICT contested']);
    await expect(local.set(toKey('more'), 1)).rejects.toMatchObject({ code: 'DISK_FULL' });

    makeRoom();
    await local.set(toKey('more'), 1);
    await synced(local);
    await eventually('the error has gone', () => local.getSnapshot().error === undefined);
    await local.close();
    const reloaded = await openOffline();
    expect(reloaded.getSnapshot().pending).toBe(0);
    expect(reloaded.get(toKey('n'))).toBe(1000 + COUNT);
    expect(listRejected(reloaded)).toEqual(['CONFLICT contested']);
  });

  test('a reload in the middle repeats no write, and forgets no rejection', async () => {
    await fillQueue();
    fillStorage();
    let uploads = 0;
    const sendTwo: SendBatch = (_, send) =>
      ++uploads <= 2 ? send() : Promise.reject(new RumeurError('OVERLOADED', 'busy'));
    const first = await open({ resolve: addCounts }, sendTwo);
    await waitForError(first, 'OVERLOADED');
    await first.close();
    const offline = await openOffline();
    expect(offline.getSnapshot().pending).toBeLessThan(100);
    await offline.close();

    const second = await synced(await open({ resolve: addCounts }));
    expect(await read('n')).toBe(1000 + COUNT);
    expect(listRejected(second)).toEqual(['CONFLICT contested']);
  });

  test('another tab takes over without repeating a write', async () => {
    await fillQueue();
    const makeRoom = fillStorage();
    const waiting = await open({ resolve: addCounts }, () => new Promise(() => undefined));
    const syncing = await synced(await open({ resolve: addCounts }));
    await syncing.close();
    makeRoom();
    await synced(waiting);
    expect(await read('n')).toBe(1000 + COUNT);
    expect(listRejected(waiting)).toEqual(['CONFLICT contested']);
  });
});

test('an open tab lists the pending writes that the browser has evicted', async () => {
  const local = await openOffline();
  const id = await local.set(toKey('a'), 1);
  await deleteDB(getDatabaseName());
  await local.set(toKey('b'), 2);
  expect(local.getSnapshot().rejected).toEqual([
    { id, code: 'EVICTED', changes: [{ key: toKey('a'), value: 1 }] },
  ]);
  await local.dismiss(id);
  expect(listRejected(local)).toEqual([]);
});

test('a tab that is frozen inside a transaction gives it up, and saves its write when it resumes', async () => {
  const document = new EventTarget();
  Object.assign(globalThis, { document });
  const frozen = await openOffline().finally(() => Reflect.deleteProperty(globalThis, 'document'));
  const shown = await openOffline();
  await waitForError(frozen, 'PEER_UNREACHABLE');
  const hasFrozen = Promise.withResolvers<unknown>();
  onNextRead(() => hasFrozen.resolve(document.dispatchEvent(new Event('freeze'))));
  const saved = frozen.set(toKey('k'), 'frozen');
  await hasFrozen.promise;
  await shown.set(toKey('other'), 'shown');
  expect(shown.getSnapshot().pending).toBe(1);
  document.dispatchEvent(new Event('resume'));
  await saved;
  expect(frozen.getSnapshot().pending).toBe(2);
});
