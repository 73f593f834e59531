import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import {
  nextStamp,
  type Stamp,
  STAMP_ZERO,
  createStamp,
  stampFromText,
  stampMillis,
  stampToText,
} from '../../../src/model/timestamp.ts';

const STAMP_MAX = 2n ** 64n - 1n;
const anyStamp = fc.bigInt({ min: 0n, max: STAMP_MAX }).map((n) => n as Stamp);

describe('stamps', () => {
  test('the text form round-trips and sorts like the stamp', async () => {
    await fc.assert(
      fc.property(anyStamp, anyStamp, (a, b) => {
        expect(stampToText(a) < stampToText(b)).toBe(a < b);
        expect(stampFromText(stampToText(a))).toBe(a);
      }),
    );
    for (const wrong of ['', '0', '000000000000000g', '0000000000000000 ', '000000000000000A']) {
      expect(stampFromText(wrong)).toBeUndefined();
    }
  });

  test('the next stamp is greater than the last stamp and not behind the clock', async () => {
    await fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: STAMP_MAX - 1n }), fc.nat(2 ** 31), (last, now) => {
        const next = nextStamp(last as Stamp, now);
        expect(next).toBeGreaterThan(last);
        expect(next).toBeGreaterThanOrEqual(createStamp(now));
      }),
    );
  });

  test('the counter carries into the milliseconds', () => {
    expect(nextStamp(createStamp(1000, 0xffff), 1000)).toBe(createStamp(1001));
    expect(stampMillis(createStamp(1000, 0xffff))).toBe(1000);
  });

  test('a clock out of range is clamped', () => {
    expect(createStamp(-5)).toBe(STAMP_ZERO);
    expect(stampMillis(createStamp(2 ** 60))).toBe(2 ** 48 - 1);
    expect(createStamp(1.9)).toBe(createStamp(1));
  });
});
