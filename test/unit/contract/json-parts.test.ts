import { expect, test } from '@jest/globals';
import fc from 'fast-check';
import { memberText, splitJson } from '../../../src/contract/json-parts.js';

const anyJson = fc.json({ maxDepth: 4 }).map((text) => text.replace(/([,:])/g, '$1 '));

test('the items of an array are cut as they stand', () => {
  fc.assert(
    fc.property(fc.array(anyJson), (items) => {
      expect(splitJson(`[${items.join(',')}]`)).toEqual(items);
    }),
  );
  expect(splitJson(' [ ] ')).toEqual([]);
});

test('the text of a member is found, the last one of its name', () => {
  const [one, two] = ['{"a":[1.10,"]}"],"\\u0061":"\\\\\\""}', '{"b" : {"a": 1}, "a" : 2e0 }'];
  expect(memberText(one, 'a')).toBe('"\\\\\\""');
  expect(memberText(two, 'a')).toBe(' 2e0 ');
  expect(memberText(two, 'c')).toBeUndefined();
});
