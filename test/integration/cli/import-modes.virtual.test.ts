import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  const buckets = {
    leader: { policy: 'leader', voters: 1 },
    counter: { policy: 'counter' },
    siblings: { policy: 'siblings' },
    set: { policy: 'set' },
    fww: { policy: 'fww' },
    sharded: { shards: 4, replicas: 1 },
  } as const;
  peer = await fixture.openWith({ buckets });
});
afterAll(() => fixture.close());

const runImport = (input: string, ...args: string[]) =>
  cli(['--url', peer.url, 'import', '-', '--json', ...args], { input });
const toLines = (...records: object[]): string => records.map((record) => JSON.stringify(record)).join('\n');

test.each(['default', 'leader', 'counter', 'siblings', 'fww', 'sharded'])(
  'an import keeps and reports a different value in the bucket %s',
  async (name) => {
    const bucket = peer.bucket(name);
    const write = (key: string, value: number) =>
      name === 'counter' ? bucket.incr(key, value) : bucket.set(key, value);
    await write('newer', 100);
    await write('same', 5);
    const input = toLines(...['newer', 'same', 'absent'].map((key) => ({ key, value: 5 })));
    const { code, stdout, stderr } = await runImport(input, '--bucket', name);
    expect(await bucket.getMany(['newer', 'absent'])).toEqual([100, 5]);
    expect(JSON.parse(stdout)).toMatchObject({ written: 1, unchanged: 1, skipped: 1 });
    expect(stderr).toContain(`${name}: 1 skipped (another value exists): newer`);
    expect(stderr).toContain('--mode replace');
    expect(code).toBe(4);
    await runImport(input, '--bucket', name, '--mode', 'replace');
    expect(await bucket.get('newer')).toBe(name === 'fww' ? 100 : 5);
  },
);

test.each([
  ['csv', 'id\n1\n', '--key', 'id', '--prefix', 'csv'],
  ['tsv', 'id\tn\n1\t1\n', '--key', 'id', '--prefix', 'tsv'],
  ['json', '{"json1":1}'],
])('--mode missing skips a different value in %s, and succeeds', async (format, input, ...args) => {
  await peer.set(`${format}1`, 'newer');
  const { code, stdout } = await runImport(input, '--format', format, '--mode', 'missing', ...args);
  expect(await peer.get(`${format}1`)).toBe('newer');
  expect(JSON.parse(stdout)).toMatchObject({ written: 0, skipped: 1 });
  expect(code).toBe(0);
});

test.each(['default', 'leader', 'counter', 'sharded'])(
  '--mode replace sets and removes expiry times in the bucket %s',
  async (name) => {
    const bucket = peer.bucket(name);
    const expiresAt = Date.now() + 3_600_000;
    const replace = (record: object) => runImport(toLines(record), '--bucket', name, '--mode', 'replace');
    await replace({ key: 'expiring', value: 1 });
    await replace({ key: 'expiring', value: 2, expiresAt });
    expect(await bucket.entry('expiring')).toMatchObject({ value: 2, expiresAt });
    await replace({ key: 'expiring', value: 3 });
    const entry = await bucket.entry('expiring');
    expect(entry?.value).toBe(3);
    expect(entry?.expiresAt).toBeUndefined();
  },
);

test('--mode replace stores the tags of a record', async () => {
  await peer.set('tagged', 1, { tags: ['old'] });
  await runImport(toLines({ key: 'tagged', value: 2, tags: ['new'] }), '--mode', 'replace');
  expect(await peer.entry('tagged')).toMatchObject({ value: 2, tags: ['new'] });
});

test('an import adds the members of a set, and removes none', async () => {
  const sets = peer.bucket('set');
  await sets.sadd('s', ['newer']);
  expect(await runImport(toLines({ bucket: 'set', key: 's', value: ['a'] }))).toMatchObject({ code: 0 });
  expect(await sets.smembers('s').toArray()).toEqual(['a', 'newer']);
});

test('the last record of a key wins, however far it is from the first, and on every run', async () => {
  const between = Array.from({ length: 1500 }, (_, i) => ({ key: `between${i}`, value: i }));
  const input = toLines({ key: 'twice', value: 1 }, ...between, { key: 'twice', value: 2 });
  expect(await runImport(input)).toMatchObject({ code: 0 });
  expect(await peer.get('twice')).toBe(2);
  const repeated = await runImport(input);
  expect(JSON.parse(repeated.stdout)).toMatchObject({ written: 0, unchanged: 1501, skipped: 0 });
});

test('siblings are written or skipped together, also if they exceed one message', async () => {
  const bucket = 'siblings';
  const toSiblings = (key: string, values: string[]): object[] =>
    values.map((value, i) => ({ bucket, key, value, beside: i > 0 ? true : undefined }));
  const large = Array.from({ length: 6 }, (_, i) => String(i).repeat(900_000));
  await peer.bucket(bucket).set('resolved', 'a');
  const records = [
    toSiblings('resolved', ['a', 'b']),
    toSiblings('small', ['a', 'b']),
    toSiblings('large', large),
  ];
  const { stdout } = await runImport(toLines(...records.flat()));
  expect(JSON.parse(stdout)).toMatchObject({ written: 2, skipped: 1, bad: 0 });
  const countValues = async (key: string) => (await peer.bucket(bucket).siblings(key)).values.length;
  expect(await Promise.all(['resolved', 'small', 'large'].map(countValues))).toEqual([1, 2, 6]);
});
