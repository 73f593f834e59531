import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  findConfig,
  PACKAGE_ROOT,
  resolveConfigTarget,
  resolveUrlTarget,
  buildLocalUrl,
} from '../../../cli/target-peer.ts';

let folder: string;
let root: string;

beforeEach(async () => {
  const top = await mkdtemp(join(tmpdir(), 'rumeur-target-'));
  folder = join(top, 'here');
  root = join(top, 'package');
  await mkdir(join(folder, 'configs'), { recursive: true });
  await mkdir(join(root, 'configs'), { recursive: true });
});

afterEach(() => rm(join(folder, '..'), { recursive: true }));

async function writeConfig(path: string, content: unknown = { port: 3001 }): Promise<string> {
  await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

describe('findConfig', () => {
  test('finds a path, with or without .json', async () => {
    const path = await writeConfig(join(folder, 'a.json'));
    for (const name of ['a', 'a.json', './a', path]) expect(findConfig(name, folder, root)).toBe(path);
  });

  test('looks for configs/ in the working directory first, and then next to cli.js', async () => {
    const beside = await writeConfig(join(root, 'configs', 'a.json'));
    expect(findConfig('a', folder, root)).toBe(beside);
    const here = await writeConfig(join(folder, 'configs', 'a.json'));
    expect(findConfig('a.json', folder, root)).toBe(here);
    await mkdir(join(folder, 'a'));
    expect(findConfig('a', folder, root)).toBe(here);
  });

  test('lists the paths that it tried', () => {
    expect(() => findConfig('b', folder, root)).toThrow(
      expect.objectContaining({
        code: 'CONFIG_INVALID',
        message: `no config "b"; looked for b, b.json, ${join('configs', 'b')}, ${join('configs', 'b.json')}, ${join(root, 'configs', 'b')}, ${join(root, 'configs', 'b.json')}`,
      }),
    );
    expect(() => findConfig('./b.json', folder, root)).toThrow(/looked for b\.json$/);
    expect(() => findConfig('.', folder, root)).toThrow(/^no config "\."; looked for \.$/);
  });

  test('finds the configs in the package root', () => {
    expect(findConfig('config1.json', folder, PACKAGE_ROOT)).toBe(
      join(process.cwd(), 'configs', 'config1.json'),
    );
  });
});

describe('resolveConfigTarget', () => {
  const resolveTarget = async (content: unknown) =>
    resolveConfigTarget(await writeConfig(join(folder, 'c.json'), content));

  test.each([
    [{ port: 3001 }, 'http://127.0.0.1:3001'],
    [{ port: 3001, host: 'localhost' }, 'http://localhost:3001'],
    [{ port: 3001, host: '::1' }, 'http://[::1]:3001'],
    ['\uFEFF{"port":5}', 'http://127.0.0.1:5'],
  ])('resolves %j to %s', async (content, url) => {
    expect(await resolveTarget(content)).toMatchObject({ url });
  });

  test('uses loopback for a wildcard host', () => {
    expect(buildLocalUrl('0.0.0.0', 1)).toBe('http://127.0.0.1:1');
    expect(buildLocalUrl('::', 1)).toBe('http://[::1]:1');
  });

  test('reads the limits from the config', async () => {
    const target = await resolveTarget({ port: 1, limits: { valueBytes: 10 } });
    expect(target.limits).toMatchObject({
      valueBytes: 10,
      valueDepth: 256,
    });
  });

  test.each([
    [{ port: 0 }, /has port 0, so the peer.s address is not known/],
    [{ port: '1' }, /port: found "1"/],
    [{ prot: 1 }, /did you mean port\?/],
    ['{', /line 1, column 2/],
    ['[]', /expected an object/],
    [{ port: 1, limits: { valueBytes: 'x' } }, /limits\.valueBytes/],
  ])('rejects %j', async (content, message) => {
    await expect(resolveTarget(content)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(message),
    });
  });
});

test('resolveUrlTarget accepts host:port or a port, and rejects a bare host', () => {
  expect(resolveUrlTarget('3001')).toMatchObject({ url: 'http://127.0.0.1:3001' });
  expect(resolveUrlTarget('shop:3001')).toMatchObject({ url: 'http://shop:3001' });
  expect(() => resolveUrlTarget('shop')).toThrow(expect.objectContaining({ code: 'ARGUMENT_INVALID' }));
});
