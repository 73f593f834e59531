import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import type { EntryMeta } from '../../../../src/model/entry-metadata.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';

const WRITER = 'o'.repeat(21) as WriterId;
const OFFSET = 17;
const SAMPLES = [{ tags: ['é😀', '"],{\\'] }, { tags: ['same'] }, { tags: ['same'] }, undefined, undefined];
const METAS: (EntryMeta | undefined)[] = Array.from({ length: 100 }, (_, i) =>
  i % 7 < SAMPLES.length ? SAMPLES[i % 7] : { expiresAt: i, tags: [`own:${i}`] },
);

/** Returns an unloaded frame whose metadata has been read once, and is no longer cached. */
function openUnloaded() {
  const writes = METAS.map((meta, i) =>
    sealEntry({ writerId: WRITER, seq: i + 1, stamp: createStamp(1, i), key: `k${i}`, value: '1', meta }),
  );
  const { bytes } = Frame.of(DEFAULT_BUCKET, writes);
  const file = Buffer.concat([Buffer.alloc(OFFSET), bytes]);
  const lengths: number[] = [];
  const read = (at: number, length: number): Buffer => {
    lengths.push(length);
    return file.subarray(at, at + length);
  };
  const reportCorruption = (what: string): never => {
    throw new Error(`corrupt: ${what}`);
  };
  const frames = [Frame.open(bytes), Frame.open(bytes)] as const;
  for (const frame of frames) frame.unload({ read, reportCorruption }, OFFSET);
  for (const frame of frames) frame.meta(0);
  lengths.length = 0;
  return { frame: frames[0], file, lengths };
}

test('reads the metadata of one write without that of the others', () => {
  const { frame, lengths } = openUnloaded();
  for (let i = METAS.length - 1; i >= 0; i--) expect(frame.meta(i)).toEqual(METAS[i]);
  expect(Math.max(...lengths)).toBeLessThan(50);
});

test('reads the whole header for a scan', () => {
  const { frame, lengths } = openUnloaded();
  expect(METAS.map((_, i) => frame.meta(i))).toEqual(METAS);
  expect(lengths.length).toBeLessThan(10);
});

test('detects a change of the metadata on the disk', () => {
  const { frame, file } = openUnloaded();
  file.write('9', file.indexOf('own:40') + 'own:'.length);
  expect(() => frame.meta(40)).toThrow('corrupt');
});
