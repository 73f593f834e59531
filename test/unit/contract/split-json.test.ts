import { expect, test } from '@jest/globals';
import fc from 'fast-check';
import { getPropertyText, splitJson } from '../../../src/contract/json-text.js';

const anyJson = fc.json({ maxDepth: 4 }).map((text) => text.replace(/([,:])/g, '$1 '));

test('splits an array into the unchanged texts of its items', () => {
  fc.assert(
    fc.property(fc.array(anyJson), (items) => {
      expect(splitJson(`[${items.join(',')}]`)).toEqual(items);
    }),
  );
  expect(splitJson(' [ ] ')).toEqual([]);
});

test('returns the text of the last member with a given name', () => {
  const one = '{"a":[1.10,"]}"],"\\u0061":"\\\\\\""}';
  const two = '{"b" : {"a": 1}, "a" : 2e0 }';
  expect(getPropertyText(one, 'a')).toBe('"\\\\\\""');
  expect(getPropertyText(two, 'a')).toBe(' 2e0 ');
  expect(getPropertyText(two, 'c')).toBeUndefined();
});
