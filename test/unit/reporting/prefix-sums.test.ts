import { expect, test } from '@jest/globals';
import { DEFAULT_GROUPING } from '../../../src/reporting/space/measure-space.ts';
import { type Breakdown, type Grouping, PrefixSums } from '../../../src/reporting/space/prefix-sums.ts';

function sum(sizes: Record<string, number>, grouping: Partial<Grouping> = {}): Breakdown {
  const sums = new PrefixSums({ ...DEFAULT_GROUPING, ...grouping });
  for (const key of Object.keys(sizes).sort()) sums.add(key, sizes[key] ?? 0);
  return sums.finish();
}

const listNames = ({ prefixes }: Breakdown): string[] => prefixes.map(({ prefix }) => prefix);

test('lists the largest prefix first, followed by the prefixes in it', () => {
  expect(sum({ 'a:1': 5, b: 7, 'b/': 1, 'b/x:1': 10, 'b/x:2': 10, 'b/y:1': 20, 'b/y:2': 20 })).toEqual({
    keys: 7,
    bytes: 73,
    prefixes: [
      { prefix: 'b/', keys: 5, bytes: 61, level: 0 },
      { prefix: 'b/y:', keys: 2, bytes: 40, level: 1 },
      { prefix: 'b/x:', keys: 2, bytes: 20, level: 1 },
      { prefix: 'a:', keys: 1, bytes: 5, level: 0 },
    ],
    other: { keys: 1, bytes: 7 },
  });
});

test('omits a nested prefix that is small, has one key, or repeats a longer one', () => {
  const sizes = { 'a:b:c:1': 500, 'a:b:c:2': 500, 'a:one:1': 500, 'a:small:1': 1, 'a:small:2': 1 };
  expect(listNames(sum(sizes))).toEqual(['a:', 'a:b:c:']);
});

test.each([
  [{ depth: 0 }, []],
  [{ depth: 1 }, ['a:']],
  [{ prefix: 'a:' }, ['a:b😀c:']],
  [{ separators: '_😀' }, ['a:b😀']],
  [{ separators: '' }, []],
])('groups by %j', (grouping, expected) => {
  expect(listNames(sum({ 'a:b😀c:1': 1, 'a:b😀c:2': 1 }, grouping))).toEqual(expected);
});

test('finds a prefix of many small keys after thousands of other prefixes', () => {
  const sizes: Record<string, number> = {};
  for (let i = 0; i < 2000; i++) {
    sizes[`id${i}:name`] = 100;
    sizes[`z:${i}`] = 1;
  }
  const breakdown = sum(sizes, { top: 2 });
  expect(listNames(breakdown)).toEqual(['z:', 'id0:']);
  expect(breakdown.other).toEqual({ keys: 1999, bytes: 199_900 });
});
