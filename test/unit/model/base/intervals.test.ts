import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import * as intervals from '../../../../src/model/base/intervals.ts';
import type { Intervals } from '../../../../src/model/base/intervals.ts';

const range = fc
  .tuple(fc.integer({ min: 1, max: 60 }), fc.integer({ min: 0, max: 8 }))
  .map(([lo, length]) => [lo, lo + length] as const);
const ranges = fc.array(range, { maxLength: 12 });

function build(list: readonly (readonly [number, number])[]): { set: Intervals; model: Set<number> } {
  let set: Intervals = [];
  const model = new Set<number>();
  for (const [lo, hi] of list) {
    set = intervals.add(set, lo, hi);
    for (let n = lo; n <= hi; n++) model.add(n);
  }
  return { set, model };
}

const sorted = (model: Iterable<number>): number[] => [...model].sort((a, b) => a - b);

/** Asserts that the interval list is in canonical form and contains exactly the numbers in `model`. */
function expectSame(set: Intervals, model: Iterable<number>): void {
  expect(intervals.isIntervals(set)).toBe(true);
  expect(set).toEqual(intervals.fromAscending(sorted(model)));
  const listed: number[] = [];
  for (let i = 0; i < set.length; i += 2) {
    const lo = set[i] as number;
    const hi = set[i + 1] as number;
    for (let n = lo; n <= hi; n++) listed.push(n);
  }
  expect(listed).toEqual(sorted(model));
}

describe('intervals', () => {
  test('within and overlaps agree with a Set', async () => {
    await fc.assert(
      fc.property(ranges.map(build), ranges.map(build), (a, b) => {
        const common = [...a.model].filter((n) => b.model.has(n));
        expect(intervals.within(a.set, b.set)).toBe(common.length === a.model.size);
        expect(intervals.within(intervals.fromAscending(sorted(common)), b.set)).toBe(true);
        expect(intervals.overlaps(a.set, b.set)).toBe(common.length > 0);
      }),
    );
  });

  test('add, has, count, highest and prefix agree with a Set', async () => {
    await fc.assert(
      fc.property(ranges, (list) => {
        const { set, model } = build(list);
        expectSame(set, model);
        expect(intervals.count(set)).toBe(model.size);
        expect(intervals.highest(set)).toBe(Math.max(0, ...model));
        for (let n = 0; n <= 70; n++) expect(intervals.has(set, n)).toBe(model.has(n));
        let prefix = 0;
        while (model.has(prefix + 1)) prefix++;
        expect(intervals.prefix(set)).toBe(prefix);
      }),
    );
  });

  test('union, subtract and atLeast agree with a Set', async () => {
    await fc.assert(
      fc.property(ranges, ranges, fc.integer({ min: 0, max: 70 }), (listA, listB, from) => {
        const a = build(listA);
        const b = build(listB);
        const before = { a: a.set.slice(), b: b.set.slice() };
        expectSame(intervals.union(a.set, b.set), new Set([...a.model, ...b.model]));
        expectSame(
          intervals.subtract(a.set, b.set),
          [...a.model].filter((n) => !b.model.has(n)),
        );
        expectSame(
          intervals.atLeast(a.set, from),
          [...a.model].filter((n) => n >= from),
        );
        expect(a.set).toEqual(before.a);
        expect(b.set).toEqual(before.b);
      }),
    );
  });

  test('adding existing numbers returns the same list', () => {
    const set = intervals.add([1, 5, 9, 12], 10, 11);
    expect(intervals.add(set, 2, 3)).toBe(set);
  });

  test('isIntervals accepts only canonical lists', () => {
    for (const valid of [[], [1, 1], [1, 2, 4, 4], [3, Number.MAX_SAFE_INTEGER]]) {
      expect(intervals.isIntervals(valid)).toBe(true);
    }
    const invalid = [
      [1],
      [0, 1],
      [2, 1],
      [1, 2, 3, 4],
      [4, 5, 1, 2],
      [1, 2, 2, 3],
      [1.5, 2],
      ['1', '2'],
      [1, NaN],
    ];
    for (const list of [...invalid, [1, 2 ** 53], undefined, { length: 0 }]) {
      expect(intervals.isIntervals(list)).toBe(false);
    }
  });
});
