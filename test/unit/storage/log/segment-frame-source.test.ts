import { Buffer } from 'node:buffer';
import { expect, jest, test } from '@jest/globals';
import { CorruptionHandler } from '../../../../src/storage/log/corruption-error.ts';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.ts';
import { SegmentFrameSource } from '../../../../src/storage/log/segment-frame-source.ts';

const FRAME_BYTES = 300;
const RISING = Array.from({ length: 200 }, (_, i) => i);

test.each([
  ['rising', RISING],
  ['falling', RISING.toReversed()],
])('a %s scan reads many small frames at once', (_, order) => {
  const frames = RISING.map((i) => Buffer.alloc(FRAME_BYTES, i));
  const fs = new MemoryFileSystem();
  fs.create('1.log');
  fs.append('1.log', [Buffer.concat(frames)], () => undefined);
  const read = jest.spyOn(fs, 'read');
  const source = new SegmentFrameSource(fs, 1, new CorruptionHandler());
  const misread = order.filter((i) => !frames[i]?.equals(source.scan(i * FRAME_BYTES, FRAME_BYTES)));
  expect(misread).toEqual([]);
  expect(read.mock.calls.length).toBeLessThan(10);
});
