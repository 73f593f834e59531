import { expect, test } from '@jest/globals';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.ts';

test.each([10, 5000, 30_000])('parts of %i bytes keep no larger buffer alive', (length) => {
  const fs = new MemoryFileSystem();
  fs.create('1.log');
  const count = 500;
  for (let n = 0; n < count; n++) {
    const pool = Buffer.alloc(2 ** 17, n);
    fs.append('1.log', [pool.subarray(8, 8 + length)], () => undefined);
  }
  const parts = Array.from({ length: count }, (_, n) => fs.read('1.log', n * length, length));
  expect(parts.every((part, n) => part.equals(Buffer.alloc(length, n)))).toBe(true);
  const buffers = [...new Set(parts.map(({ buffer }) => buffer))];
  const retainedBytes = buffers.reduce((sum, { byteLength }) => sum + byteLength, 0);
  expect(retainedBytes).toBeLessThan(1.25 * count * length + 2 ** 16);
});
