import { expect, test } from '@jest/globals';
import { openDB } from 'idb';
import { LongInteger } from '../../../src/contract/long-integer.ts';
import { RumeurError } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  addCounts,
  BUCKET,
  getDatabaseName,
  goOfflineWith,
  open,
  openOffline,
  peer,
  read,
  type SendBatch,
  toKey,
} from './copies.ts';
import { interruptWrites } from './fake-browser.ts';
import { synced, waitForError } from './wait-for.ts';

test('a write shows at once, survives a restart offline, and uploads in order', async () => {
  const first = await openOffline();
  const writes = [1, 2, 3].map((n) => first.set(toKey('k'), n));
  expect(first.getSnapshot().entries).toEqual([{ key: toKey('k'), value: 3, isPending: true }]);
  await first.close();
  await Promise.all(writes);

  const second = await openOffline();
  await waitForError(second, 'PEER_UNREACHABLE');
  expect(second.getSnapshot()).toMatchObject({ status: 'loading', pending: 3, isPersistent: true });
  await second.close();

  const third = await synced(await open());
  expect(await read('k')).toBe(3);
  expect(third.getSnapshot().entries).toEqual([{ key: toKey('k'), value: 3, isPending: false }]);
});

test('a conflict rejects its whole batch and no other write, until the application insists', async () => {
  const offline = await goOfflineWith({ a: 1 });
  const changes = [
    { key: toKey('a'), value: 2 },
    { key: toKey('b'), value: 2 },
  ];
  const id = await offline.batch(changes);
  await offline.set(toKey('c'), 3);
  await offline.close();
  await peer.set(toKey('a'), 9, BUCKET);

  const local = await synced(await open());
  expect(local.getSnapshot().rejected).toEqual([{ id, code: 'CONFLICT', changes }]);
  expect(await read('b')).toBeUndefined();
  expect(await read('c')).toBe(3);
  await local.batch(changes);
  await local.dismiss(id);
  await synced(local);
  expect(await read('a')).toBe(2);
  expect(local.getSnapshot().rejected).toEqual([]);
});

test('an upload that arrives twice and loses its replies applies once', async () => {
  const offline = await goOfflineWith({ n: 0 });
  await offline.set(toKey('n'), 1);
  await offline.close();
  await peer.set(toKey('n'), 10, BUCKET);
  const sendTwice: SendBatch = async (_, send) => {
    await Promise.allSettled([send(), send()]);
    throw new RumeurError('OUTCOME_UNKNOWN', 'the reply was lost');
  };
  await synced(await open({ resolve: addCounts }, sendTwice));
  expect(await read('n')).toBe(11);
});

test('a refused write is rejected alone', async () => {
  const offline = await openOffline();
  for (const name of ['a', 'k'.repeat(9000), 'b']) await offline.set(toKey(name), 1);
  await offline.close();
  const { entries, rejected } = (await synced(await open())).getSnapshot();
  expect(entries.map(({ key }) => key)).toEqual([toKey('a'), toKey('b')]);
  expect(rejected).toMatchObject([{ code: 'KEY_INVALID' }]);
});

test('a token that may not write pauses the queue, and rejects nothing', async () => {
  let mayWrite = false;
  const local = await open({}, (_, send) =>
    mayWrite ? send() : Promise.reject(new RumeurError('FORBIDDEN', 'no')),
  );
  await Promise.all([local.set(toKey('a'), 1), local.set(toKey('b'), 1)]);
  await waitForError(local, 'FORBIDDEN');
  mayWrite = true;
  await synced(local);
  expect(local.getSnapshot().rejected).toEqual([]);
  await eventually('the error has gone', () => local.getSnapshot().error === undefined);
});

test('at the cap, a later delete makes room for the first receipt of a device', async () => {
  const offline = await goOfflineWith({ edited: 1, old: 1 });
  await offline.set(toKey('edited'), 2);
  await offline.set(toKey('new'), 1);
  await offline.delete(toKey('old'));
  await offline.close();
  const refuseGrowth: SendBatch = (changes, send) => {
    const deletes = changes.filter(({ deleted }) => deleted).length;
    const grows = changes.filter(({ ifVersion }) => ifVersion === null).length > deletes;
    return grows ? Promise.reject(new RumeurError('LIMIT_REACHED', 'full')) : send();
  };
  const local = await synced(await open({}, refuseGrowth));
  expect(local.getSnapshot().rejected).toMatchObject([
    { code: 'LIMIT_REACHED', changes: [{ key: toKey('new') }] },
  ]);
  expect(await read('edited')).toBe(2);
  expect(await read('old')).toBeUndefined();
});

test('the status names a key that others rewrite faster than the device uploads', async () => {
  await peer.set(toKey('hot'), { tick: 0 }, BUCKET);
  let tick = 0;
  let isContended = true;
  const overtake: SendBatch = async (_, send) => {
    if (isContended) await peer.set(toKey('hot'), { tick: ++tick }, BUCKET);
    return send();
  };
  const local = await synced(await open({}, overtake));
  await local.set(toKey('hot'), { tick: 0, title: 'mine' });
  await waitForError(local, 'PRECONDITION_FAILED');
  expect(local.getSnapshot().error?.details).toEqual({ key: toKey('hot') });
  isContended = false;
  await synced(local);
  expect(await read('hot')).toEqual({ tick, title: 'mine' });
});

test('a resolve that throws keeps its write pending and visible, and earlier writes upload', async () => {
  const offline = await goOfflineWith({ n: 0 });
  await offline.set(toKey('earlier'), 1);
  await offline.set(toKey('n'), 1);
  await offline.close();
  await peer.set(toKey('n'), 10, BUCKET);

  const broken = await open({ resolve: () => JSON.parse('{') as unknown });
  await waitForError(broken, 'ARGUMENT_INVALID');
  expect(broken.getSnapshot()).toMatchObject({ pending: 1, rejected: [] });
  expect(broken.get(toKey('n'))).toBe(1);
  await broken.close();
  await synced(await open({ resolve: addCounts }));
  expect(await read('n')).toBe(11);
});

test.each(['default', 'missing'])('the bucket %s is refused with a config that works', async (bucket) => {
  const local = await open({ bucket });
  await local.set(toKey('a'), 1);
  await eventually('the status has an error', () => local.getSnapshot().error);
  expect(local.getSnapshot().error?.hint).toContain(`"${bucket}": { "policy": "leader"`);
  expect(local.getSnapshot().pending).toBe(1);
});

test('bad input is refused, and changes nothing', async () => {
  const local = await openOffline();
  const untyped = local.batch as (...args: unknown[]) => Promise<unknown>;
  const key = toKey('a');
  await expect(local.set('other/a', 1)).rejects.toMatchObject({ code: 'KEY_INVALID' });
  await expect(local.set(toKey('~receipt/a'), 1)).rejects.toMatchObject({ code: 'KEY_INVALID' });
  await expect(untyped([{ key, value: 1 }, { key: toKey('b') }])).rejects.toMatchObject({
    code: 'VALUE_INVALID',
  });
  await expect(untyped([{ key, value: 1, ttlMs: 5 }])).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(untyped([{ key, value: 1 }], { ttlMs: 5 })).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
  });
  await expect(open({ connect: undefined as never })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  expect(local.getSnapshot()).toMatchObject({ entries: [], pending: 0 });
});

test('the data of a newer version is refused, and stays', async () => {
  const local = await openOffline();
  await local.set(toKey('a'), 1);
  const newer = await openDB(getDatabaseName(), 2);
  await expect(local.set(toKey('b'), 1)).rejects.toMatchObject({ code: 'INVALID_STATE' });
  await expect(open()).rejects.toMatchObject({ code: 'INVALID_STATE' });
  expect(await newer.count('writes')).toBe(1);
});

test('a write is saved once if the browser closes the connection during its transaction', async () => {
  const local = await openOffline();
  interruptWrites(2);
  await local.set(toKey('a'), 1);
  expect((await openOffline()).getSnapshot()).toMatchObject({ entries: [{ value: 1 }], pending: 1 });
});

test('a write fails and disappears if the storage keeps failing, and a later write succeeds', async () => {
  const local = await openOffline();
  interruptWrites(5);
  await expect(local.set(toKey('a'), 1)).rejects.toMatchObject({ code: 'DISK_FAILED' });
  await local.set(toKey('b'), 2);
  expect(local.getSnapshot()).toMatchObject({ entries: [{ value: 2 }], pending: 1 });
});

test('two tabs share their writes and status, and an erase closes both', async () => {
  const one = await open();
  const two = await open();
  await one.set(toKey('a'), 1);
  await synced(one);
  await eventually('the other tab has the write', () => two.get(toKey('a')));
  await one.close({ erase: true });
  await eventually('the other tab is empty', () => two.getSnapshot().entries.length === 0);
  expect(two.getSnapshot().status).toBe('closed');
  await expect(two.set(toKey('a'), 2)).rejects.toMatchObject({ code: 'CLOSED' });
  expect((await openOffline()).getSnapshot().entries).toEqual([]);
});

test('a snapshot is sorted and frozen, and keeps its unchanged entries', async () => {
  const local = await goOfflineWith({ a: { done: false }, c: { done: false } });
  await waitForError(local, 'PEER_UNREACHABLE');
  const before = local.getSnapshot();
  expect(local.getSnapshot()).toBe(before);
  expect(Object.isFrozen(before.entries[0]?.value)).toBe(true);
  let notifications = 0;
  local.subscribe(() => notifications++);
  await local.set(toKey('b'), 1);
  const { entries } = local.getSnapshot();
  expect(entries.map(({ key }) => key)).toEqual(['a', 'b', 'c'].map(toKey));
  expect(entries[0]).toBe(before.entries[0]);
  expect(notifications).toBe(1);
});

test('an edit keeps the digits of a 64-bit id that the copy has stored', async () => {
  const id = '9007199254740993';
  const first = await goOfflineWith({ order: { id: new LongInteger(id) } });
  await first.close();
  const second = await openOffline();
  const order = second.get(toKey('order')) as { id: number };
  expect(String(order.id)).toBe(id);
  await second.set(toKey('order'), { ...order, paid: true });
  await second.close();
  await synced(await open());
  expect(JSON.stringify(await read('order'))).toBe(`{"id":${id},"paid":true}`);
});

test("an edit keeps an application's own object with the field of a long integer", async () => {
  const copy = await goOfflineWith({ phone: { '~digits': '0612', owner: 'Ann' } });
  await copy.set(toKey('phone'), { copied: copy.get(toKey('phone')) });
  expect(copy.get(toKey('phone'))).toEqual({ copied: { '~digits': '0612', owner: 'Ann' } });
});
