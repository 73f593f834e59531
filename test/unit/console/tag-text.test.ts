import { expect, test } from '@jest/globals';
import { formatTags, parseTags } from '../../../console/data/tag-text.ts';

test('any tag survives the field', () => {
  const tags = [
    'user:7',
    'two words',
    'a, b',
    ' padded ',
    '5" disk',
    '"quoted"',
    'line\nbreak',
    'back\\slash',
  ];
  expect(parseTags(formatTags(tags))).toEqual(tags);
});

test('padding, empty items and repeats do not count', () => {
  expect(parseTags(' a ,, b,a, ')).toEqual(['a', 'b']);
});

test.each(['"a, b', '"a" b'])('%s is refused', (text) => {
  expect(() => parseTags(text)).toThrow('stray quote');
});
