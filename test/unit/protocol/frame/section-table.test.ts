import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import type { EntryMeta } from '../../../../src/model/entry-metadata.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';

const WRITER = 'o'.repeat(21) as WriterId;
const OFFSET = 17;
const SAMPLES = [{ tags: ['é😀', '"],{\\'] }, { tags: ['same'] }, { tags: ['same'] }, undefined, undefined];
const METAS: (EntryMeta | undefined)[] = Array.from({ length: 100 }, (_, i) =>
  i % 7 < SAMPLES.length ? SAMPLES[i % 7] : { expiresAt: i, tags: [`own:${i}`] },
);

const OTHER_WRITER = 'p'.repeat(21) as WriterId;
const CONTEXTS = METAS.map((_, i) =>
  i % 3 === 0 ? undefined : new VersionVector([[i % 2 === 0 ? WRITER : OTHER_WRITER, [1, 1_000 * i]]]),
);

/** Returns an unloaded frame whose metadata and contexts have been read once, and are no longer cached. */
function openUnloaded() {
  const writes = METAS.map((meta, i) =>
    sealEntry({
      writerId: WRITER,
      seq: i + 1,
      stamp: createStamp(1, i),
      key: `k${i}`,
      value: '1',
      meta,
      context: CONTEXTS[i],
    }),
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
  for (const frame of frames) frame.context(0);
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

test('reads the context of one write without those of the others', () => {
  const { frame, lengths } = openUnloaded();
  const hashes = CONTEXTS.map((context) => context?.hash());
  expect(CONTEXTS.map((_, i) => frame.context(i)?.hash())).toEqual(hashes);
  expect(Math.max(...lengths)).toBeLessThan(50);
});

test('detects a change of a context on the disk', () => {
  const { frame, file } = openUnloaded();
  const valuesAt = file.length - METAS.length;
  file.fill(0, valuesAt - 10, valuesAt);
  expect(() => frame.context(98)).toThrow('corrupt');
});
