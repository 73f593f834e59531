/** No write changes what its device never saw. */
import { describe, expect, test } from '@jest/globals';
import { openDB } from 'idb';
import type { Json } from '../../../src/index.ts';
import type { LocalBucket } from '../../../src/local/index.ts';
import type { Page } from '../../../src/local/records.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  addCounts,
  BUCKET,
  getDatabaseName,
  goOfflineWith,
  listRejected,
  open,
  peer,
  read,
  type SendBatch,
  toKey,
} from './copies.ts';
import { synced } from './wait-for.ts';

const edit = (local: LocalBucket, fields: object): Promise<string> =>
  local.set(toKey('k'), { ...(local.get(toKey('k')) as object), ...fields });

/** More writes than one upload has. */
async function fillUpload(local: LocalBucket): Promise<void> {
  await Promise.all(Array.from({ length: 200 }, (_, i) => local.set(toKey('other'), i)));
}

describe.each([
  ['in one upload', () => Promise.resolve()],
  ['in two uploads', fillUpload],
])('two writes of a key %s', (_, separate) => {
  async function race(
    initial: object | undefined,
    mine: readonly object[],
    theirs: object,
  ): Promise<string[]> {
    const offline = await goOfflineWith(initial ? { k: initial } : {});
    for (const [i, fields] of mine.entries()) {
      if (i === 1) await separate(offline);
      await edit(offline, fields);
    }
    await offline.close();
    await peer.set(toKey('k'), theirs, BUCKET);
    return listRejected(await synced(await open()));
  }

  test('the edits of a rejected create are rejected too', async () => {
    const theirs = { customer: 'Ana', paid: false, sent: false };
    const mine = [{ ...theirs, customer: 'Bo' }, { paid: true }, { sent: true }];
    expect(await race(undefined, mine, theirs)).toHaveLength(3);
    expect(await read('k')).toEqual(theirs);
  });

  test('an untick does not undo the tick of another device', async () => {
    const rejected = await race({ done: false }, [{ done: true }, { done: false }], { done: true });
    expect(rejected).toEqual(['CONFLICT k']);
    expect(await read('k')).toEqual({ done: true });
  });

  test('a rejected edit does not stop the edit of a field that the device has seen', async () => {
    const initial = { title: 'a', done: false };
    const rejected = await race(initial, [{ title: 'b' }, { done: true }], { ...initial, title: 'c' });
    expect(rejected).toEqual(['CONFLICT k']);
    expect(await read('k')).toEqual({ title: 'c', done: true });
  });
});

test('the edit of a refused create does not land on a record that appears later', async () => {
  const offline = await goOfflineWith({});
  await offline.batch([
    { key: toKey('k'), value: { paid: false } },
    { key: toKey('k'.repeat(2000)), value: 1 },
  ]);
  await edit(offline, { paid: true });
  await offline.close();
  let uploads = 0;
  const createFirst: SendBatch = async (_, send) => {
    if (++uploads === 1) await peer.set(toKey('k'), { paid: false, customer: 'Ana' }, BUCKET);
    return send();
  };
  expect(listRejected(await synced(await open({}, createFirst)))).toHaveLength(2);
  expect(await read('k')).toEqual({ paid: false, customer: 'Ana' });
});

test('a counter adds each step, also past the value of another device', async () => {
  const offline = await goOfflineWith({ k: { n: 0 } });
  for (const n of [1, 2, 3]) await edit(offline, { n });
  await offline.close();
  await peer.set(toKey('k'), { n: 1 }, BUCKET);
  await synced(await open({ resolve: addCounts }));
  expect(await read('k')).toEqual({ n: 4 });
});

describe('a form that was open while another writer ticked the task', () => {
  const older = { title: 'a', done: false };

  async function openForm(): Promise<LocalBucket> {
    await peer.set(toKey('k'), older, BUCKET);
    const local = await synced(await open());
    await peer.set(toKey('k'), { ...older, done: true }, BUCKET);
    await eventually('the tick has arrived', () => (local.get(toKey('k')) as typeof older).done);
    return local;
  }

  test('is rejected, until the application insists', async () => {
    const local = await openForm();
    await local.set(toKey('k'), { ...older, title: 'b' });
    expect(listRejected(await synced(local))).toEqual(['CONFLICT k']);
    expect(await read('k')).toEqual({ title: 'a', done: true });
    await local.batch(local.getSnapshot().rejected[0]?.changes ?? []);
    await synced(local);
    expect(await read('k')).toEqual({ title: 'b', done: false });
  });

  test('merges if it names its base', async () => {
    const local = await openForm();
    await local.set(toKey('k'), { ...older, title: 'b' }, { base: older });
    await local.delete(toKey('k'), { base: older });
    expect(listRejected(await synced(local))).toEqual(['CONFLICT k']);
    expect(await read('k')).toEqual({ title: 'b', done: true });
  });

  test.each<[string, (local: LocalBucket) => Promise<string>, Json]>([
    ['only unticks', (local) => local.set(toKey('k'), older), older],
    ['starts from get', (local) => edit(local, { title: 'b', done: false }), { title: 'b', done: false }],
  ])('does not stop a write that %s', async (_, write, expected) => {
    const local = await openForm();
    await write(local);
    await synced(local);
    expect(await read('k')).toEqual(expected);
  });
});

describe('the TTL and the tags of a key', () => {
  const readOptions = async (): Promise<unknown> => {
    const { expiresAt, tags } = (await peer.entry(toKey('k'), BUCKET)) ?? {};
    return { expiresAt, tags };
  };

  async function goOffline(): Promise<LocalBucket> {
    await peer.set(toKey('k'), 1, { ...BUCKET, ttlMs: 600_000, tags: ['t'] });
    return goOfflineWith({});
  }

  test('survive an edit, as the backend has last set them', async () => {
    const offline = await goOffline();
    await offline.set(toKey('k'), 2);
    await offline.close();
    await peer.touch(toKey('k'), { ...BUCKET, ttlMs: 900_000 });
    const before = await readOptions();
    await synced(await open());
    expect(await read('k')).toBe(2);
    expect(await readOptions()).toEqual(before);
  });

  test('survive the edit of a row that was stored without them', async () => {
    await (await goOffline()).close();
    const database = await openDB(getDatabaseName());
    for (const number of await database.getAllKeys('pages')) {
      const page = (await database.get('pages', number)) as Page;
      const rows = [...page].map(([key, { value, version }]) => [key, { value, version }] as const);
      await database.put('pages', new Map(rows), number);
    }
    const before = await readOptions();
    const local = await open();
    await local.set(toKey('k'), 2);
    await synced(local);
    expect(await read('k')).toBe(2);
    expect(await readOptions()).toEqual(before);
  });

  test('end with a delete', async () => {
    const offline = await goOffline();
    await offline.delete(toKey('k'));
    await offline.set(toKey('k'), 2);
    await offline.close();
    await synced(await open());
    expect(await readOptions()).toEqual({});
  });
});
