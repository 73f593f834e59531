import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { type FileHandle, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { AtomicFile } from '../../../../src/backup/targets/atomic-file.ts';

let path: string;
let file: AtomicFile;
beforeEach(async () => {
  const folder = await mkdtemp(join(tmpdir(), 'rumeur-atomic-'));
  path = join(folder, 'output');
  await writeFile(path, 'old');
  file = await AtomicFile.create(path);
  await file.write('new');
});
afterEach(async () => {
  jest.restoreAllMocks();
  await file.discard();
  await rm(dirname(path), { recursive: true });
});

async function failNextFlush(code: string): Promise<void> {
  const handle = await open(path);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle) as FileHandle;
  const error = Object.assign(new Error(code), { code });
  jest.spyOn(prototype, 'sync').mockRejectedValueOnce(error);
}

test.each(['EACCES', 'EPERM', 'EBADF'])('a flush that fails with %s keeps the old file', async (code) => {
  await failNextFlush(code);
  await expect(file.finish()).rejects.toThrow('cannot write');
  expect(await readFile(path, 'utf8')).toBe('old');
});

test.each(['EINVAL', 'ENOTSUP'])('a file system without a flush (%s) gets the new file', async (code) => {
  await failNextFlush(code);
  await file.finish();
  expect(await readFile(path, 'utf8')).toBe('new');
});
