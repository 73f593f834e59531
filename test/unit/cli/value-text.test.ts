import { describe, expect, test } from '@jest/globals';
import { formatValue, toJsonText, stripFinalNewline } from '../../../cli/value-text.ts';

describe('toJsonText', () => {
  test.each([
    ['42', '42'],
    ['-5', '-5'],
    ['true', 'true'],
    ['{"a": [1]}', '{"a":[1]}'],
    ['Lyon', '"Lyon"'],
    ['', '""'],
    ['1.10', '"1.10"'],
    ['123456789012345678901', '"123456789012345678901"'],
    ['{"a":1,"a":2}', '"{\\"a\\":1,\\"a\\":2}"'],
    ['{"id": 9007199254740993}', '{"id":9007199254740993}'],
    ['NaN', '"NaN"'],
    ['Infinity', '"Infinity"'],
    ['undefined', '"undefined"'],
  ])('%j is stored as %s', (written, stored) => expect(toJsonText(written, 'auto')).toBe(stored));

  test('--string stores any text as a string', () => {
    expect(toJsonText('42', 'string')).toBe('"42"');
    expect(toJsonText('"x"', 'string')).toBe('"\\"x\\""');
  });

  test('--json-value keeps every digit', () => {
    expect(toJsonText('[ 1.10, 123456789012345678901 ]', 'json')).toBe('[1.10,123456789012345678901]');
    expect(toJsonText('{"a":1,"a":2}', 'json')).toBe('{"a":1,"a":2}');
  });

  test.each(['Lyon', '', '{a:1}', 'NaN'])('--json-value rejects %j', (written) => {
    expect(() => toJsonText(written, 'json')).toThrow(expect.objectContaining({ code: 'VALUE_INVALID' }));
  });
});

test('strips one final line break from a file', () => {
  expect(stripFinalNewline('a\n')).toBe('a');
  expect(stripFinalNewline('a\r\n')).toBe('a');
  expect(stripFinalNewline('a\n\n')).toBe('a\n');
  expect(stripFinalNewline('a')).toBe('a');
  expect(stripFinalNewline('a\nb')).toBe('a\nb');
});

test('prints strings without quotes and other values as stored', () => {
  expect(formatValue('"a\\nb"')).toBe('a\nb');
  expect(formatValue('1.10')).toBe('1.10');
  expect(formatValue('{"__proto__":1}')).toBe('{"__proto__":1}');
});
