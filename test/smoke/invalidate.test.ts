import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';

let peers: [Peer, Peer];
beforeAll(async () => {
  const config = { port: 0, storage: 'memory', log: { level: 'silent' } } as const;
  const first = await Peer.open(config);
  peers = [first, await Peer.open({ ...config, peers: [first.url] })];
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

test('values with a tag go at every peer, and no others', async () => {
  const [one, two] = peers;
  await one.set('page:1', 'a', { tags: ['user:7', 'pages'] });
  await two.set('page:2', 'b', { tags: ['user:7'], ttlMs: 60_000 });
  await two.set('page:3', 'c', { tags: ['user:8'] });
  await two.set('page:4', 'd');
  await eventually('all are here', async () =>
    (await one.getMany(['page:2', 'page:3', 'page:4'])).every(Boolean),
  );
  expect(await one.invalidate({ tag: 'user:7' })).toBe(2);
  await eventually(
    'they are gone there',
    async () => !(await two.has('page:1')) && !(await two.has('page:2')),
  );
  expect(await two.get('page:3')).toBe('c');
  // Who has replaced a value without the tag keeps it.
  await one.set('page:3', 'new');
  expect(await one.invalidate({ tag: 'user:8' })).toBe(0);
  expect(await one.get('page:3')).toBe('new');
});

test('a tag stays with a value that is touched, and with the keys that another prefix left', async () => {
  const [one] = peers;
  const tags = ['user:9'];
  await one.set('page:9', 'a', { tags, ttlMs: 60_000 });
  await one.set('part:9', 'b', { tags });
  await one.touch('page:9', { ttlMs: 90_000 });
  expect(await one.invalidate({ tag: 'user:9', prefix: 'page:' })).toBe(1);
  expect(await one.invalidate({ tag: 'user:9' })).toBe(1);
  expect(await one.getMany(['page:9', 'part:9'])).toEqual([undefined, undefined]);
});

test('what was written just before it goes, and what was written without the tag just before it stays', async () => {
  const [one] = peers;
  await one.set('kept', 'old', { tags: ['user:10'] });
  await one.invalidate({ tag: 'nobody' });
  const written = [one.set('kept', 'new'), one.set('late', 'x', { tags: ['user:10'] })];
  expect(await one.invalidate({ tag: 'user:10' })).toBe(1);
  await Promise.all(written);
  expect(await one.getMany(['kept', 'late'])).toEqual(['new', undefined]);
});

test('by a prefix, a pattern, and over HTTP', async () => {
  const [one] = peers;
  const keys = ['user:1:name', 'user:1:age', 'user:2:name', 'other'];
  await one.setMany(keys.map((key) => [key, 1] as const));
  expect(await one.invalidate({ pattern: 'user:*:name' })).toBe(2);
  const answer = await fetch(`${one.url}/invalidate?prefix=user:`, { method: 'POST' });
  expect(await answer.json()).toEqual({ success: true, count: 1 });
  expect(await one.get('other')).toBe(1);
  await expect(one.invalidate({})).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('what was written before and comes late goes too', async () => {
  const [one, two] = peers;
  // It is written there, and mostly not here yet.
  await two.set('late', 'x', { tags: ['late'] });
  // A write in the same millisecond as the invalidation counts as concurrent, and wins.
  for (const writtenAt = Date.now(); Date.now() === writtenAt;);
  const count = await one.invalidate({ tag: 'late' });
  await eventually('it has come and gone', async () => {
    const { writes } = await one.explain('late');
    return count > 0 || writes.some(({ deleted }) => deleted === true);
  });
  await eventually('there too', async () => !(await two.has('late')));
});
