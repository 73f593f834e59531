import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { lstat, mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import type { BucketPolicy } from '../../../src/index.ts';
import { extractRecords } from '../../tools/export-file.ts';
import { call, connect, callForValue } from '../../tools/socket-client.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

describe('import and export', () => {
  let cluster: Cluster;
  let peer: TestPeer;
  const run = (...args: string[]) => peer.cli(...args);
  /** Returns the records of a bucket's export, without their `bucket` property. */
  const extractBucketRecords = (text: string, bucket: string) =>
    extractRecords(text).replaceAll(`{"bucket":"${bucket}",`, '{');
  const exportRecords = async (bucket: string) => {
    const { stdout } = await run('export', '-', '--bucket', bucket);
    return extractBucketRecords(stdout, bucket);
  };
  const path = (name: string) => join(cluster.folder, name);

  beforeAll(async () => {
    cluster = new Cluster();
    const [port = 0] = await findFreePorts(1);
    const buckets: Record<string, { policy?: BucketPolicy }> = {};
    for (const name of ['trip', 'ends', 'bad', 'strict', 'json', 'pipe', 'limits', 'raw', 'raw2']) {
      buckets[name] = {};
    }
    for (const name of ['csv', 'array', 'duplicates', 'encoded']) buckets[name] = {};
    for (const policy of ['counter', 'set', 'siblings', 'fww'] as const) {
      for (const name of [policy, `${policy}2`]) buckets[name] = { policy };
    }
    peer = await cluster.start('one', { port, buckets, limits: { valueBytes: 2000 } });
  });
  afterAll(() => cluster.stop());

  test('a round trip preserves every digit, sorts by key, and replaces the file atomically', async () => {
    const lines = [
      '{"key":"\\u0001","value":"\\ud800"}',
      '{"key":"__proto__","value":{"__proto__":1,"constructor":[]}}',
      '{"key":"a","value":1.10}',
      '{"key":"b","value":[123456789012345678901,-0,1e400]}',
      ...Array.from(
        { length: 5000 },
        (_, i) => `{"key":"k${String(i).padStart(5, '0')}","value":{"n":${i}}}`,
      ),
      '{"key":"\uff5e","value":"é\u2028"}',
      '{"key":"\u{1f393}","value":null}',
    ];
    await writeFile(path('in.ndjson'), lines.toReversed().join('\r\n'));
    await writeFile(path('out.ndjson'), 'previous content');
    const imported = await run('import', path('in.ndjson'), '--bucket', 'trip', '--json');
    expect(imported).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^5,006 keys written in \d+ s\n$/),
    });
    expect(JSON.parse(imported.stdout)).toMatchObject({ written: 5006, bad: 0 });

    const exported = await run('export', path('out.ndjson'), '--bucket', 'trip');
    expect(exported).toMatchObject({
      code: 0,
      stdout: '',
      stderr: expect.stringMatching(/^5,006 keys exported/),
    });
    const exportedText = await readFile(path('out.ndjson'), 'utf8');
    expect(extractBucketRecords(exportedText, 'trip')).toBe(`${lines.join('\n')}\n`);
    expect(await exportRecords('trip')).toBe(`${lines.join('\n')}\n`);
    const files = await readdir(cluster.folder);
    expect(files.filter((name) => name.endsWith('.tmp'))).toEqual([]);
  });

  test('an import preserves expiry times and skips expired keys', async () => {
    const expiresAt = Date.now() + 3_600_000;
    const lines = [
      `{"key":"a","expiresAt":${expiresAt},"value":1.10}`,
      '{"key":"b","expiresAt":1000,"value":2}',
      '{"key":"c","value":3}',
    ];
    await writeFile(path('ends.ndjson'), lines.join('\n'));
    expect(await run('import', path('ends.ndjson'), '--bucket', 'ends')).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^2 keys written .*, 1 expired key skipped/),
    });
    expect(await exportRecords('ends')).toBe(`${lines[0]}\n${lines[2]}\n`);
    const explained = await run('explain', 'a', '--bucket', 'ends');
    expect(explained.stdout).toMatch(/^ +expires +\d{4}-/m);
  });

  const BAD = [
    '{"key":"one","value":1}',
    'not json',
    '',
    '{"key":"","value":1}',
    `{"key":"${'k'.repeat(8193)}","value":1}`,
    '{"key":"two","value":2,"value":3}',
    `{"key":"large","value":"${'x'.repeat(2000)}"}`,
    '{"key":"three","value":3}',
  ].join('\n');

  test('reports invalid lines by number, imports the rest, and exits with 4', async () => {
    await writeFile(path('bad.ndjson'), BAD);
    const { code, stdout, stderr } = await run('import', path('bad.ndjson'), '--bucket', 'bad');
    expect({ code, stdout }).toEqual({ code: 4, stdout: '' });
    expect(stderr.match(/^line \d+/gm)).toEqual(['line 2', 'line 4', 'line 5', 'line 6', 'line 7']);
    expect(stderr).toMatch(/2 keys written in \d+ s, 5 bad lines skipped\n$/);
    expect((await run('keys', '--bucket', 'bad')).stdout).toBe('one\nthree\n');
  });

  test("reports a value that passes the CLI's default size limit but exceeds the peer's limit", async () => {
    await writeFile(path('limits.ndjson'), BAD);
    // With --url, the CLI does not read the config, so only the peer can detect the oversized value.
    const { code, stderr } = await cli([
      '--url',
      peer.url,
      'import',
      path('limits.ndjson'),
      '--bucket',
      'limits',
    ]);
    expect(code).toBe(4);
    expect(stderr).toMatch(/^line 7, key "large": .*TOO_LARGE/m);
    expect((await run('keys', '--bucket', 'limits')).stdout).toBe('one\nthree\n');
  });

  test('--strict writes nothing if any line is invalid, whether it reads a file or stdin', async () => {
    await writeFile(path('strict.ndjson'), BAD);
    const fromFile = await run('import', path('strict.ndjson'), '--strict', '--bucket', 'strict');
    const fromStdin = await cli([peer.config, 'import', '-', '--strict', '--bucket', 'strict'], {
      input: BAD,
    });
    for (const { code, stderr } of [fromFile, fromStdin]) {
      expect(code).toBe(4);
      expect(stderr).toMatch(/^nothing was written: 5 bad lines$/m);
    }
    expect((await run('keys', '--bucket', 'strict')).stdout).toBe('');
    const good = '{"key":"a","value":1}\n';
    const accepted = await cli([peer.config, 'import', '-', '--strict', '--bucket', 'strict'], {
      input: good,
    });
    expect(accepted).toMatchObject({ code: 0 });
    expect((await run('keys', '--bucket', 'strict')).stdout).toBe('a\n');
  });

  test('the JSON format is one object that maps keys to values', async () => {
    await writeFile(path('in.json'), '{ "b": 1.10, "1": [1, 2], "a": {"x": null} }');
    expect(await run('import', path('in.json'), '--bucket', 'json')).toMatchObject({ code: 0 });
    expect(await run('export', path('out.json'), '--bucket', 'json')).toMatchObject({ code: 0 });
    expect(await readFile(path('out.json'), 'utf8')).toBe('{\n"1":[1,2],\n"a":{"x":null},\n"b":1.10\n}\n');
    await writeFile(path('none.json'), '[1]');
    expect(await run('import', path('none.json'), '--bucket', 'json')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('not a JSON object that maps keys to values'),
    });
    const empty = await run('export', '-', '--format', 'json', '--bucket', 'pipe');
    expect(empty.stdout).toBe('{}\n');
  });

  test.each([
    ['csv', 'csv', '\uFEFFid,zip,note\r\n1,01234,"a, ""b""\nc"\r\n2,,é\r\n3,-1,\'=1+1\r\n'],
    ['array', 'json', '[\n{"id":1,"price":1.10},\n{"id":"b","tags":["x"]}\n]\n'],
  ])('export returns the %s file that import has read', async (bucket, extension, text) => {
    const options = ['--key', 'id', '--prefix', 'city:', '--bucket', bucket];
    await writeFile(path(`in.${extension}`), text);
    expect(await run('import', path(`in.${extension}`), ...options)).toMatchObject({ code: 0 });
    expect(await run('get', 'city:1', '--bucket', bucket)).toMatchObject({ code: 0 });
    expect(await run('export', path(`out.${extension}`), ...options)).toMatchObject({ code: 0 });
    expect(await readFile(path(`out.${extension}`), 'utf8')).toBe(text);
    // Without the prefix, the file would lose a part of each key.
    const lossy = await run('export', path(`out.${extension}`), '--key', 'id', '--bucket', bucket);
    expect(lossy.stderr).toContain('"city:1" does not have its key in the field "id"');
  });

  test.each([
    ['csv', '\uFEFFid,item,rumeurTypes: id=key\r\n7,tea,\r\n'],
    ['ndjson', '{"id":"7","item":"tea"}\n'],
  ])('export adds the key to a record that lacks its field, in a %s file', async (extension, text) => {
    await run('set', 'order:7', '{"item":"tea"}');
    const file = path(`orders.${extension}`);
    const options = ['--key', 'id', '--prefix', 'order:', '--bucket', 'default'];
    expect(await run('export', file, ...options)).toMatchObject({ code: 0 });
    expect(await readFile(file, 'utf8')).toBe(text);
  });

  test('a CSV export equals the records that have their fields in another order', async () => {
    await run('set', 'mixed:1', '{"id":"1","item":"tea","n":2}');
    await run('set', 'mixed:2', '{"n":3,"item":"pie","id":"2"}');
    const args = [path('mixed.csv'), '--key', 'id', '--prefix', 'mixed:', '--bucket', 'default'];
    await run('export', ...args);
    expect(await run('import', ...args)).toMatchObject({ code: 0 });
    await run('set', 'mixed:2', '{"n":4,"item":"pie","id":"2"}');
    expect(await run('import', ...args)).toMatchObject({ code: 4 });
  });

  test('converts an encoding, warns once, and writes nothing if the encoding is wrong', async () => {
    const file = path('encoded.tsv');
    const args = ['import', file, '--key', 'id', '--encoding', 'latin1', '--bucket', 'encoded'];
    await writeFile(
      file,
      `id\ta\n${'wrong\t'.padEnd(999, 'x').concat('\n').repeat(300)}wrong\té\n`,
      'latin1',
    );
    const wrong = await run('import', file, '--key', 'id', '--bucket', 'encoded');
    expect(wrong.stderr).toMatch(/line 302 is not valid utf-8.*--encoding/);
    await writeFile(file, 'id\ta\tb\n1\t"é\n', 'latin1');
    const { stderr } = await run(...args, '--quoting', 'none');
    expect(stderr.match(/warning/g)).toHaveLength(1);
    expect(await exportRecords('encoded')).toBe('{"key":"1","value":{"id":"1","a":"\\"é","b":""}}\n');
  });

  test.each(['clear', 'delete', 'export - --prefix'])(
    '%s explains that a star is no pattern',
    async (words) => {
      const { stderr } = await run(...words.split(' '), 'user:*');
      expect(stderr).toMatch(/not (as )?a pattern/);
    },
  );

  test('names duplicate keys and oversized records, and keeps the last record of a key', async () => {
    await writeFile(path('twice.csv'), `id,n\na,1\natlas,${'x'.repeat(2000)}\na,2\n`);
    const args = ['import', path('twice.csv'), '--key', 'id', '--bucket', 'duplicates'];
    expect((await run(...args, '--strict')).stderr).toContain(
      'nothing was written: 1 bad record, 1 duplicate key',
    );
    const { code, stderr } = await run(...args);
    expect(code).toBe(4);
    expect(stderr).toMatch(/^line 3, key "atlas": /m);
    expect(stderr).toContain('line 4, key "a": repeats the key of line 2');
    expect(await exportRecords('duplicates')).toBe('{"key":"a","value":{"id":"a","n":"2"}}\n');
  });

  describe('a round trip preserves', () => {
    let socket: Socket;
    const set = (...args: unknown[]) => callForValue(socket, 'set', ...args);

    /** Exports `bucket`, imports the file into `<bucket>2`, and expects the same records there. */
    async function expectRoundTrip(bucket: string, { importCount = 2 } = {}): Promise<void> {
      const file = path(`${bucket}.ndjson`);
      const targetBucket = `${bucket}2`;
      expect(await run('export', file, '--bucket', bucket)).toMatchObject({ code: 0 });
      // A second import must change nothing, because users repeat an import that was interrupted.
      for (let i = 0; i < importCount; i++) {
        expect(await run('import', file, '--bucket', targetBucket)).toMatchObject({
          code: 0,
          stderr: expect.not.stringContaining('bad'),
        });
      }
      const before = extractBucketRecords(await readFile(file, 'utf8'), bucket);
      const after = await exportRecords(targetBucket);
      expect(after).toBe(before);
      expect(after).not.toBe('');
    }

    beforeAll(async () => {
      socket = await connect(peer.url);
    });
    afterAll(() => {
      socket.disconnect();
    });

    test('raw text', async () => {
      await set('pretty', '{\n  "a": 1.10\r\n}', { raw: true, bucket: 'raw' });
      await set('twice', '{"a":1,"a":2}', { raw: true, bucket: 'raw' });
      await expectRoundTrip('raw');
      expect(await callForValue(socket, 'get', 'pretty', { bucket: 'raw2' })).toEqual({ a: 1.1 });
    });

    test('counters', async () => {
      await callForValue(socket, 'incr', 'c', 12, { bucket: 'counter' });
      await callForValue(socket, 'decr', 'below', 3, { bucket: 'counter' });
      await expectRoundTrip('counter');
    });

    test('sets, including one that is too large for a single response', async () => {
      await callForValue(socket, 'sadd', 's', ['x', 'y\n'], { bucket: 'set' });
      for (let i = 0; i < 10; i++) {
        await callForValue(socket, 'sadd', 'large', createSetMembers(i), { bucket: 'set' });
      }
      await expectRoundTrip('set', { importCount: 1 });
      const exportedText = await readFile(path('set.ndjson'), 'utf8');
      const largeMembers = exportedText.match(/x{900}/g);
      expect(largeMembers?.length).toBe(10_000);
    });

    test('the values of a first-write-wins bucket', async () => {
      await set('f', 'first', { bucket: 'fww' });
      await expectRoundTrip('fww');
    });

    test('siblings', async () => {
      await set('k', 'former', { bucket: 'siblings' });
      const { context } = await call(socket, 'get', 'k', { siblings: true, bucket: 'siblings' });
      await set('k', 'a', { bucket: 'siblings', context });
      await set('k', 'b', { bucket: 'siblings', context });
      await expectRoundTrip('siblings');
      const siblings = await call(socket, 'get', 'k', { siblings: true, bucket: 'siblings2' });
      expect(siblings.value).toEqual(['a', 'b']);
    });
  });

  test('an export follows symlinks', async () => {
    await run('set', 'a', '1', '--bucket', 'pipe');
    await mkdir(path('nas'));
    await writeFile(path('nas/b.ndjson'), 'old', { mode: 0o600 });
    await symlink('nas/b.ndjson', path('b.ndjson'));
    await symlink('nas/new.ndjson', path('new.ndjson'));
    const lines = (await run('export', '-', '--bucket', 'pipe')).stdout;
    expect(extractBucketRecords(lines, 'pipe')).toBe('{"key":"a","value":1}\n');
    for (const name of ['b.ndjson', 'new.ndjson']) {
      expect(await run('export', path(name), '--bucket', 'pipe')).toMatchObject({ code: 0 });
      const linkStats = await lstat(path(name));
      expect(linkStats.isSymbolicLink()).toBe(true);
      expect(await readFile(path(`nas/${name}`), 'utf8')).toBe(lines);
    }
    const targetStats = await stat(path('nas/b.ndjson'));
    const permissions = targetStats.mode & 0o777;
    expect(permissions).toBe(0o600);
  });

  test('an export to a missing folder fails with a clear error', async () => {
    expect(await run('export', join(cluster.folder, 'none', 'x.ndjson'))).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('no such file or directory'),
    });
  });
});

/** Returns 1,000 set members with a total size of 900 kB. */
const createSetMembers = (round: number): string[] =>
  Array.from({ length: 1000 }, (_, i) => `${round} ${i} ${'x'.repeat(900)}`);
