import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  const buckets = { tags: { policy: 'set' }, visits: { policy: 'counter' } } as const;
  peer = await fixture.openWith({ dataDir: fixture.folder, buckets });
});
afterAll(() => fixture.close());

const collectRows = async (rows: AsyncIterable<{ key: string; value: unknown }>): Promise<unknown[]> => {
  const all = [];
  for await (const { key, value } of rows) all.push([key, value]);
  return all;
};

test('a snapshot is unaffected by later writes, deletes and compaction', async () => {
  const rows = Array.from({ length: 2500 }, (_, i) => [`k${String(i).padStart(4, '0')}`, i] as const);
  for (let i = 0; i < rows.length; i += 1000) await peer.setMany(rows.slice(i, i + 1000));
  await peer.sadd('set', ['a', 'b'], { bucket: 'tags' });
  await peer.incr('n', 5, { bucket: 'visits' });
  // The snapshot includes this write, although it is not yet acknowledged.
  const last = peer.set('last', 1);
  const snapshot = await peer.snapshot();
  await last;

  await peer.clear({ prefix: 'k1' });
  await peer.set('k0000', 'new');
  await peer.set('k0000', 'newer');
  await peer.set('a new one', 1);
  await peer.srem('set', 'a', { bucket: 'tags' });
  await peer.incr('n', 1, { bucket: 'visits' });
  // Write enough data that compaction removes log segments.
  for (let i = 0; i < 30; i++) await peer.set('large', 'x'.repeat(900_000));

  const expected = [...rows, ['last', 1]];
  expect(await collectRows(snapshot.entries())).toEqual(expected);
  const reversed = await collectRows(snapshot.entries({ reverse: true, limit: 2000 }));
  expect(reversed).toEqual(expected.toReversed().slice(0, 2000));
  expect(await snapshot.getMany(['k0000', 'k1000', 'a new one'])).toEqual([0, 1000, undefined]);
  expect(await snapshot.get('set', { bucket: 'tags' })).toEqual(['a', 'b']);
  expect(await snapshot.get('n', { bucket: 'visits' })).toBe(5);
  snapshot.close();
  expect(await peer.get('k0000')).toBe('newer');
});
