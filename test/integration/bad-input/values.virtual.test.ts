import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { compareUtf8 } from '../../../src/model/base/compare-utf8.ts';
import { extractRecords } from '../../tools/export-file.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Strings that often expose bugs. All are valid as keys and as property names in values. */
const NAMES = [
  '__proto__',
  'constructor',
  'prototype',
  'toString',
  'hasOwnProperty',
  '__defineGetter__',
  'then',
  'toJSON',
  'length',
  '0',
  '-1',
  ' ',
  '\t\n\r',
  '\u007f\u0080\u009f',
  '\u2028\u2029',
  '\ufeff',
  '\ufffd\ufffe\uffff',
  '\u202eltr',
  'e\u0301',
  'é',
  '𝄞',
  '\u{10ffff}',
  '👩‍👩‍👧‍👦',
  'quo\'te"s\\',
  '$(exit 1)`',
  'k'.repeat(1024),
  '𝄞'.repeat(256),
];
/** Keys that contain a NUL character, which cannot be passed in command-line arguments. */
const WITH_NUL = ['\u0000', 'a\u0000b'];
const KEYS = [...NAMES, ...WITH_NUL];

/** JSON texts that must round-trip byte for byte. */
const TEXTS = [
  ...NAMES.map((name) => JSON.stringify({ [name]: [name], nested: { [name]: { [name]: null } } })),
  '{"__proto__":{"polluted":true},"constructor":{"prototype":{"polluted":true}}}',
  '"\\ud800"',
  '{"\\udfff":"\\ud83d\\ud83d"}',
  '1.10',
  '123456789012345678901234567890',
  '1e400',
  '-0',
  '[0.1,1E5,1e-7]',
  '{"b":1,"a":2,"10":3,"9":4}',
  `${'['.repeat(256)}${']'.repeat(256)}`,
  '""',
  'null',
];

/** Pairs of key and JSON text. Each key and each text appears at least once. */
const ROWS = Array.from({ length: Math.max(KEYS.length, TEXTS.length) }, (_, i) => {
  const key = KEYS[i] ?? `more ${i}`;
  const text = TEXTS[i % TEXTS.length] ?? '';
  return [key, text] as const;
});

describe('unusual keys and values round-trip exactly', () => {
  let cluster: Cluster;
  let one: TestPeer;
  let two: TestPeer;

  beforeAll(async () => {
    cluster = new Cluster();
    one = await cluster.start('one', { port: 0 });
    two = await cluster.start('two', { port: 0, peers: [one.url] });
    await two.connected(1);
  });
  afterAll(() => cluster.stop());

  async function readHash(peer: TestPeer): Promise<string | undefined> {
    const { buckets } = await peer.status();
    return buckets['default']?.hash;
  }

  async function expectAll(peer: TestPeer): Promise<void> {
    for (const [key, text] of ROWS) {
      const stored = await peer.value('get', key, { raw: true });
      expect({ key, value: stored }).toEqual({ key, value: text });
    }
    const keys = (await peer.value('keys')) as string[];
    expect(keys).toEqual(ROWS.map(([key]) => key).sort(compareUtf8));
  }

  test('over Socket.IO, after replication, and after a restart', async () => {
    for (const [key, text] of ROWS) await one.value('set', key, text, { raw: true });
    await cluster.converged();
    await expectAll(one);
    await expectAll(two);
    const hash = await readHash(two);
    // Shut down cleanly. A peer flushes replicated writes with a delay, so SIGKILL could lose them.
    await two.kill('SIGTERM');
    await two.start();
    await expectAll(two);
    expect(await readHash(two)).toBe(hash);
  });

  test('as parsed Socket.IO values', async () => {
    for (const [key, text] of ROWS) {
      const value = await two.get(key);
      const json = JSON.stringify(value);
      expect({ key, json }).toEqual({ key, json: JSON.stringify(JSON.parse(text)) });
    }
    expect(({} as { polluted?: boolean }).polluted).toBeUndefined();
  });

  test('through export and import', async () => {
    const exported = await cli(['--url', two.url, 'export', '-']);
    expect(exported.code).toBe(0);
    const expected = ROWS.toSorted(([a], [b]) => compareUtf8(a, b));
    const lines = extractRecords(exported.stdout).trimEnd().split('\n');
    expect(lines).toHaveLength(expected.length);
    for (const [i, [key, text]] of expected.entries()) {
      const record = JSON.parse(lines[i] ?? '') as { key: string };
      expect(record.key).toBe(key);
      expect(lines[i]).toContain(text);
    }
    const importer = await cluster.start('other', { port: 0, cluster: 'elsewhere' });
    const imported = await cli(['--url', importer.url, 'import', '-'], { input: exported.stdout });
    expect(imported.code).toBe(0);
    await expectAll(importer);
    expect(await readHash(importer)).toMatch(/^[0-9a-f]{32}$/);
    await importer.kill('SIGTERM');
  });

  test('through set and get on the command line', async () => {
    for (const key of ['__proto__', '𝄞', 'quo\'te"s\\', '\ufeff']) {
      const text = `{"__proto__":[${JSON.stringify(key)}],"big":12345678901234567890.10}`;
      expect(await cli(['--url', one.url, 'set', '--json-value', '--', key, text])).toMatchObject({
        code: 0,
      });
      const got = await cli(['--url', one.url, 'get', '--', key]);
      expect({ key, stdout: got.stdout }).toEqual({ key, stdout: `${text}\n` });
    }
    const path = join(cluster.folder, 'value.txt');
    const text = 'a\r\n\ttext 𝄞 \u0000 __proto__';
    writeFileSync(path, text);
    await cli(['--url', one.url, 'set', 'from a file', '--string', '--file', path]);
    expect(await one.get('from a file')).toBe(text);
  });

  test('an import reports each invalid line and imports the rest', async () => {
    const input = [
      '{"key":"good 1","value":1}',
      '{"key":"","value":1}',
      '{"key":"\\ud800","value":1}',
      `{"key":"${'k'.repeat(8193)}","value":1}`,
      `{"key":"deep","value":${'['.repeat(5000)}${']'.repeat(5000)}}`,
      `{"key":"large","value":"${'x'.repeat(2 ** 23)}"}`,
      '{"key":"no value"}',
      '{"value":"no key"}',
      'no json',
      '[]',
      '{"key":"good 2","value":{"__proto__":2}}',
    ].join('\n');
    const { code, stderr } = await cli(['--url', one.url, 'import', '-'], { input });
    expect(code).toBe(4);
    for (let line = 2; line <= 10; line++) expect(stderr).toMatch(new RegExp(`line ${line}\\b`));
    expect(await one.get('good 1')).toBe(1);
    expect(await one.value('get', 'good 2', { raw: true })).toBe('{"__proto__":2}');
    for (const key of ['deep', 'large', 'no value']) {
      expect(await one.call('get', key)).toMatchObject({ found: false });
    }
  });

  test('the CLI rejects invalid keys and values with an error code and an exit code', async () => {
    const cases: [exitCode: number, errorCode: string, ...args: string[]][] = [
      [2, 'KEY_INVALID', 'get', ''],
      [2, 'KEY_INVALID', 'get', 'k'.repeat(8193)],
      [2, 'VALUE_INVALID', 'set', 'deep', '--json-value', `${'['.repeat(5000)}${']'.repeat(5000)}`],
      [2, 'VALUE_INVALID', 'set', 'k', '--json-value', '{no json'],
      [2, 'BUCKET_UNKNOWN', 'get', 'k', '--bucket', 'nowhere'],
    ];
    for (const [code, name, ...args] of cases) {
      const result = await cli(['--url', one.url, ...args]);
      const [command] = args;
      expect({ command, ...result }).toMatchObject({ command, code, stdout: '' });
      expect(result.stderr).toContain(name);
    }
    expect(await one.call('get', 'deep')).toMatchObject({ found: false });
  });
});
