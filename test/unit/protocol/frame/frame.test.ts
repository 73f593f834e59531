import { describe, expect, jest, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { Buffer } from 'node:buffer';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry, type UnsealedEntry } from '../../../../src/model/entry.ts';
import { MAX_CAUSAL_INTERVALS } from '../../../../src/model/policies/causal-merge.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { estimateSize } from '../../../../src/protocol/atomic-batch-size.ts';
import { validateFrame } from '../../../../src/protocol/frame/validate.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import type { FrameSource } from '../../../../src/protocol/frame/frame-source.ts';
import { collectEntries, buildFrames } from '../../../../src/protocol/frame/frame-builder.ts';
import { MAX_CONTEXT_INTERVALS } from '../../../../src/protocol/limits.ts';
import { frame, ops, plainWrite, toPlainData } from '../arbitrary.ts';
import { forge } from './forge.ts';

const HEADER_BYTES = 63 + DEFAULT_BUCKET.length;
const ROW_BYTES = 8;
const ENCODED_WRITER_ID_BYTES = 22;
const O = 'o'.repeat(21) as WriterId;
const P = 'p'.repeat(21) as WriterId;

const tombstone = (seq: number, context?: VersionVector): UnsealedEntry => {
  const entry = { writerId: O, seq, stamp: createStamp(1, seq), key: 'k', value: null };
  return context === undefined ? entry : { ...entry, context };
};
const describeWrites = (writes: readonly UnsealedEntry[]): unknown => toPlainData(writes.map(plainWrite));
const buildFrame = (...writes: UnsealedEntry[]): Frame => Frame.of(DEFAULT_BUCKET, writes.map(sealEntry));

describe('a frame', () => {
  test.each([1, -1, 2 ** 37 - 1, 2 ** 37, -(2 ** 40)])(
    'keeps timestamps that are %d ms apart',
    (distance) => {
      const stamps = [createStamp(2 ** 41, 0), createStamp(2 ** 41 + distance, 1)];
      const built = buildFrame(...stamps.map((stamp, i) => ({ ...tombstone(i + 1), stamp })));
      expect(built.entries.map(({ stamp }) => stamp)).toEqual(stamps);
    },
  );

  test('is built from the writes of other frames by copying the bytes of their values', async () => {
    await fc.assert(
      fc.property(ops, fc.iterator(fc.boolean()), (list, isKept) => {
        const sources: Frame[] = [];
        for (let i = 0; i < list.length; i += 3) {
          const group = list.slice(i, i + 3).map(sealEntry);
          sources.push(...buildFrames(DEFAULT_BUCKET, group));
        }
        const kept = collectEntries(sources).filter(() => isKept.next().value === true);
        const expected = buildFrames(DEFAULT_BUCKET, kept.map(plainWrite).map(sealEntry));
        const decode = jest.spyOn(Frame.prototype, 'value');
        const copies = buildFrames(DEFAULT_BUCKET, kept);
        const decoded = decode.mock.calls.length;
        decode.mockRestore();
        expect(decoded).toBe(0);
        expect(copies.map(({ bytes }) => bytes.toString('hex'))).toEqual(
          expected.map(({ bytes }) => bytes.toString('hex')),
        );
      }),
    );
  });

  test('returns its writes, both before and after it is parsed from bytes', async () => {
    await fc.assert(
      fc.property(ops, (list) => {
        const frames = buildFrames(DEFAULT_BUCKET, list.map(sealEntry));
        const opened = frames.map(({ bytes }) => Frame.open(bytes));
        opened.forEach(validateFrame);
        for (const variant of [frames, opened]) {
          const entries = collectEntries(variant);
          expect(describeWrites(entries)).toEqual(describeWrites(list));
          const checksums = list.map((write) => sealEntry(write).check);
          expect(entries.map(({ check }) => check)).toEqual(checksums);
          expect(variant.every((built) => built.verifyChecksums())).toBe(true);
        }
      }),
    );
  });

  test('reads the same writes from its source after it is unloaded', async () => {
    await fc.assert(
      fc.property(frame, fc.nat(50), (built, at) => {
        const file = Buffer.concat([Buffer.alloc(at, 7), built.bytes]);
        const source: FrameSource = {
          read: (from, length) => file.subarray(from, from + length),
          reportCorruption: (what) => {
            throw new Error(what);
          },
        };
        const unloaded = Frame.open(built.bytes);
        const corrupt = Frame.open(built.bytes);
        unloaded.unload(source, at);
        expect(describeWrites(unloaded.entries)).toEqual(describeWrites(built.entries));
        corrupt.unload(source, at);
        // Flip one bit of the last byte.
        file[file.length - 1] = (file[file.length - 1] as number) ^ 1;
        expect(() => corrupt.entries.map(plainWrite)).toThrow(/^the (value of|header of the frame)/);
      }),
    );
  });

  test('has the documented layout', () => {
    const first = { ...tombstone(1), value: '"one"', stamp: createStamp(0, 5) };
    const second = { ...tombstone(2), stamp: createStamp(0, 6), key: 'l' };
    expect(Buffer.from(buildFrame(first, second).withHops(1))).toEqual(forge());
    // With a gap in the sequence numbers, each write lists its offset from the first number, and its stamp.
    const listed = [first, { ...second, seq: 9 }];
    expect(Buffer.from(buildFrame(...listed).withHops(1))).toEqual(
      forge({
        listed: [
          [0, 5n],
          [8, 6n],
        ],
      }),
    );
  });

  test('takes no bytes for absent contexts, and lists each writer id only once', () => {
    const own = new VersionVector([[O, [1, 5, 9, 9]]]);
    const other = new VersionVector([[P, [1, 5]]]);
    const bare = HEADER_BYTES + ROW_BYTES + '["k"]'.length;
    expect(buildFrame(tombstone(1))).toHaveLength(bare);
    // The context adds 10 bytes: five list headers, the writer index 0 and four small numbers.
    expect(buildFrame(tombstone(1, own))).toHaveLength(bare + 10);
    const named = buildFrame(tombstone(1, other));
    const twice = buildFrame(tombstone(1, other), tombstone(2, other));
    const firstContextBytes = 8;
    const secondContextBytes = 5;
    expect(named).toHaveLength(bare + firstContextBytes + ENCODED_WRITER_ID_BYTES);
    expect(twice.length - named.length).toBe(ROW_BYTES + ',"k"'.length + secondContextBytes);
  });

  test('takes at most three times the estimated size of its writes, plus fixed overhead', async () => {
    await fc.assert(
      fc.property(ops, (list) => {
        const countEscapeCharacters = (key: string): number => JSON.stringify(key).length - `"${key}"`.length;
        const escapes = list.reduce((sum, { key }) => sum + countEscapeCharacters(key), 0);
        const rough = list.reduce((sum, op) => sum + estimateSize(op), 0);
        const frames = buildFrames(DEFAULT_BUCKET, list.map(sealEntry));
        // A frame stores each writer id only once, however many contexts refer to it.
        const named = list.reduce((sum, { context }) => sum + (context?.size ?? 0), 0);
        const fixedOverhead = frames.length * (HEADER_BYTES + ROW_BYTES) + ENCODED_WRITER_ID_BYTES * named;
        const length = frames.reduce((sum, built) => sum + built.length, 0);
        expect(length).toBeLessThanOrEqual(3 * rough + escapes + fixedOverhead);
      }),
    );
  });

  test('distinguishes an empty context from no context, because their checksums differ', () => {
    const written = buildFrame(tombstone(1), tombstone(2, new VersionVector()));
    const read = Frame.open(written.bytes);
    expect(read.entries.map(({ context }) => context?.size)).toEqual([undefined, 0]);
    expect(new Set(read.entries.map(({ check }) => check)).size).toBe(2);
  });

  test('has room for every context that a policy writes', () => {
    expect(MAX_CONTEXT_INTERVALS).toBeGreaterThanOrEqual(MAX_CAUSAL_INTERVALS);
  });

  test('changes only the hop count when it is forwarded', () => {
    const built = buildFrame(tombstone(1));
    expect(built.withHops(0)).toBe(built.bytes);
    const further = built.withHops(3);
    const changedBytes = [...further].filter((byte, i) => byte !== built.bytes[i]);
    expect(changedBytes).toEqual([3]);
  });
});

describe('buildFrames', () => {
  test('splits writes by writer id and message size, in sequence order', () => {
    const value = `"${'v'.repeat(40_000)}"`;
    const writes = [3, 1, 2].flatMap((seq) => [
      { ...tombstone(seq), value },
      { ...tombstone(seq), writerId: P },
    ]);
    const frames = buildFrames(DEFAULT_BUCKET, writes.map(sealEntry));
    // Each row is a frame's writer, first sequence number and last sequence number.
    expect(frames.map(({ writerId, seqs }) => [writerId[0], ...seqs])).toEqual([
      ['o', 1, 1],
      ['o', 2, 2],
      ['o', 3, 3],
      ['p', 1, 3],
    ]);
  });

  test('splits writes whose sequence numbers are 2^32 or more apart', () => {
    const seqs = [1, 2 ** 32, 2 ** 32 + 1];
    const frames = buildFrames(
      DEFAULT_BUCKET,
      seqs.map((seq) => sealEntry(tombstone(seq))),
    );
    expect(frames.map((built) => built.seqs)).toEqual([
      [1, 1, 2 ** 32, 2 ** 32],
      [2 ** 32 + 1, 2 ** 32 + 1],
    ]);
  });
});
