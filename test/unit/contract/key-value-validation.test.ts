import { runInNewContext } from 'node:vm';
import { describe, expect, test } from '@jest/globals';
import fc, { anyCharacter } from '../../tools/properties.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { checkKey, decodeValue, encodeRaw, encodeValue } from '../../../src/contract/key-value-validation.ts';

const limits = { valueBytes: 100_000, valueDepth: 100 };

function catchError(action: () => unknown): RumeurError {
  try {
    action();
  } catch (thrown) {
    if (thrown instanceof RumeurError) return thrown;
    throw thrown;
  }
  throw new Error('nothing was thrown');
}

const nestedArrays = (levels: number): unknown => {
  let value: unknown[] = [];
  for (let i = 1; i < levels; i++) value = [value];
  return value;
};

describe('checkKey', () => {
  test.each(['a', ' ', '\u0000', '__proto__', '𝄞', '\uffff', 'k'.repeat(8192), 'é'.repeat(4096)])(
    'accepts %.20j',
    (key) => {
      expect(() => checkKey(key)).not.toThrow();
    },
  );

  test.each<[unknown, string, RegExp]>([
    [undefined, 'ARGUMENT_INVALID', /not undefined/],
    [7, 'ARGUMENT_INVALID', /not a number/],
    [Buffer.from('a'), 'ARGUMENT_INVALID', /not binary data/],
    [['a'], 'ARGUMENT_INVALID', /not an array/],
    ['', 'KEY_INVALID', /must not be empty/],
    ['\ud834', 'KEY_INVALID', /surrogate/],
    ['a\udd1eb', 'KEY_INVALID', /surrogate/],
    ['é'.repeat(4097), 'KEY_INVALID', /8194 bytes.*8192/],
  ])('rejects %.20p with %s', (key, code, message) => {
    const error = catchError(() => checkKey(key));
    expect(error.code).toBe(code);
    expect(error.message).toMatch(message);
  });
});

class Point {
  readonly x: number = 1;
  far(): boolean {
    return this.x > 100;
  }
}

describe('encodeValue', () => {
  test('round-trips any JSON value', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ stringUnit: anyCharacter, maxDepth: 8 }), (value) => {
        const text = JSON.stringify(value);
        expect(encodeValue(value, limits)).toBe(text);
        const decoded = decodeValue(encodeValue(value, limits));
        expect(JSON.stringify(decoded)).toBe(text);
      }),
    );
  });

  test.each<[unknown, string]>([
    [-0, '0'],
    ['\ud800', '"\\ud800"'],
    [Object.assign(Object.create(null) as object, { a: 1 }), '{"a":1}'],
    [
      JSON.parse('{"__proto__":{"a":1},"constructor":null,"hasOwnProperty":2}'),
      '{"__proto__":{"a":1},"constructor":null,"hasOwnProperty":2}',
    ],
    [{ toJSON: 'a string' }, '{"toJSON":"a string"}'],
    [runInNewContext('({ a: [{}] })'), '{"a":[{}]}'],
    [new Point(), '{"x":1}'],
    [{ a: undefined, b: () => 1, c: Symbol('s'), [Symbol('s')]: 1, d: 1 }, '{"d":1}'],
    [[new Date(0)], '["1970-01-01T00:00:00.000Z"]'],
    [{ a: { toJSON: (name: string) => [name] } }, '{"a":["a"]}'],
    [{ a: { toJSON: () => undefined }, b: 1 }, '{"b":1}'],
    [new String('boxed'), '"boxed"'],
    [runInNewContext('[new Number(1), new Date(0)]'), '[1,"1970-01-01T00:00:00.000Z"]'],
  ])('encodes %j as %s', (value, text) => {
    expect(encodeValue(value, limits)).toBe(text);
  });

  test('rejects a value whose toJSON throws', () => {
    const value = { toJSON: () => JSON.parse('no') as unknown };
    expect(() => encodeValue(value, limits)).toThrow(/the value cannot be read: SyntaxError/);
  });

  const sparse: unknown[] = [];
  sparse[2] = 1;

  test.each<[value: unknown, message: RegExp]>([
    [undefined, /undefined, found at \$$/],
    [{ a: [1, 2, { b: [3, undefined] }] }, /undefined, found at \$\.a\[2\]\.b\[1\]$/],
    [{ 'odd name': { '': NaN } }, /NaN, found at \$\["odd name"\]\[""\]$/],
    [[Infinity], /Infinity, found at \$\[0\]$/],
    [sparse, /undefined, found at \$\[0\]$/],
    [() => 1, /a function, found at \$$/],
    [{ a: [() => 1] }, /a function, found at \$\.a\[0\]$/],
    [[Symbol('s')], /a symbol/],
    [{ big: 1n }, /a bigint, found at \$\.big$/],
    [{ at: new Date(NaN) }, /NaN, found at \$\.at$/],
    [new Error('e'), /an instance of Error/],
    [/e/, /an instance of RegExp/],
    [new Set(), /an instance of Set/],
    [new URLSearchParams('a=1'), /an instance of URLSearchParams/],
    [new Map(), /an instance of Map/],
    [Promise.resolve(), /an instance of Promise/],
    [Math, /found at \$$/],
    [{ toJSON: () => 1n }, /a bigint/],
    [{ a: { toJSON: () => new Map() } }, /an instance of Map, found at \$\.a$/],
    [[Buffer.from('a')], /binary data, found at \$\[0\]$/],
    [[new Float64Array(1)], /binary data, found at \$\[0\]$/],
    [new ArrayBuffer(1), /binary data/],
  ])('rejects %p', (value, message) => {
    const error = catchError(() => encodeValue(value, limits));
    expect(error.code).toBe('VALUE_INVALID');
    expect(error.message).toMatch(message);
    expect(error.hint).toBeDefined();
  });

  test('rejects a module namespace object', async () => {
    const module: unknown = await import('../../../src/model/base/errors.ts');
    expect(catchError(() => encodeValue(module, limits)).code).toBe('VALUE_INVALID');
  });

  test('shortens a very long path in the middle', () => {
    const error = catchError(() => encodeValue({ ['x'.repeat(5000)]: { end: NaN } }, limits));
    expect(error.message.length).toBeLessThan(300);
    expect(error.message).toMatch(/\.end$/);
  });

  test('limits the nesting depth of objects and arrays', () => {
    expect(encodeValue(nestedArrays(100), limits)).toHaveLength(200);
    expect(() => encodeValue(1, { ...limits, valueDepth: 0 })).not.toThrow();
    expect(catchError(() => encodeValue([], { ...limits, valueDepth: 0 })).code).toBe('VALUE_INVALID');
    for (const levels of [101, 5000, 1_000_000]) {
      const error = catchError(() => encodeValue(nestedArrays(levels), limits));
      expect(error).toMatchObject({
        code: 'VALUE_INVALID',
        message: 'the value is nested deeper than 100 levels',
      });
    }
  });

  test('rejects a value that overflows the stack when the depth limit is very high', () => {
    const generous = { ...limits, valueBytes: 10_000_000, valueDepth: 2_000_000 };
    // V8 serialises plain data without recursion. A `toJSON` method makes it recurse.
    const value = { toJSON: () => nestedArrays(1_000_000) };
    const error = catchError(() => encodeValue(value, generous));
    expect(error).toMatchObject({ code: 'VALUE_INVALID', cause: expect.any(RangeError) });
  });

  test('reports a cycle and its path', () => {
    const inner: { list: unknown[] } = { list: [] };
    inner.list.push(1, inner);
    const error = catchError(() => encodeValue({ inner }, limits));
    expect(error.code).toBe('VALUE_INVALID');
    expect(error.message).toContain('it contains itself, at $.inner.list[1]');
  });

  test('measures the size in UTF-8 bytes', () => {
    const small = { ...limits, valueBytes: 10 };
    expect(encodeValue('éééé', small)).toBe('"éééé"');
    const error = catchError(() => encodeValue('ééééé', small));
    expect(error).toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringMatching(/12 bytes.*limit is 10$/),
    });
  });

  test('rejects a value whose shared references would expand to a huge text, without serialising it', () => {
    let value: unknown = 'x';
    for (let i = 0; i < 90; i++) value = [value, value];
    expect(catchError(() => encodeValue(value, limits)).code).toBe('TOO_LARGE');
  });
});

describe('encodeRaw', () => {
  test.each([
    '1.10',
    '123456789012345678901234567890',
    '1e400',
    '{ "a" : [ 1 , 2 ] }',
    '"\\ud800"',
    '"]]]]"',
    '"\\"[["',
    'null',
  ])('keeps %s unchanged and trims surrounding whitespace', (text) => {
    expect(encodeRaw(text, limits)).toBe(text);
    expect(encodeRaw(`\n\t ${text}\r\n`, limits)).toBe(text);
  });

  test.each<[text: unknown, code: string, message: RegExp]>([
    [1, 'ARGUMENT_INVALID', /not a number/],
    ['', 'VALUE_INVALID', /not JSON/],
    ['{"a":1', 'VALUE_INVALID', /not JSON/],
    ['\u00a01', 'VALUE_INVALID', /not JSON/],
    ['1\ufeff', 'VALUE_INVALID', /not JSON/],
    ["'a'", 'VALUE_INVALID', /not JSON/],
    [']]]', 'VALUE_INVALID', /not JSON/],
    ['"\ud800"', 'VALUE_INVALID', /surrogate/],
    ['['.repeat(101) + ']'.repeat(101), 'VALUE_INVALID', /deeper than 100/],
    ['{"a":'.repeat(10_000), 'VALUE_INVALID', /deeper than 100/],
    [`"${'x'.repeat(100_000)}"`, 'TOO_LARGE', /100002 bytes.*100000/],
  ])('rejects %.20p with %s', (text, code, message) => {
    const error = catchError(() => encodeRaw(text, limits));
    expect(error.code).toBe(code);
    expect(error.message).toMatch(message);
  });

  test('accepts any output of encodeValue', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ stringUnit: anyCharacter }), (value) => {
        const bytes = encodeValue(value, limits);
        expect(encodeRaw(bytes, limits)).toEqual(bytes);
      }),
    );
  });
});

describe('stored text', () => {
  test('fails with INTERNAL and a cause if it is not JSON', () => {
    const error = catchError(() => decodeValue('{"a":'));
    expect(error).toMatchObject({ code: 'INTERNAL', cause: expect.any(SyntaxError) });
  });
});
