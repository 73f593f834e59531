import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import {
  constants,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { DiskFileSystem } from '../../../../src/storage/log/disk-file-system.ts';
import { FileRemovedError } from '../../../../src/storage/log/file-system.ts';

const testOnLinux = process.platform === 'linux' ? test : test.skip;
/** Windows can keep the name of a deleted file until the file is closed. */
const testWithImmediateUnlink = process.platform === 'win32' ? test.skip : test;

let directory: string;
let fs: DiskFileSystem;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'rumeur-port-'));
  fs = new DiskFileSystem(directory);
});

afterEach(async () => {
  await fs.close();
  rmSync(directory, { recursive: true });
});

const append = (name: string, text: string): Promise<unknown> =>
  new Promise((resolve) => fs.append(name, [Buffer.from(text)], resolve));

testWithImmediateUnlink('a removed file is no longer listed', () => {
  fs.create('1.log');
  fs.create('2.log');
  fs.remove(['1.log']);
  expect(fs.list()).toEqual(['2.log']);
});

test('removed files stay readable until the next removal', async () => {
  for (const name of ['1.log', '2.log']) {
    fs.create(name);
    await append(name, `in ${name}`);
  }
  fs.remove(['1.log']);
  expect(fs.read('1.log', 3, 5).toString()).toBe('1.log');
  fs.remove(['2.log']);
  expect(fs.list()).not.toContain('1.log');
  expect(() => fs.read('1.log', 3, 5)).toThrow(FileRemovedError);
  expect(fs.read('2.log', 0, 100).toString()).toBe('in 2.log');
});

test('plain and synchronous writes append in order, also to an older file', async () => {
  const appendAndFlush = (...texts: string[]): Promise<unknown> => {
    const parts = texts.map((text) => Buffer.from(text));
    return new Promise((resolve) => fs.appendAndFlush('1.log', parts, resolve));
  };
  fs.create('1.log');
  await append('1.log', 'a');
  await appendAndFlush('b', 'c');
  await append('1.log', 'd');
  await appendAndFlush(...'e'.repeat(2000).split(''));
  fs.create('2.log');
  await appendAndFlush('f');
  expect(readFileSync(join(directory, '1.log'), 'utf8')).toBe(`abcd${'e'.repeat(2000)}f`);
});

testOnLinux(
  'synchronous writes replace preallocated zeros, which a finished file no longer has',
  async () => {
    const appendAndFlush = (text: string): Promise<unknown> =>
      new Promise((resolve) => fs.appendAndFlush('1.log', [Buffer.from(text)], resolve));
    const earlier = 'a'.repeat(10_000);
    fs.create('1.log');
    await append('1.log', earlier);
    await appendAndFlush('b');
    const { size } = fs.identify('1.log');
    await append('1.log', 'c');
    await appendAndFlush('d');
    expect(fs.identify('1.log').size).toBe(size);
    expect(fs.read('1.log', earlier.length, 4).toString()).toBe('bcd\0');
    fs.create('2.log');
    expect(readFileSync(join(directory, '1.log'), 'utf8')).toBe(`${earlier}bcd`);
  },
);

testOnLinux('only the newest file is open with O_DSYNC', async () => {
  const listSynchronous = (): string[] =>
    readdirSync('/proc/self/fd').flatMap((fd) => {
      try {
        const info = readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8');
        const [, octalFlags = ''] = /flags:\s*(\d+)/.exec(info) ?? [];
        const isSynchronous = (parseInt(octalFlags, 8) & constants.O_DSYNC) !== 0;
        if (!isSynchronous) return [];
        return [basename(readlinkSync(`/proc/self/fd/${fd}`))];
      } catch {
        // The descriptor that listed the directory is closed by now.
        return [];
      }
    });
  const before = listSynchronous();
  for (const name of ['1.log', '2.log']) fs.create(name);
  expect(listSynchronous().sort()).toEqual([...before, '2.log'].sort());
  await fs.close();
  expect(listSynchronous()).toEqual(before);
});

test('an urgent callback runs after the current code, but before the next turn', async () => {
  const order: string[] = [];
  const later = new Promise<void>((resolve) => fs.defer(resolve)).then(() => order.push('later'));
  const isUrgent = true;
  fs.defer(() => order.push('urgent'), isUrgent);
  order.push('current');
  await later;
  expect(order).toEqual(['current', 'urgent', 'later']);
});

test('close waits for the operation in progress', async () => {
  fs.create('1.log');
  let isDone = false;
  fs.append('1.log', [Buffer.alloc(2 ** 20)], (error) => {
    expect(error).toBeUndefined();
    isDone = true;
  });
  await fs.close();
  expect(isDone).toBe(true);
  expect(() => fs.read('1.log', 0, 1)).toThrow(FileRemovedError);
});

testWithImmediateUnlink('isStillLinked is false for a file that was removed', async () => {
  fs.create('1.log');
  expect(await fs.isStillLinked('1.log')).toBe(true);
  rmSync(join(directory, '1.log'));
  expect(await fs.isStillLinked('1.log')).toBe(false);
});

test('isStillLinked is false for a file that was moved or replaced', async () => {
  for (const name of ['2.log', '3.log']) fs.create(name);
  expect(await fs.isStillLinked('2.log')).toBe(true);
  renameSync(join(directory, '2.log'), join(directory, 'moved'));
  writeFileSync(join(directory, 'other'), 'restored');
  // Windows cannot rename over an open file.
  renameSync(join(directory, '3.log'), join(directory, 'replaced'));
  renameSync(join(directory, 'other'), join(directory, '3.log'));
  for (const name of ['2.log', '3.log']) expect(await fs.isStillLinked(name)).toBe(false);
});

testOnLinux('an unreadable block is returned as zeros', async () => {
  // Reading unmapped memory through /proc/self/mem fails like reading a bad sector. The read below starts in
  // unmapped memory and ends in the first mapping of the executable.
  const mappings = readFileSync('/proc/self/maps', 'utf8').split('\n');
  const start = parseInt(mappings.find((line) => line.endsWith(process.execPath)) ?? '', 16);
  const memory = new DiskFileSystem('/proc/self');
  try {
    const bytes = memory.read('mem', start - 5000, 5004);
    expect(bytes.subarray(0, 5000)).toEqual(Buffer.alloc(5000));
    expect(bytes.toString('latin1', 5000)).toBe('\x7fELF');
  } finally {
    await memory.close();
  }
});
