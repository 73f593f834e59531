import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { checkValueBytes } from '../../../src/contract/attached-value.ts';
import { isCompactJson, isSpacedJson } from '../../../src/plumbing/json/compact-json.ts';
import { encodeRaw, measureDepth } from '../../../src/contract/key-value-validation.ts';
import { toRumeurError } from '../../../src/model/base/errors.ts';
import { isJson } from '../../../src/model/base/is-json.ts';
import {
  bytesToJson,
  measureValueBytes,
  toValueBytes,
  toValueText,
} from '../../../src/model/base/stored-value.ts';

const limits = { valueBytes: 40, valueDepth: 3 };

/** Most sequences of these are almost JSON. */
const TOKENS = [
  ...Array.from('{}[],:"\\-+.019eEu/n\u0001é'),
  ...['""', '"a":', '"\\u00e9"', '"\\u00g9"', '"\\n"', '"\\x"', 'true', 'false', 'null', 'nul', '1.5', '2e3'],
];
const tokenText = fc.array(fc.constantFrom(...TOKENS), { maxLength: 7 }).map((tokens) => tokens.join(''));

/** Valid JSON in which a token replaces up to two characters. */
const damagedText = fc
  .tuple(fc.json({ maxDepth: 5 }), fc.nat(), fc.nat(2), fc.constantFrom('', ...TOKENS))
  .map(([text, position, length, token]) => {
    const at = position % text.length;
    return (text.slice(0, at) + token + text.slice(at + length)).toWellFormed();
  });
const anyText = fc.oneof(tokenText, damagedText, fc.json({ maxDepth: 5, stringUnit: 'binary' }));

function getOutcome(check: () => string): string {
  try {
    return check();
  } catch (thrown) {
    return `error ${toRumeurError(thrown).message}`;
  }
}

describe('isCompactJson', () => {
  test('agrees with JSON.parse on text without white space', async () => {
    const property = fc.property(anyText, (spaced) => {
      const text = spaced.replaceAll(' ', '');
      const isValid = isJson(text) && measureDepth(text) <= limits.valueDepth;
      return isCompactJson(Buffer.from(text), limits.valueDepth) === isValid;
    });
    await fc.assert(property, { numRuns: 20_000 });
  });
});

describe('isSpacedJson', () => {
  test('agrees with JSON.parse on text with white space anywhere', async () => {
    const gaps = fc.array(fc.tuple(fc.nat(), fc.constantFrom(' ', '\n', '\t\r', '\f')), { maxLength: 4 });
    const property = fc.property(anyText, gaps, (json, inserted) => {
      let text = json;
      for (const [position, gap] of inserted) {
        const at = position % (text.length + 1);
        text = text.slice(0, at) + gap + text.slice(at);
      }
      return isSpacedJson(Buffer.from(text)) === isJson(text);
    });
    await fc.assert(property, { numRuns: 20_000 });
  });
});

describe('checkValueBytes', () => {
  test('gives the same value or error as for the text', async () => {
    const padding = fc.constantFrom('', ' ', '\n', '\ufeff');
    const property = fc.property(padding, anyText, padding, (before, json, after) => {
      const text = before + json + after;
      const ofBytes = getOutcome(() => toValueText(checkValueBytes(Buffer.from(text), limits)));
      expect(ofBytes).toBe(getOutcome(() => encodeRaw(text, limits)));
    });
    await fc.assert(property, { numRuns: 2000 });
  });

  test('returns valid bytes without decoding them', () => {
    const bytes = Buffer.from('{"a":["é"]}');
    expect(checkValueBytes(bytes, limits)).toBe(bytes);
  });

  test.each([[[0xff]], [[0xc3]], [[0xed, 0xa0, 0x80]], [[0xc0, 0x80]]])(
    'refuses the string %j',
    (content) => {
      const bytes = Buffer.concat([Buffer.from('"'), Buffer.from(content), Buffer.from('"')]);
      expect(() => checkValueBytes(bytes, limits)).toThrow('not UTF-8');
    },
  );

  test('limits a binary value so that its text fits too', () => {
    const check = (length: number) =>
      checkValueBytes(toValueBytes(bytesToJson(new Uint8Array(length))), limits);
    expect(toValueText(check(27)).length).toBeLessThanOrEqual(limits.valueBytes);
    expect(() => check(28)).toThrow('the value is 28 bytes; the limit is 27');
  });
});

test('the two forms of a value convert into each other', async () => {
  const text = fc.oneof(fc.json({ stringUnit: 'binary' }), fc.uint8Array().map(bytesToJson));
  const property = fc.property(text, (stored) => {
    const bytes = toValueBytes(stored);
    expect(toValueText(bytes)).toBe(stored);
    expect(measureValueBytes(stored)).toBe(bytes.length);
  });
  await fc.assert(property, { numRuns: 100 });
});
