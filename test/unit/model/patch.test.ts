import { expect, test } from '@jest/globals';
import { listFieldChanges } from '../../../src/contract/patch-fields.ts';
import { changeFields } from '../../../src/model/base/change-fields.ts';
import { applyPatch } from '../../../src/model/patch.ts';
import { resolveIncrement } from '../../../src/model/write-op.ts';
import fc from '../../tools/properties.ts';

const patchText = (current: string, fields: string, remove?: string[]): string =>
  changeFields({ key: 'key', patch: listFieldChanges(fields, remove) }, current);

test('a patch has the result of a spread, whatever the white space', async () => {
  const name = fc.oneof(fc.constantFrom('a', '1', '', '"', '\\', ':', ',}', 'toString'), fc.string());
  const safeName = name.filter((text) => text !== '__proto__');
  const object = fc.dictionary(safeName, fc.jsonValue({ maxDepth: 2 }));
  await fc.assert(
    fc.property(object, object, fc.array(safeName), fc.nat(2), (current, fields, names, indent) => {
      const remove = names.filter((removed) => !Object.hasOwn(fields, removed));
      const kept = Object.entries({ ...current, ...fields }).filter(([field]) => !remove.includes(field));
      const text = patchText(
        JSON.stringify(current, null, indent),
        JSON.stringify(fields, null, indent),
        remove,
      );
      expect(JSON.stringify(JSON.parse(text))).toBe(JSON.stringify(Object.fromEntries(kept)));
    }),
  );
});

test('a patch keeps the digits and the order of the fields', () => {
  const current = '{"b":9007199254740993,"2":1.10,"1":0}';
  expect(patchText(current, '{"1":1e400,"c":-9007199254740995}')).toBe(
    '{"b":9007199254740993,"2":1.10,"1":1e400,"c":-9007199254740995}',
  );
});

test('a name is the same with escapes, and a removal leaves no duplicate', () => {
  expect(patchText('{"\\u0061":1,"b":2,"b":3}', '{"a":4}', ['b'])).toBe('{"a":4}');
  expect(() => listFieldChanges('{"\\u005f_proto__":1}')).toThrow('__proto__');
});

test('the limit counts the UTF-8 bytes of the result', () => {
  const op = { key: 'key', patch: listFieldChanges('{"b":"é"}') };
  expect(applyPatch({ ...op, maxBytes: 16 }, '{"a":1}')).toBe('{"a":1,"b":"é"}');
  expect(() => applyPatch({ ...op, maxBytes: 15 }, '{"a":1}')).toThrow('16 bytes');
});

test('a bound refuses only a change that moves away from its range', () => {
  const op = { key: 'key', min: 0, max: 10, refuses: true } as const;
  expect(resolveIncrement({ ...op, increment: 5 }, -14)).toBe(5);
  expect(resolveIncrement({ ...op, increment: -1 }, 14)).toBe(-1);
  expect(() => resolveIncrement({ ...op, increment: -1 }, -14)).toThrow('below 0');
  expect(() => resolveIncrement({ ...op, increment: 25 }, -14)).toThrow('above 10');
});
