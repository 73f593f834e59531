import { expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { getPropertyText, splitJson } from '../../../src/model/base/json-text.ts';

/** JSON text with a space after every comma and colon. */
const anyJson = fc.json({ maxDepth: 4 }).map((text) => text.replace(/([,:])/g, '$1 '));

test('splits an array into the unchanged texts of its items', async () => {
  await fc.assert(
    fc.property(fc.array(anyJson), (items) => {
      expect(splitJson(`[${items.join(',')}]`)).toEqual(items);
    }),
    { numRuns: 100 },
  );
  expect(splitJson(' [ ] ')).toEqual([]);
});

test('returns the text of the last member with a given name', () => {
  const escapedValue = String.raw`"\\\""`;
  // Both properties are named "a", because \u0061 is the escape for that letter.
  const escaped = `{"a":[1.10,"]}"],"\\u0061":${escapedValue}}`;
  const spaced = '{"b" : {"a": 1}, "a" : 2e0 }';
  expect(getPropertyText(escaped, 'a')).toBe(escapedValue);
  expect(getPropertyText(spaced, 'a')).toBe(' 2e0 ');
  expect(getPropertyText(spaced, 'c')).toBeUndefined();
});
