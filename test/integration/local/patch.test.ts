import { expect, test } from '@jest/globals';
import { BUCKET, open, openOffline, peer, read, toKey } from './copies.ts';
import { synced } from './wait-for.ts';

test('an offline patch merges with the change of another field, and keeps the tags', async () => {
  const key = toKey('todo');
  await peer.set(key, { title: 'a', done: false, note: 1 }, { ...BUCKET, tags: ['t'] });
  const online = await open();
  await synced(online);
  await online.close();

  const offline = await openOffline();
  await offline.patch(key, { done: null }, { remove: ['note'] });
  expect(offline.get(key)).toEqual({ title: 'a', done: null });
  await offline.close();
  await peer.patch(key, { title: 'b' }, BUCKET);

  await synced(await open());
  expect(await read('todo')).toEqual({ title: 'b', done: null });
  expect(await peer.entry(key, BUCKET)).toMatchObject({ tags: ['t'] });
});

test('a local patch refuses what a peer refuses', async () => {
  const local = await openOffline();
  await local.set(toKey('list'), []);
  await local.set(toKey('object'), {});
  const cases: [string, unknown, string][] = [
    ['absent', {}, 'NOT_FOUND'],
    ['list', {}, 'VALUE_INVALID'],
    ['object', [], 'VALUE_INVALID'],
    ['object', JSON.parse('{"__proto__":1}'), 'VALUE_INVALID'],
    ['object', { a: undefined }, 'ARGUMENT_INVALID'],
  ];
  for (const [name, fields, code] of cases) {
    await expect(local.patch(toKey(name), fields as object)).rejects.toMatchObject({ code });
  }
  expect(local.getSnapshot().pending).toBe(2);
});
