import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import {
  contextFromText,
  contextToText,
  MAX_LISTED_SIBLINGS,
} from '../../../../src/model/policies/client-causal-context.ts';
import type { Stamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const id = fc.stringMatching(/^[A-Za-z0-9_-]{21}$/).map((text) => text as WriterId);
const interval = fc.tuple(fc.integer({ min: 1, max: 2 ** 50 }), fc.integer({ min: 0, max: 2 ** 40 }));
const context = fc
  .record({
    rows: fc.array(fc.tuple(id, interval), { maxLength: 8 }),
    stamp: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map((n) => n as Stamp),
  })
  .map(({ rows, stamp }) => {
    const dots = new VersionVector();
    for (const [writerId, [lo, length]] of rows) dots.add(writerId, lo, lo + length);
    return { dots, stamp };
  });
const invalid = expect.objectContaining({ code: 'ARGUMENT_INVALID' }) as object;

describe('the text of a context', () => {
  test('round-trips and is URL-safe', async () => {
    await fc.assert(
      fc.property(context, (written) => {
        const text = contextToText(written);
        expect(encodeURIComponent(text)).toBe(text);
        const read = contextFromText(text);
        expect(read.stamp).toEqual(written.stamp);
        expect(read.dots.toText()).toEqual(written.dots.toText());
      }),
    );
  });

  test('is rejected if it is truncated or modified', async () => {
    await fc.assert(
      fc.property(
        context,
        fc.nat(),
        fc.constantFrom('', 'A', '_', '=', ' ', 'é'),
        (written, n, replacement) => {
          const text = contextToText(written);
          const at = n % text.length;
          const changed = text.slice(0, at) + replacement + text.slice(at + 1);
          fc.pre(changed !== text);
          expect(() => contextFromText(changed)).toThrow(invalid);
          expect(() => contextFromText(text.slice(0, at))).toThrow(invalid);
        },
      ),
    );
  });

  test.each([undefined, null, 7, {}, ['x'], '', 'nonsense', 'A'.repeat(320 * 2 ** 10 + 1)])(
    'is rejected if it is %p',
    (text) => {
      expect(() => contextFromText(text)).toThrow(invalid);
    },
  );

  test('is rejected if it is a random string, even valid base64url', async () => {
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.string(),
          fc.string().map((s) => Buffer.from(s).toString('base64url')),
        ),
        (text) => {
          expect(() => contextFromText(text)).toThrow(invalid);
        },
      ),
    );
  });

  test('holds up to MAX_LISTED_SIBLINGS dots and no more', () => {
    const writerIds = Array.from(
      { length: MAX_LISTED_SIBLINGS + 1 },
      (_, i) => `${i}`.padStart(21, 'o') as WriterId,
    );
    const dots = (count: number): VersionVector =>
      new VersionVector(writerIds.slice(0, count).map((writerId) => [writerId, [2 ** 53 - 2, 2 ** 53 - 1]]));
    const stamp = 1n as Stamp;
    const longest = contextToText({ dots: dots(MAX_LISTED_SIBLINGS), stamp });
    const read = contextFromText(longest);
    expect(read.dots.intervalCount()).toBe(MAX_LISTED_SIBLINGS);
    const oversized = { dots: dots(MAX_LISTED_SIBLINGS + 1), stamp };
    expect(() => contextFromText(contextToText(oversized))).toThrow(invalid);
  });
});
