import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { explanation, listedRow } from '../../../src/contract/schemas/kv-replies.ts';
import { syncCheck } from '../../../src/contract/schemas/status.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = {
  carts: { policy: 'siblings' },
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;
const CARTS = { bucket: 'carts' };
const cluster = new Cluster();
let one: TestPeer;
let two: TestPeer;

const entries = async (options: object) => listedRow.array().parse(await one.value('entries', options));
const explain = async (key: string, options: object) =>
  explanation.parse(await one.value('explain', key, options));
const conflicts = async (options = {}): Promise<string[]> =>
  (await entries({ ...CARTS, conflicts: true, ...options })).map(({ key }) => key);

beforeAll(async () => {
  [one, two] = await Promise.all([
    cluster.start('one', { name: 'one', port: 0, buckets }),
    cluster.start('two', { name: 'two', port: 0, buckets }),
  ]);
  for (const peer of [one, two]) {
    await peer.value(
      'setMany',
      ['c', 'a', 'b', 'half', peer.name].map((key) => [key, peer.name]),
      CARTS,
    );
    await peer.value('incr', 'page', { bucket: 'visits' });
    await peer.value('sadd', 'few', 'x', { bucket: 'tags' });
  }
  await two.value('delete', 'half', CARTS);
  await one.value('addPeer', two.url);
  await one.connected(1);
  await eventually(
    'all buckets are in sync',
    async () => syncCheck.parse(await one.value('checkSync')).inSync,
  );
  await eventually('the peer is ready', async () => (await fetch(`${one.url}/readyz`)).ok);
}, 60_000);
afterAll(() => cluster.stop());

test('entries include the name of their writer', async () => {
  const writers = async () => (await entries({ ...CARTS, from: 'one' })).map(({ by }) => by);
  await eventually('both writers are known', async () => (await writers()).every(Boolean));
  expect(await writers()).toEqual(['one', 'two']);
});

test('keys with siblings are counted and listed as conflicts until resolved, even right after a crash', async () => {
  expect(await one.value('buckets')).toEqual({
    default: { policy: 'lww', keys: 0 },
    carts: { policy: 'siblings', keys: 6, conflicts: 3 },
    visits: { policy: 'counter', keys: 1 },
    tags: { policy: 'set', keys: 1 },
  });
  expect(await conflicts()).toEqual(['a', 'b', 'c']);
  expect(await conflicts({ after: 'c', reverse: true, limit: 1 })).toEqual(['b']);
  const streamed = await fetch(`${one.url}/entries?bucket=carts&conflicts&after=b&maxValueBytes=1`, {
    headers: { accept: 'application/x-ndjson' },
  });
  expect(await streamed.json()).toMatchObject({ key: 'c', siblings: 2, omitted: 5 });
  for (const bucket of ['visits', 'tags']) expect(await conflicts({ bucket })).toEqual([]);
  for (const command of ['buckets', 'status']) {
    expect((await cli([command, '--url', one.url])).stdout).toContain('6 (3 in conflict)');
  }

  await one.value('delete', 'b', CARTS);
  await one.kill();
  await one.start();
  expect((await one.status()).buckets['carts']?.conflicts).toBe(2);
  expect(await conflicts()).toEqual(['a', 'c']);

  for (const key of ['a', 'c']) {
    const { context = 'none' } = await explain(key, CARTS);
    await one.value('set', key, 'both', { ...CARTS, context });
  }
  expect((await one.status()).buckets['carts']).not.toHaveProperty('conflicts');
  expect(await conflicts()).toEqual([]);
}, 60_000);

test('large values are replaced by their size, and explain shows the TTL and tag count', async () => {
  await one.value('setMany', [
    ['a', 'éééé'],
    ['b', 'ééééx'],
  ]);
  await one.value('sadd', 'many', ['a', 'b', 'c', 'd', 'e'], { bucket: 'tags' });
  const listed = async (bucket: string) =>
    (await entries({ bucket, maxValueBytes: 10 })).map(({ value, omitted }) => value ?? omitted);
  // With its quotes, the first value has exactly 10 bytes. The second has 11, so only its size is listed.
  expect(await listed('default')).toEqual(['éééé', 11]);
  // The peer stops measuring a set at the first member that exceeds the limit.
  expect(await listed('tags')).toEqual([['x'], '["a","b","c"]'.length]);

  await one.value('set', 'b', 'ééééx', { ttlMs: 600_000, tags: ['s', 't'] });
  const [write] = (await explain('b', { maxValueBytes: 10 })).writes;
  // A precision of -5 digits allows a difference of 50 seconds.
  expect(write).toMatchObject({ omitted: 11, tags: 2, ttlMs: expect.closeTo(600_000, -5) });
  expect(write).not.toHaveProperty('value');
});
