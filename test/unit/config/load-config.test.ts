import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BUCKET_POLICIES } from '../../../src/config/schema.ts';
import { loadConfig } from '../../../src/config/load-config.ts';

let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'rumeur-config-'));
});

afterEach(() => rm(folder, { recursive: true }));

async function createFile(name: string, content: string | Uint8Array): Promise<string> {
  const path = join(folder, name);
  await writeFile(path, content);
  return path;
}

describe('loadConfig with a file', () => {
  test('derives the peer name and the data directory from the file', async () => {
    const config = await loadConfig(await createFile('config1.json', '{ "port": 3001 }'));
    expect(config).toMatchObject({
      name: 'config1',
      port: 3001,
      dataDir: join(folder, '.rumeur', 'config1'),
    });
  });

  test('resolves relative paths against the directory of the config file, and keeps absolute paths', async () => {
    await mkdir(join(folder, 'configs'));
    const path = await createFile('configs/a.json', '{ "port": 1, "dataDir": "../data" }');
    expect((await loadConfig(path)).dataDir).toBe(join(folder, 'data'));
    expect((await loadConfig('configs/a.json', folder)).dataDir).toBe(join(folder, 'data'));
    const absolute = await createFile('b.json', JSON.stringify({ port: 1, dataDir: join(folder, 'x') }));
    expect((await loadConfig(absolute, '/')).dataDir).toBe(join(folder, 'x'));
  });

  test('reads UTF-16 with a byte order mark, in both byte orders', async () => {
    const bytes = Buffer.from('\uFEFF{ "port": 7 }\r\n', 'utf16le');
    expect((await loadConfig(await createFile('little.json', bytes))).port).toBe(7);
    expect((await loadConfig(await createFile('big.json', bytes.swap16()))).port).toBe(7);
  });

  test('refuses a field that occurs twice, and names its line', async () => {
    const path = await createFile('a.json', '{ "port": 1, "buckets": { "a": {} },\n"buckets": {} }');
    await expect(loadConfig(path)).rejects.toThrow('line 2, column 1: "buckets" occurs twice');
  });

  test('names a field that is nested too deeply to print', async () => {
    const path = await createFile('a.json', `{"port":1,"labels":${'['.repeat(50_000)}${']'.repeat(50_000)}}`);
    await expect(loadConfig(path)).rejects.toThrow('labels: found [[[');
  });

  test('lists only the first problems of a data file', async () => {
    const fields = Array.from({ length: 100 }, (_, i) => `"user${i}":1`);
    const path = await createFile('a.json', `{"port":1,${fields.join()}}`);
    await expect(loadConfig(path)).rejects.toThrow(/100 problems(\n.*){10}\n {2}and 90 more$/);
  });

  test('accepts a byte order mark, and replaces invalid name characters with dashes', async () => {
    const path = await createFile('my peer.JSON', '\uFEFF{ "port": 1 }');
    expect((await loadConfig(path)).name).toBe('my-peer');
  });
});

describe('loadConfig with an object', () => {
  test('resolves paths against the working directory', async () => {
    expect(await loadConfig({ port: 7 }, folder)).toMatchObject({
      name: 'peer-7',
      dataDir: join(folder, '.rumeur', 'peer-7'),
    });
  });
});

describe('loadConfig errors', () => {
  const expectRejection = (path: string, message: RegExp) =>
    expect(loadConfig(path)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(message),
    });

  test('rejects a missing file, a directory, an oversized file and invalid UTF-8', async () => {
    await expectRejection(join(folder, 'none.json'), /none\.json: no such file/);
    await expectRejection(folder, /: is a directory, not a file/);
    await expectRejection(await createFile('a.json', new Uint8Array(1_048_577)), /: too large/);
    await expectRejection(await createFile('b.json', Uint8Array.of(0x7b, 0xff, 0x7d)), /: not UTF-8/);
  });

  test.each([
    ['', 'line 1, column 1'],
    ['{ "port": 1,\n  }', 'line 2, column 3'],
    ['{ "port": 1\n  "host": "x" }', 'line 2, column 3'],
    ['// ports\n{ "port": 1 }', 'line 1, column 1'],
    ["{ 'port': 1 }", 'line 1, column 3'],
    ['{ "port": 1 } x', 'line 1, column 15'],
    ['{ "port":', 'line 1, column 10'],
    ['{ "peers": [1,\n ] }', 'line 2, column 2'],
    ['{ "port": 1,\r\n  "name": \'a\' }', 'line 2, column 11'],
    ['{ "name": "x at position 3", "port": x }', 'line 1, column 38'],
    ['undefined', 'line 1, column 1'],
    ['{ "port": 1', 'line 1, column 12'],
    ['{ "name": "a\nb", "port": 1 }', 'line 1, column 13'],
  ])('locates the syntax error of %j at %s', async (text, position) => {
    await expectRejection(await createFile('c.json', text), new RegExp(`c\\.json: ${position}: `));
  });

  test('does not quote the text around a syntax error', async () => {
    const file = await createFile('e.json', '{ "password": hunter2 }');
    await expectRejection(file, /e\.json: line 1, column 15: Unexpected character "h"$/);
  });

  test('names the file that has an invalid field', async () => {
    await expectRejection(await createFile('d.json', '{ "port": "x" }'), /d\.json: port: found "x"/);
  });
});

test('every example in configs/ is valid, and policies.json has a bucket of each policy', async () => {
  // List only JSON files, because running the examples also creates data directories in configs/.
  const names = (await readdir('configs')).filter((name) => name.endsWith('.json'));
  expect(names).toEqual(expect.arrayContaining(['config1.json', 'policies.json']));
  const configs = await Promise.all(names.map((name) => loadConfig(join('configs', name))));
  const ports = configs.map(({ port }) => port);
  expect(new Set(ports).size).toBe(names.length);
  const { buckets } = await loadConfig(join('configs', 'policies.json'));
  expect(Object.values(buckets).map(({ policy }) => policy)).toEqual([...BUCKET_POLICIES]);
});
