import { afterEach, expect, jest, test } from '@jest/globals';
import { type FileHandle, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { measureDisk } from '../../../../src/services/diagnostics/measure-disk.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

/** Makes each flush take 110 ms, until `durationMs` have passed since the first one. */
async function slowDownFlushes(durationMs: number) {
  const file = await open(process.execPath);
  await file.close();
  let endsAt: number | undefined;
  return jest.spyOn(Object.getPrototypeOf(file) as FileHandle, 'datasync').mockImplementation(async () => {
    endsAt ??= performance.now() + durationMs;
    if (performance.now() < endsAt) await sleep(110);
  });
}

test('flushes a fast disk once', async () => {
  const flush = await slowDownFlushes(0);
  await measureDisk(tmpdir());
  expect(flush).toHaveBeenCalledTimes(1);
});

test('outlasts a short burst of load', async () => {
  await slowDownFlushes(600);
  const { disk } = await measureDisk(tmpdir());
  expect(disk?.flushMs).toBeLessThan(100);
});

test('reports a disk that stays slow', async () => {
  await slowDownFlushes(Infinity);
  const { disk } = await measureDisk(tmpdir());
  expect(disk?.flushMs).toBeGreaterThan(100);
});
