import { describe, expect, jest, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { copyJson, isEqual } from '../../../src/local/json.ts';
import { acceptIfEqual, merge } from '../../../src/local/merge.ts';
import { CONFLICT, type Resolve } from '../../../src/local/types.ts';

const mergeValues = (base: unknown, mine: unknown, theirs: unknown, resolve = acceptIfEqual): unknown =>
  merge({ key: 'k', base, value: mine }, theirs, resolve);

const preferMine: Resolve = ({ mine }) => mine;
const addCounts: Resolve = ({ base, mine, theirs }) => Number(theirs) + Number(mine) - Number(base);

describe('merge', () => {
  test.each<[string, unknown, unknown, unknown, unknown]>([
    ['an edit of an unchanged value', 1, 2, 1, 2],
    ['a write that changes nothing', 1, 1, 3, 3],
    ['a new key', undefined, 1, undefined, 1],
    ['a delete of an unchanged value', 1, undefined, 1, undefined],
    ['two deletes', 1, undefined, undefined, undefined],
    ['two equal edits', 1, 2, 2, 2],
    ['edits of different fields', { a: 1, b: 1 }, { a: 2, b: 1 }, { a: 1, b: 3 }, { a: 2, b: 3 }],
    ['a removed and an added field', { a: 1 }, {}, { a: 1, b: 3 }, { b: 3 }],
    ['two edits of one value', 1, 2, 3, CONFLICT],
    ['two edits of one field', { a: 1, b: 1 }, { a: 2, b: 2 }, { a: 3, b: 1 }, CONFLICT],
    ['edits of one nested object', { a: { x: 1 } }, { a: { x: 2 } }, { a: { x: 1, y: 1 } }, CONFLICT],
    ['edits of one array', [1], [1, 2], [1, 3], CONFLICT],
    ['two new objects under one key', undefined, { a: 1 }, { b: 1 }, CONFLICT],
    ['an edit of bytes that the backend wrote', { a: 1 }, { a: 2 }, new Uint8Array([1]), CONFLICT],
  ])('of %s', (_, base, mine, theirs, expected) => {
    expect(mergeValues(base, mine, theirs)).toEqual(expected);
  });

  test('lets no resolve undo a delete, or delete an unseen edit', () => {
    expect(mergeValues(1, 2, undefined, preferMine)).toBe(CONFLICT);
    expect(mergeValues(1, undefined, 2, preferMine)).toBe(CONFLICT);
  });

  test('asks resolve only about the fields that both have changed, even if they are equal', () => {
    const resolve = jest.fn(addCounts);
    const merged = mergeValues({ n: 1, title: 'a' }, { n: 2, title: 'b' }, { n: 2, title: 'a' }, resolve);
    expect(merged).toEqual({ n: 3, title: 'b' });
    expect(resolve.mock.calls).toEqual([[{ key: 'k', field: 'n', base: 1, mine: 2, theirs: 2 }]]);
  });

  test('keeps a field named __proto__ as data', () => {
    const mine: unknown = JSON.parse('{ "a": 1, "__proto__": { "polluted": true } }');
    const merged = mergeValues({ a: 1 }, mine, { a: 2 });
    expect(JSON.stringify(merged)).toBe('{"a":2,"__proto__":{"polluted":true}}');
  });

  test.each<[string, Resolve]>([
    ['throws', () => JSON.parse('{') as unknown],
    ['returns NaN', () => NaN],
    ['returns a promise', () => Promise.resolve(1)],
    ['returns nothing for a whole value', () => undefined],
  ])('reports a resolve that %s', (_, resolve) => {
    expect(() => mergeValues(1, 2, 3, resolve)).toThrow(
      expect.objectContaining({ code: 'ARGUMENT_INVALID' }),
    );
  });

  test('never loses a change of either side, unless it reports a conflict', async () => {
    const names = ['a', 'b', 'c'];
    const record = fc.dictionary(fc.constantFrom(...names), fc.nat(2), { noNullPrototype: true });
    const property = fc.property(record, record, record, (base, mine, theirs) => {
      const merged = mergeValues(base, mine, theirs);
      const isContested = (name: string): boolean =>
        new Set([base[name], mine[name], theirs[name]]).size === 3;
      expect(merged === CONFLICT).toBe(names.some(isContested));
      if (merged === CONFLICT) return;
      for (const name of names) {
        const expected = mine[name] === base[name] ? theirs[name] : mine[name];
        expect((merged as Record<string, unknown>)[name]).toBe(expected);
      }
    });
    await fc.assert(property, { numRuns: 1000 });
  });
});

test('isEqual ignores the order of fields, and distinguishes arrays from objects', () => {
  expect(isEqual({ a: 1, b: [null] }, { b: [null], a: 1 })).toBe(true);
  expect(isEqual([], {})).toBe(false);
  expect(isEqual({ a: null }, { b: null })).toBe(false);
});

describe('copyJson', () => {
  const cyclic: Record<string, unknown> = {};
  cyclic['self'] = cyclic;

  test.each<unknown>([undefined, NaN, 1n, () => 1, new Map(), new Uint8Array(1), { a: [undefined] }, cyclic])(
    'refuses %p',
    (value) => {
      expect(() => copyJson(value)).toThrow(expect.objectContaining({ code: 'VALUE_INVALID' }));
    },
  );

  test('converts a date and omits an undefined field, as the client does', () => {
    expect(copyJson({ at: new Date(0), note: undefined })).toEqual({ at: '1970-01-01T00:00:00.000Z' });
  });
});
