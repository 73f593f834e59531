import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { cli, type CliResult } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture({
  buckets: { 'orders-lyon': {}, 'orders-nice': {}, cards: { policy: 'set' } },
});
const SHOPS = ['orders-lyon', 'orders-nice'];
let source: Peer;

const run = (peer: Peer, ...args: string[]): Promise<CliResult> => cli(['--url', peer.url, ...args]);

beforeAll(async () => {
  source = await fixture.open('source');
  await source.set('1', { id: '1', shop: 'none' });
  for (const bucket of SHOPS) {
    await source.set('1', { id: '1', shop: bucket }, { bucket, tags: ['ann'] });
    await source.set('2', { id: '2', shop: bucket }, { bucket });
  }
  await source.sadd('blocked', ['a', 'b'], { bucket: 'cards' });
});
afterAll(() => fixture.close());

test('count, keys --tag, sismember and scard print their answers', async () => {
  const lyon = ['--bucket', 'orders-lyon'];
  const cards = ['--bucket', 'cards'];
  expect(await run(source, 'count', ...lyon)).toMatchObject({ code: 0, stdout: '2\n' });
  expect(await run(source, 'count', '2', '--json', ...lyon)).toMatchObject({ stdout: '{"count":1}\n' });
  expect(await run(source, 'count', '2', '--tag', 'ann', ...lyon)).toMatchObject({ stdout: '0\n' });
  expect(await run(source, 'keys', '--tag', 'ann', ...lyon)).toMatchObject({ stdout: '1\n' });
  expect(await run(source, 'scard', 'blocked', ...cards)).toMatchObject({ code: 0, stdout: '2\n' });
  expect(await run(source, 'sismember', 'blocked', 'a', ...cards)).toMatchObject({
    code: 0,
    stdout: 'true\n',
  });
  expect(await run(source, 'sismember', 'blocked', 'c', ...cards)).toMatchObject({
    code: 1,
    stdout: 'false\n',
  });
});

test.each([
  ['all.ndjson', []],
  ['records.ndjson', ['--key', 'id']],
  ['records.json', ['--key', 'id']],
  ['records.csv', ['--key', 'id']],
  ['records.tsv', ['--key', 'id']],
])('an export of a pattern to %s %j imports back into the same buckets', async (name, key) => {
  const file = join(fixture.folder, name);
  const exported = await run(source, 'export', file, '--bucket', 'orders-*', '--json', ...key);
  expect(JSON.parse(exported.stdout)).toMatchObject({ exported: 4, buckets: SHOPS });

  await using target = await fixture.openWith({ port: 0, storage: 'memory' });
  expect(await run(target, 'import', file, '--strict', ...key)).toMatchObject({ code: 0 });
  expect(await target.count()).toBe(0);
  for (const bucket of SHOPS) {
    const values = await target.getMany(['1', '2'], { bucket });
    expect(values).toEqual(['1', '2'].map((id) => ({ id, shop: bucket })));
  }
});

test('an export refuses a pattern without a match, and a format that cannot name a bucket', async () => {
  const unmatched = await run(source, 'export', '-', '--bucket', 'order-*');
  expect(unmatched).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('no bucket matches "order-*"'),
  });
  const object = await run(source, 'export', '-', '--format', 'json', '--bucket', 'orders-*');
  expect(object).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining('--key') });
});
