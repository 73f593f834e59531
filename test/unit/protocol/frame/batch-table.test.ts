import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import type { BatchRange } from '../../../../src/model/atomic-batch.ts';
import { sealEntry, type UnsealedEntry } from '../../../../src/model/entry.ts';
import { BatchCutter } from '../../../../src/protocol/atomic-batch-size.ts';
import { decodeMessage } from '../../../../src/protocol/codec.ts';
import { checkStampsRise, validateFrame } from '../../../../src/protocol/frame/validate.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { MAX_BATCH_BYTES, MAX_PUSH_FRAMES } from '../../../../src/protocol/limits.ts';
import { MalformedMessage } from '../../../../src/protocol/codec/fields.ts';
import { buildFrame, op } from '../../replica/builders.ts';

const buildWrite = (seq: number, at: number, batch?: BatchRange): UnsealedEntry => ({
  ...op('a', seq, at, `k${seq}`),
  batch,
});

function receive(...writes: UnsealedEntry[]): Frame {
  const frame = Frame.open(buildFrame(...writes).bytes);
  validateFrame(frame);
  checkStampsRise(frame);
  return frame;
}

describe('a frame', () => {
  test('preserves the batch and stamp of each write, even if the frame contains only part of a batch', () => {
    const firstBatch = { first: 1, last: 4 };
    const secondBatch = { first: 6, last: 9 };
    const writes = [
      buildWrite(2, 0, firstBatch),
      buildWrite(4, 0, firstBatch),
      buildWrite(5, 1),
      buildWrite(6, 2, secondBatch),
    ];
    const fields = ({ seq, stamp, batch }: UnsealedEntry) => ({ seq, stamp, batch });
    expect(receive(...writes).entries.map(fields)).toEqual(writes.map(fields));
  });

  test('is 16 bytes larger with one batch than with separate writes', () => {
    const singles = Array.from({ length: 500 }, (_, i) => {
      const write = buildWrite(i + 1, 0);
      return { ...write, stamp: write.stamp + BigInt(i) } as UnsealedEntry;
    });
    const batch = singles.map(({ seq }) => buildWrite(seq, 0, { first: 1, last: 500 }));
    expect(receive(...batch).length - receive(...singles).length).toBe(16);
  });

  test.each([
    ['a write beyond the end of its batch', [1, 5].map((seq) => buildWrite(seq, 0, { first: 1, last: 2 }))],
    ['a batch that begins below seq 1', [buildWrite(1, 0, { first: 0, last: 2 })]],
    ['one stamp for two batches', [1, 2].map((seq) => buildWrite(seq, 0, { first: seq, last: seq }))],
    ['one stamp inside and outside a batch', [buildWrite(1, 0, { first: 1, last: 1 }), buildWrite(2, 0)]],
  ])('with %s is malformed', (_, writes) => {
    expect(() => receive(...writes)).toThrow(MalformedMessage);
  });
});

test.each([
  ['of two writer ids', [op('a', 1, 0, 'k'), op('b', 2, 0, 'k')]],
  ['out of order', [op('a', 2, 0, 'k'), op('a', 2, 0, 'k')]],
  ['beyond the limit', Array.from({ length: MAX_PUSH_FRAMES + 1 }, (_, i) => op('a', i + 1, i, 'k'))],
])('a push with frames %s is malformed', (_, writes) => {
  const frames = writes.map((write) => buildFrame(write).bytes);
  expect(() => decodeMessage(Buffer.concat(frames))).toThrow(MalformedMessage);
});

test('a batch that exceeds the size limit is split across messages', () => {
  const value = JSON.stringify('v'.repeat(MAX_BATCH_BYTES / 3));
  const entry = sealEntry({ ...buildWrite(1, 0, { first: 1, last: 9 }), value });
  const cutter = new BatchCutter();
  const isFull = true;
  const cuts = Array.from({ length: 3 }, () => cutter.endsBefore(entry, entry, isFull));
  // Each entry is just over a third of the limit, so the third one no longer fits.
  expect(cuts).toEqual([false, false, true]);
});
