import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DiskFileSystem } from '../../../../src/storage/log/disk-file-system.js';
import { FileRemovedError } from '../../../../src/storage/log/file-system.js';

let directory: string;
let port: DiskFileSystem;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'rumeur-port-'));
  port = new DiskFileSystem(directory);
});

afterEach(async () => {
  await port.close();
  rmSync(directory, { recursive: true });
});

const append = (name: string, text: string): Promise<unknown> =>
  new Promise((resolve) => port.append(name, [Buffer.from(text)], resolve));

test('files that were removed can be read until the next ones are', async () => {
  for (const name of ['1.log', '2.log']) {
    port.create(name);
    await append(name, `in ${name}`);
  }
  port.remove(['1.log']);
  expect(port.list()).toEqual(['2.log']);
  expect(port.read('1.log', 3, 5).toString()).toBe('1.log');
  port.remove(['2.log']);
  expect(() => port.read('1.log', 3, 5)).toThrow(FileRemovedError);
  expect(port.read('2.log', 0, 100).toString()).toBe('in 2.log');
});

test('a port is closed when what was begun is done', async () => {
  port.create('1.log');
  let isDone = false;
  port.append('1.log', [Buffer.alloc(2 ** 20)], (error) => {
    expect(error).toBeUndefined();
    isDone = true;
  });
  await port.close();
  expect(isDone).toBe(true);
  expect(() => port.read('1.log', 0, 1)).toThrow(FileRemovedError);
});

test('a file that somebody removes, moves or replaces is no longer in its place', async () => {
  for (const name of ['1.log', '2.log', '3.log']) port.create(name);
  expect(await port.isStillLinked('1.log')).toBe(true);
  rmSync(join(directory, '1.log'));
  renameSync(join(directory, '2.log'), join(directory, 'moved'));
  writeFileSync(join(directory, 'other'), 'restored');
  renameSync(join(directory, 'other'), join(directory, '3.log'));
  for (const name of ['1.log', '2.log', '3.log']) expect(await port.isStillLinked(name)).toBe(false);
});

(process.platform === 'linux' ? test : test.skip)('a block that cannot be read comes as zeros', async () => {
  // Where nothing is mapped the memory of a process answers like a bad sector; the first thing mapped is the program.
  const start = parseInt(readFileSync('/proc/self/maps', 'latin1'), 16);
  const memory = new DiskFileSystem('/proc/self');
  try {
    const bytes = memory.read('mem', start - 5000, 5004);
    expect(bytes.subarray(0, 5000)).toEqual(Buffer.alloc(5000));
    expect(bytes.toString('latin1', 5000)).toBe('\x7fELF');
  } finally {
    await memory.close();
  }
});
