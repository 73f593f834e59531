import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import {
  compactIfLossless,
  compactJson,
  findDuplicateName,
  findInexactNumber,
  listProperties,
  validateAndCompact,
} from '../../../src/model/base/json-text.ts';

describe('scanning JSON text', () => {
  test('removes white space only between tokens', () => {
    expect(compactJson(' { "a b" : [ 1 , "c  d" ] ,\n"e":\t{ } }\r\n')).toBe('{"a b":[1,"c  d"],"e":{}}');
  });

  test('keeps digits and escapes as written', () => {
    const text = '[1.10,123456789012345678901,1e400,-0,"\\u0041\\/"]';
    expect(compactJson(text)).toBe(text);
    expect(findInexactNumber(text)).toBe('1.10');
  });

  test('reads the members of a large object in linear time', () => {
    const rows = Array.from({ length: 50_000 }, (_, i) => [`key ${i}`, { i, text: 'x'.repeat(50) }] as const);
    const indented = JSON.stringify(Object.fromEntries(rows), null, 1);
    const properties = listProperties(compactJson(indented));
    expect(properties).toHaveLength(rows.length);
    expect(properties.at(-1)).toEqual(['key 49999', JSON.stringify({ i: 49_999, text: 'x'.repeat(50) })]);
  });

  test.each(['{"a":1,"a":1}', '{"a":1,"b":{"c":1,"c":2}}', '[{"":1,"":2}]', '{"a":1,"\\u0061":2}'])(
    'finds a duplicate member in %s',
    (text) => expect(findDuplicateName(text)).toBeDefined(),
  );

  test.each(['{"a":{"a":1}}', '[{"a":1},{"a":1}]', '{"a":"a","b":"a"}', '{"__proto__":1,"constructor":2}'])(
    'finds no duplicate member in %s',
    (text) => expect(findDuplicateName(text)).toBeUndefined(),
  );

  test('returns the members of an object, including __proto__ and duplicates', () => {
    const properties = listProperties(
      compactJson('{ "__proto__": { "x": [1, 2] }, "a": 1.10, "a": "\\"}" }'),
    );
    expect(properties).toEqual([
      ['__proto__', '{"x":[1,2]}'],
      ['a', '1.10'],
      ['a', '"\\"}"'],
    ]);
    expect(listProperties('{}')).toEqual([]);
  });

  test('handles any nesting depth', () => {
    const text = `${'['.repeat(100_000)}1.0${']'.repeat(100_000)}`;
    expect(compactJson(text)).toBe(text);
    expect(findInexactNumber(text)).toBe('1.0');
  });

  test('rejects invalid JSON', () => {
    for (const text of ['', '{', '{a:1}', "'a'", 'NaN', '01', '1.', '[1,]', 'undefined']) {
      expect(() => validateAndCompact(text)).toThrow(SyntaxError);
    }
  });

  test('matches JSON.stringify for any JSON and any spacing', async () => {
    await fc.assert(
      fc.property(fc.json(), fc.constantFrom(0, 1, '\t'), (text, space) => {
        const value: unknown = JSON.parse(text);
        const spaced = JSON.stringify(value, null, space);
        expect(compactJson(spaced)).toBe(JSON.stringify(value));
        expect(findInexactNumber(spaced)).toBeUndefined();
        expect(findDuplicateName(spaced)).toBeUndefined();
      }),
    );
  });
});

describe('compactIfLossless', () => {
  test.each([
    ['42', '42'],
    ['-5', '-5'],
    ['1e+21', '1e+21'],
    [' { "a" : 1 } ', '{"a":1}'],
    ['null', 'null'],
    ['"x"', '"x"'],
    ['{"__proto__":1}', '{"__proto__":1}'],
    ['{"b":1,"1":2}', '{"b":1,"1":2}'],
    ['"\\ud800"', '"\\ud800"'],
  ])('compacts %s', (text, expected) => expect(compactIfLossless(text)).toBe(expected));

  test.each([
    '1.10',
    '123456789012345678901',
    '0.1000000000000000055',
    '1e400',
    '-0',
    '1E5',
    '{"a":1,"a":1}',
    '[1.0]',
    'NaN',
    'Lyon',
    '',
    '{a:1}',
  ])('returns undefined for the lossy or invalid input %j', (text) =>
    expect(compactIfLossless(text)).toBeUndefined(),
  );
});
