import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, type CliResult, Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const BYTES = Uint8Array.of(0, 255, 10);
const BOM = '\uFEFF';
const cluster = new Cluster();
const path = (name: string): string => join(cluster.folder, name);
const fixture = new PeerFixture();
let source: Peer;
let backup: string;

/** Opens a standalone peer, with one bucket per policy unless `buckets` is given. */
async function open(buckets?: ConfigInput['buckets']): Promise<Peer> {
  const [port = 0] = await findFreePorts(1);
  const all = {
    orders: { policy: 'fww' },
    carts: { policy: 'siblings' },
    visits: { policy: 'counter' },
    groups: { policy: 'set' },
    seats: { policy: 'leader', voters: [port] },
    unused: {},
  } as const;
  const peer = await fixture.openWith({ port, storage: 'memory', buckets: buckets ?? all });
  if (!buckets) {
    await eventually(
      'the peer is the leader',
      async () => (await peer.voters({ bucket: 'seats' })).role === 'leader',
    );
  }
  return peer;
}

const run = (peer: Peer, args: readonly string[], input = ''): Promise<CliResult> =>
  cli(['--url', peer.url, ...args], { input });

const countKeys = async (peer: Peer): Promise<number> => (await peer.entries().toArray()).length;

beforeAll(async () => {
  source = await open();
  for (const bucket of ['default', 'seats']) {
    await source.set('plain', { a: 1 }, { bucket });
    await source.set('page', 'Ada', { bucket, tags: ['user:7', 'a,"b"'], ttlMs: 3_600_000 });
    await source.set('renewed', 1, { bucket, tags: ['kept'] });
    await source.touch('renewed', { bucket, ttlMs: 7_200_000 });
  }
  await source.set('logo', BYTES, { bucket: 'seats', tags: ['image'], ttlMs: 3_600_000 });
  await source.set('17', 'paid', { bucket: 'orders' });
  await source.set('cart', 'former', { bucket: 'carts' });
  const { context } = await source.siblings('cart', { bucket: 'carts' });
  for (const value of ['a', BYTES]) await source.set('cart', value, { bucket: 'carts', context });
  await source.incr('home', 3, { bucket: 'visits' });
  for (const bucket of ['visits', 'seats']) await source.incr('window', 5, { bucket, ttlMs: 3_600_000 });
  for (const by of [1, -1]) await source.incr('zero', by, { bucket: 'visits' });
  for (const page of ['a', 'b']) {
    const setMembers = Array.from({ length: 600 }, (_, i) => `${page}${i}`);
    await source.sadd('all', setMembers, { bucket: 'groups' });
  }
  backup = (await run(source, ['export', '-', '--consistency', 'linearizable'])).stdout;
});

afterAll(async () => {
  await fixture.close();
  await cluster.stop();
});

test('export and import reproduce every bucket with its metadata, even if the import runs twice', async () => {
  const target = await open();
  const read = async (peer: Peer, bucket: string): Promise<object[]> => {
    const rows = await peer.entries({ bucket }).toArray();
    return rows.map((row) => ({ ...row, version: '', timestamp: '', writtenAt: 0 }));
  };
  // The import must remove the expiry from the counter `home` and add an expiry to the counter `window`.
  await target.incr('home', 1, { bucket: 'visits', ttlMs: 60_000 });
  await target.incr('window', 1, { bucket: 'visits' });
  for (const mode of [['--mode', 'replace'], ['--mode', 'replace'], []]) {
    expect(await run(target, ['import', '-', ...mode], backup)).toMatchObject({ code: 0 });
    for (const bucket of ['default', 'orders', 'carts', 'visits', 'groups', 'seats']) {
      expect(await read(target, bucket)).toEqual(await read(source, bucket));
    }
  }
  expect((await run(target, ['export', '-'])).stdout).toBe(backup);
  for (const bucket of ['default', 'seats']) {
    await target.invalidate({ tag: 'user:7', bucket });
    expect(await target.get('page', { bucket })).toBeUndefined();
  }
});

test('entry, entries and the feed return tags', async () => {
  const page = { key: 'page', tags: ['user:7', 'a,"b"'], expiresAt: expect.any(Number) };
  expect(await source.entry('page')).toMatchObject(page);
  expect(await source.entries({ prefix: 'page' }).toArray()).toMatchObject([page]);
  await using changes = source.changes({ prefix: 'page', since: 'start' });
  expect((await changes.next()).value).toMatchObject(page);
  expect(await source.entry('plain')).not.toHaveProperty('tags');
});

test('a batch rejects an expiresAt that is combined with ttlMs or exceeds the maximum TTL', async () => {
  for (const expiry of [{ expiresAt: Date.now(), ttlMs: 1 }, { expiresAt: 2 ** 52 }]) {
    await expect(source.batch([{ key: 'k', value: 1, ...expiry }])).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
    });
  }
});

test('a truncated export is rejected before the first write', async () => {
  const target = await open();
  // Each line keeps its line break.
  const lines = backup.split(/(?<=\n)/);
  const truncated = {
    empty: '',
    withoutTrailer: lines.slice(0, -1).join(''),
    firstHalf: backup.slice(0, backup.length / 2),
    endsInTrailer: backup.slice(0, -5),
    endsInHeader: backup.slice(0, 30),
    withoutOneRecord: lines.toSpliced(2, 1).join(''),
    followedByWholeExport: lines.slice(0, 3).join('') + backup,
  };
  for (const text of Object.values(truncated)) {
    await writeFile(path('cut.ndjson'), text);
    for (const file of ['-', path('cut.ndjson')]) {
      expect(await run(target, ['import', file], text)).toMatchObject({
        code: 2,
        stderr: expect.stringMatching(/is empty|export is incomplete/),
      });
    }
  }
  expect(await countKeys(target)).toBe(0);
});

test('an import without --mode reproduces every bucket at an empty peer', async () => {
  const target = await open();
  expect(await run(target, ['import', '-'], backup)).toMatchObject({ code: 0 });
  const { stdout } = await run(target, ['export', '-']);
  expect(stdout).toBe(backup);
});

test('import reports missing buckets and policy mismatches, and writes nothing', async () => {
  const target = await open({ orders: {}, copy: {} });
  const { code, stderr } = await run(target, ['import', '-'], backup);
  expect(code).toBe(2);
  expect(stderr).toMatch(/orders with the policy "fww" differs.*"lww".*carts .* is missing/);
  expect(await run(target, ['import', '-', '--bucket', 'copy'], backup)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--from-bucket'),
  });
  expect(await countKeys(target)).toBe(0);
});

test('importing into a bucket with a different policy warns, and reports each record that would lose data', async () => {
  const target = await open({ plain: {}, carts: { policy: 'siblings' } });
  const convert = (from: string, to: string): Promise<CliResult> =>
    run(target, ['import', '-', '--from-bucket', from, '--bucket', to], backup);
  expect(await convert('orders', 'plain')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^warning/),
  });
  expect(await target.get('17', { bucket: 'plain' })).toBe('paid');
  const lossyConversions = [
    { from: 'default', to: 'carts', lost: 'tags' },
    { from: 'carts', to: 'plain', lost: 'a second value' },
    { from: 'groups', to: 'plain', lost: 'further members' },
  ];
  for (const { from, to, lost } of lossyConversions) {
    expect(await convert(from, to)).toMatchObject({
      code: 4,
      stderr: expect.stringContaining(`cannot store ${lost}`),
    });
  }
});

test('a JSON export reports the data that it omits', async () => {
  const { code, stderr } = await run(source, ['export', path('data.json')]);
  expect(code).toBe(0);
  // The report names five buckets, and then the key that loses its expiry time and its tags.
  expect(stderr).toMatch(/leaves out these buckets: (\w+, ){4}\w+;[^]*expiry times.*"page"[^]*tags.*"page"/);
  const carts = await run(source, ['export', '-', '--format', 'json', '--bucket', 'carts']);
  expect(carts.stderr).toMatch(/policy "siblings"[^]*concurrent values/);
});

test('a failed export keeps the previous file', async () => {
  await writeFile(path('good.json'), '{"good":1}');
  expect(await run(source, ['export', path('good.json'), '--bucket', 'seats'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('"logo" holds bytes'),
  });
  expect(await readFile(path('good.json'), 'utf8')).toBe('{"good":1}');
  const files = await readdir(cluster.folder);
  expect(files.filter((name) => name.endsWith('.tmp'))).toEqual([]);
});

test('strips a byte order mark from a text value, but keeps it with --bytes', async () => {
  const target = await open();
  const content = `${BOM}{"a":1}\r\n`;
  await writeFile(path('value.json'), content);
  await run(target, ['set', 'file', '--file', path('value.json')]);
  await run(target, ['set', 'bytes', '--file', path('value.json'), '--bytes']);
  await run(target, ['set', 'stdin', '-', '--string'], `${BOM}text`);
  await run(target, ['import', path('value.json')]);
  expect(await run(target, ['import', '-'], BOM + backup)).toMatchObject({ code: 0 });
  expect(await target.getMany(['file', 'stdin', 'a'])).toEqual([{ a: 1 }, 'text', 1]);
  expect(await target.get('bytes')).toHaveLength(Buffer.byteLength(content));
});
