import { describe, expect, test } from '@jest/globals';
import fc, { anyCharacter } from '../../../tools/properties.ts';
import { Buffer } from 'node:buffer';
import { digest128, equalBytes, toHex, utf8 } from '../../../../src/model/base/bytes.ts';
import { compareUtf8 } from '../../../../src/model/base/compare-utf8.ts';

/** Well-formed text, biased towards characters that UTF-16 and UTF-8 sort differently. */
const text = fc.oneof(
  fc.string({ unit: anyCharacter }),
  fc.string({
    unit: fc.constantFrom('a', 'é', '\ud7ff', '\ue000', '\uffff', '\u{10000}', '\u{10ffff}'),
  }),
);

describe('bytes', () => {
  test('compareUtf8 orders strings by their UTF-8 bytes', async () => {
    await fc.assert(
      fc.property(text, text, (a, b) => {
        const byteOrder = Buffer.compare(Buffer.from(a), Buffer.from(b));
        expect(Math.sign(compareUtf8(a, b))).toBe(Math.sign(byteOrder));
      }),
    );
  });

  test('toHex and equalBytes read only the bytes within a view', () => {
    const whole = utf8('xabcx');
    const part = whole.subarray(1, 4);
    expect(toHex(part)).toBe('616263');
    expect(equalBytes(part, utf8('abc'))).toBe(true);
    expect(equalBytes(part, utf8('abcx'))).toBe(false);
  });

  test('digest128 returns the first 16 bytes of SHA-256', () => {
    const digest = digest128(utf8('abc'));
    expect(toHex(digest)).toBe('ba7816bf8f01cfea414140de5dae2223');
  });
});
