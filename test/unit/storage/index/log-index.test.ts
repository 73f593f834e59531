import { describe, expect, jest, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import type { EntryMeta } from '../../../../src/model/entry-metadata.ts';
import { getExpiry } from '../../../../src/model/ttl.ts';
import { LogIndex } from '../../../../src/storage/index/log-index.ts';
import { BUCKET, buildFrame, op } from '../../replica/builders.ts';

/** Indexes a frame of 100 writes, and moves its bytes to a source that counts the reads. */
function indexFrame(getMeta: (i: number) => EntryMeta | undefined) {
  const writes = Array.from({ length: 100 }, (_, i) => ({
    ...op('a', i + 1, i, `k${i}`, `é${i}`),
    meta: getMeta(i),
  }));
  const frame = buildFrame(...writes);
  const index = new LogIndex();
  const disk = Buffer.from(frame.bytes);
  const read = jest.fn((at: number, length: number) => disk.subarray(at, at + length));
  index.addFrame(frame, 1, 'new');
  frame.unload(
    {
      read,
      reportCorruption(what) {
        throw new Error(`corrupt: ${what}`);
      },
    },
    0,
  );
  return { index, disk, read };
}

describe.each<[string, (i: number) => EntryMeta | undefined]>([
  ['no metadata', () => undefined],
  ['one expiry time', () => ({ expiresAt: 5000 })],
  ['different expiry times', (i) => (i % 2 === 0 ? { expiresAt: 5000 + i } : undefined)],
])('a value in a frame with %s', (_name, getMeta) => {
  test.each([0, 41, 42, 99])('needs one read, of only its own bytes (write %i)', (i) => {
    const { index, read } = indexFrame(getMeta);
    const cell = index.get(BUCKET, `k${i}`);
    const value = `"é${i}"`;
    expect(cell.map((entry) => entry.value)).toEqual([value]);
    const expiresAt = getMeta(i)?.expiresAt ?? Infinity;
    expect(cell.map((entry) => getExpiry(entry))).toEqual([expiresAt]);
    const readLengths = read.mock.calls.map(([, length]) => length);
    expect(readLengths).toEqual([Buffer.byteLength(value)]);
  });

  test('is verified when it is read', () => {
    const { index, disk } = indexFrame(getMeta);
    disk.write('"é43"', disk.indexOf('"é42"'));
    expect(() => index.get(BUCKET, 'k42')[0]?.value).toThrow('corrupt: the value of');
  });
});

test('metadata other than an expiry time is read from the header', () => {
  const getMeta = (i: number): EntryMeta =>
    i === 7 ? { expiresAt: 5000, tags: ['t'] } : { expiresAt: 5000 };
  const [entry] = indexFrame(getMeta).index.get(BUCKET, 'k7');
  expect(entry?.value).toBe('"é7"');
  expect(entry?.meta).toEqual(getMeta(7));
});
