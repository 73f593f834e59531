import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import type { Stamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { validateFrame } from '../../../../src/protocol/frame/validate.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { MalformedMessage } from '../../../../src/protocol/codec/fields.ts';

const O = 'o'.repeat(21) as WriterId;
const P = 'p'.repeat(21) as WriterId;

const write = (seq: number, stamp: number, value: string | null, context?: VersionVector) =>
  sealEntry({
    writerId: O,
    seq,
    stamp: BigInt(stamp) as Stamp,
    key: `k${seq}`,
    value,
    context,
  });

const FRAMES = {
  dense: Frame.of(DEFAULT_BUCKET, [write(3, 7, '"one"'), write(4, 8, null), write(5, 9, '[2]')]),
  listed: Frame.of(DEFAULT_BUCKET, [
    write(3, 7, '"one"', new VersionVector([[P, [1, 4]]])),
    write(9, 70, '2', new VersionVector([[O, [3, 3]]])),
  ]),
};

const formatWrites = (frame: Frame): string =>
  frame.entries
    .map(({ key, seq, stamp, value, context }) => [key, seq, stamp, value, context?.toText()].join(' '))
    .join('\n');

/** Returns the writes that a peer decodes from these bytes, or `undefined` if it rejects them. */
function receive(bytes: Uint8Array): string | undefined {
  try {
    const frame = Frame.open(bytes);
    validateFrame(frame);
    return formatWrites(frame);
  } catch (error) {
    if (error instanceof MalformedMessage) return undefined;
    throw error;
  }
}

describe.each(Object.entries(FRAMES))('a corrupt %s frame', (_, frame) => {
  const { bytes } = frame;

  test('is rejected or decodes unchanged after any single-byte change', () => {
    for (let at = 0; at < bytes.length; at++) {
      // Flip the lowest bit, the highest bit or all bits, or clear the byte by XOR with itself.
      for (const mask of [1, 0x80, 0xff, bytes[at] as number]) {
        const corrupt = Buffer.from(bytes);
        corrupt[at] = (corrupt[at] as number) ^ mask;
        expect([undefined, formatWrites(frame)]).toContain(receive(corrupt));
        // The checksum covers everything except the first four bytes, which include the hop count.
        if (at >= 4 && mask !== 0) expect(receive(corrupt)).toBeUndefined();
      }
    }
  });

  test('is detected when it is loaded from the log, or still decodes unchanged', () => {
    for (let at = 0; at < bytes.length; at++) {
      for (const mask of [1, 0x80, 0xff]) {
        const corrupt = Buffer.from(bytes);
        corrupt[at] = (corrupt[at] as number) ^ mask;
        const unloaded = Frame.fromHeader(bytes);
        unloaded.unload(
          {
            read: (from, length) => corrupt.subarray(from, from + length),
            reportCorruption(what): never {
              throw new MalformedMessage(what);
            },
          },
          0,
        );
        let sent: string | undefined;
        try {
          sent = receive(unloaded.load().bytes);
        } catch (error) {
          // The load has detected the corruption.
          if (error instanceof MalformedMessage) continue;
          throw error;
        }
        expect(sent).toBe(formatWrites(frame));
      }
    }
  });

  test('is rejected if it is truncated or extended', () => {
    for (let length = 0; length < bytes.length; length++) {
      expect(receive(bytes.subarray(0, length))).toBeUndefined();
    }
    expect(receive(Buffer.concat([bytes, Buffer.from('1')]))).toBeUndefined();
  });
});
