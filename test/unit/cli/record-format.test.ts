import { describe, expect, test } from '@jest/globals';
import fc, { anyCharacter } from '../../tools/properties.ts';
import { parseLine } from '../../../cli/import-export/record-format.ts';

const LIMITS = { valueBytes: 100, valueDepth: 3 };

const line = (text: string) => parseLine(7, text, LIMITS);

describe('parseLine', () => {
  test.each([
    ['{"key":"a","value":1}', 'a', '1'],
    ['{"value":[1, 2],"key":"a"}', 'a', '[1,2]'],
    [' { "key" : "é" , "value" : { "b" : "c d" } } ', 'é', '{"b":"c d"}'],
    ['{"key":"a","value":1.10}', 'a', '1.10'],
    ['{"key":"a","value":123456789012345678901}', 'a', '123456789012345678901'],
    ['{"key":"a","value":null}', 'a', 'null'],
    ['{"key":"a","value":{"b":1,"b":2}}', 'a', '{"b":1,"b":2}'],
    ['{"key":"a","value":[ 1 ,\t2.0 ]}', 'a', '[ 1 ,\t2.0 ]'],
    ['{"key":"__proto__","value":{"__proto__":1}}', '__proto__', '{"__proto__":1}'],
    ['{"key":"a","value":"},\\"value\\":2"}', 'a', '"},\\"value\\":2"'],
    ['{"\\u006bey":"a","value":2}', 'a', '2'],
    ['{"key":"\\u0061","value":2}', 'a', '2'],
  ])('parses %s', (text, key, value) => {
    expect(line(text)).toEqual({ number: 7, key, value });
  });

  test.each([
    ['', /JSON/],
    ['{"key":"a"', /JSON/],
    ['[]', /not an object/],
    ['"key"', /not an object/],
    ['{"value":1}', /missing "key"/],
    ['{"key":"a"}', /missing "value"/],
    ['{"key":1,"value":1}', /"key" must be a string/],
    ['{"key":"a","value":1,"ttl":5}', /unknown field "ttl"/],
    ['{"key":"a","value":1,"value":2}', /"value" occurs twice/],
    ['{"key":"","value":1}', /must not be empty/],
    [`{"key":"${'a'.repeat(8193)}","value":1}`, /8193 bytes/],
    ['{"key":"\\ud800","value":1}', /surrogate/],
    [`{"key":"a","value":"${'x'.repeat(99)}"}`, /101 bytes/],
    [`{"key":"a","value":"${'é'.repeat(50)}"}`, /102 bytes/],
    ['{"key":"a","value":[[[[1]]]]}', /deeper than 3/],
  ])('rejects %s', (text, problem) => {
    const parsed = line(text);
    expect(parsed).toMatchObject({ number: 7, problem: expect.stringMatching(problem) });
  });

  test("keeps the value's text, including duplicate members, in a line with metadata", () => {
    expect(line('{"bucket":"b","key":"a","expiresAt":5,"tags":["t"],"value":{"b":1, "b":2}}')).toEqual({
      number: 7,
      bucket: 'b',
      key: 'a',
      expiresAt: 5,
      tags: ['t'],
      value: '{"b":1, "b":2}',
    });
  });

  test('round-trips any key and value', async () => {
    const limits = { valueBytes: 1e6, valueDepth: 256 };
    await fc.assert(
      fc.property(
        fc.string({ unit: anyCharacter, minLength: 1 }),
        fc.json(),
        fc.boolean(),
        (key, json, spaced) => {
          const value: unknown = JSON.parse(json);
          const text = spaced ? JSON.stringify({ key, value }, null, 1) : JSON.stringify({ key, value });
          expect(parseLine(1, text, limits)).toEqual({ number: 1, key, value: JSON.stringify(value) });
        },
      ),
    );
  });
});
