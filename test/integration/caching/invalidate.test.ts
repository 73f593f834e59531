import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peers: [Peer, Peer];
beforeAll(async () => {
  const config = { storage: 'memory' } as const;
  const first = await fixture.openWith(config);
  const second = await fixture.openWith({ ...config, peers: [first.url] });
  peers = [first, second];
});
afterAll(() => fixture.close());

test('invalidating a tag deletes only the tagged values, on every peer', async () => {
  const [one, two] = peers;
  await one.set('page:1', 'a', { tags: ['user:7', 'pages'] });
  await two.set('page:2', 'b', { tags: ['user:7'], ttlMs: 60_000 });
  await two.set('page:3', 'c', { tags: ['user:8'] });
  await two.set('page:4', 'd');
  await eventually('peer one has all values', async () =>
    (await one.getMany(['page:2', 'page:3', 'page:4'])).every(Boolean),
  );
  expect(await one.invalidate({ tag: 'user:7' })).toBe(2);
  await eventually('peer two has deleted the values', async () => {
    const hasEither = (await two.has('page:1')) || (await two.has('page:2'));
    return !hasEither;
  });
  expect(await two.get('page:3')).toBe('c');
  // A value that was overwritten without the tag survives.
  await one.set('page:3', 'new');
  expect(await one.invalidate({ tag: 'user:8' })).toBe(0);
  expect(await one.get('page:3')).toBe('new');
});

test('a tagged value keeps its tag after a touch, and survives an invalidation of another prefix', async () => {
  const [one] = peers;
  const tags = ['user:9'];
  await one.set('page:9', 'a', { tags, ttlMs: 60_000 });
  await one.set('part:9', 'b', { tags });
  await one.touch('page:9', { ttlMs: 90_000 });
  expect(await one.invalidate({ tag: 'user:9', prefix: 'page:' })).toBe(1);
  expect(await one.invalidate({ tag: 'user:9' })).toBe(1);
  expect(await one.getMany(['page:9', 'part:9'])).toEqual([undefined, undefined]);
});

test('an invalidation sees the tags of writes that are still pending', async () => {
  const [one] = peers;
  await one.set('kept', 'old', { tags: ['user:10'] });
  await one.invalidate({ tag: 'unused' });
  const written = [one.set('kept', 'new'), one.set('late', 'x', { tags: ['user:10'] })];
  expect(await one.invalidate({ tag: 'user:10' })).toBe(1);
  await Promise.all(written);
  expect(await one.getMany(['kept', 'late'])).toEqual(['new', undefined]);
});

test('invalidates by pattern, and by prefix over HTTP', async () => {
  const [one] = peers;
  const keys = ['user:1:name', 'user:1:age', 'user:2:name', 'other'];
  await one.setMany(keys.map((key) => [key, 1] as const));
  expect(await one.invalidate({ pattern: 'user:*:name' })).toBe(2);
  const response = await fetch(`${one.url}/invalidate?prefix=user:`, { method: 'POST' });
  expect(await response.json()).toEqual({ success: true, count: 1 });
  expect(await one.get('other')).toBe(1);
  await expect(one.invalidate({})).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('an invalidation also deletes an earlier write that arrives late', async () => {
  const [one, two] = peers;
  // This write usually reaches peer one only after the invalidation below.
  await two.set('late', 'x', { tags: ['late'] });
  // Wait for the next millisecond. A write in the same millisecond as the invalidation would be treated as
  // concurrent and would survive.
  const writtenAt = Date.now();
  while (Date.now() === writtenAt) {
    // Spin, so that the write cannot replicate in the meantime.
  }
  const count = await one.invalidate({ tag: 'late' });
  await eventually('the write has arrived and is deleted', async () => {
    const { writes } = await one.explain('late');
    const hadArrivedInTime = count > 0;
    return hadArrivedInTime || writes.some(({ deleted }) => deleted === true);
  });
  await eventually('peer two has deleted the value', async () => !(await two.has('late')));
});

test('concurrent invalidations of a common tag yield to the event loop after each page', async () => {
  const [one] = peers;
  const pages = 5;
  const calls = 10;
  for (let page = 0; page < pages; page++) {
    await one.batch(
      Array.from({ length: 1000 }, (_, i) => ({ key: `many:${page}:${i}`, value: 1, tags: ['common'] })),
    );
  }
  const invalidateNothing = (): Promise<number> => one.invalidate({ tag: 'common', pattern: '*:none' });
  await invalidateNothing();

  let turns = 0;
  const countTurn = (): void => {
    turns++;
    next = setImmediate(countTurn);
  };
  let next = setImmediate(countTurn);
  await Promise.all(Array.from({ length: calls }, invalidateNothing));
  clearImmediate(next);

  expect(turns).toBeGreaterThanOrEqual(calls * (pages - 1));
  expect(await one.invalidate({ tag: 'common' })).toBe(pages * 1000);
});
