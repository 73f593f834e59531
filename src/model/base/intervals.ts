import { lowerBound } from './collections.ts';

/**
 * A set of sequence numbers, as a flat list `[lo, hi, lo, hi, ...]` of inclusive intervals. The intervals are
 * ascending, disjoint and not adjacent. Lists are immutable, and a function may return its argument.
 */
export type Intervals = readonly number[];

export const NO_INTERVALS: Intervals = [];

/** Returns the greatest number in the set, or 0 if the set is empty. */
export const highest = (set: Intervals): number => set.at(-1) ?? 0;

/** The greatest n such that 1 to n are all in the set. */
export const prefix = (set: Intervals): number => (set[0] === 1 ? (set[1] as number) : 0);

/** Whether the set consists of the numbers from 1 to some n. */
export const isPrefix = (set: Intervals): boolean => set.length === 2 && set[0] === 1;

/**
 * Makes V8 store a decoded integer as a small integer. One list of doubles would make the optimised code convert
 * every other list that it reads.
 */
export const toSmallInteger = (integer: number): number => Math.trunc(integer);

/** Returns the set of the numbers from 1 to `n`. */
export const upTo = (n: number): Intervals => [1, toSmallInteger(n)];

export function equal(a: Intervals, b: Intervals): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) {
    if (a[i] !== b[i]) return false;
  }
  return true;
}

export function count(set: Intervals): number {
  let total = 0;
  for (let i = 0; i < set.length; i += 2) {
    const lo = set[i] as number;
    const hi = set[i + 1] as number;
    total += hi - lo + 1;
  }
  return total;
}

export function has(set: Intervals, n: number): boolean {
  // Only the first interval that ends at or after `n` can contain it.
  const intervalCount = set.length / 2;
  const candidate = lowerBound(intervalCount, (i) => (set[2 * i + 1] as number) >= n);
  if (candidate === intervalCount) return false;
  const lo = set[2 * candidate] as number;
  return lo <= n;
}

/** Builds a set from ascending numbers, in linear time. Duplicates are allowed. */
export function fromAscending(numbers: Iterable<number>): Intervals {
  const out: number[] = [];
  for (const n of numbers) {
    const extendsLast = out.length > 0 && n <= highest(out) + 1;
    if (extendsLast) out[out.length - 1] = n;
    else out.push(n, n);
  }
  return out;
}

/** Returns the set with the interval from `lo` to `hi` added. */
export const add = (set: Intervals, lo: number, hi: number): Intervals => union(set, [lo, hi]);

export function union(a: Intervals, b: Intervals): Intervals {
  if (a.length === 0) return b;
  if (b.length === 0) return a;
  // Fast path for the common case: `b` is one interval that starts right after the end of `a`.
  if (b.length === 2 && b[0] === highest(a) + 1) {
    const extended = a.slice();
    extended[a.length - 1] = highest(b);
    return extended;
  }
  // Reusing an argument lets vectors share the list.
  if (within(b, a)) return a;
  if (within(a, b)) return b;
  const out: number[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    // Take the interval that starts first. Once one list has ended, take the rest of the other.
    const areBothLeft = i < a.length && j < b.length;
    const takeA = areBothLeft ? (a[i] as number) <= (b[j] as number) : i < a.length;
    const lo = (takeA ? a[i] : b[j]) as number;
    const hi = (takeA ? a[i + 1] : b[j + 1]) as number;
    if (takeA) i += 2;
    else j += 2;
    const extendsLast = out.length > 0 && lo <= highest(out) + 1;
    if (extendsLast) out[out.length - 1] = Math.max(highest(out), hi);
    else out.push(lo, hi);
  }
  return trim(out);
}

/** An array that has grown keeps spare capacity, which triples the memory of a short list. */
export const trim = (list: Intervals): Intervals => list.slice();

/** Whether `b` contains every number of `a`. */
export function within(a: Intervals, b: Intervals): boolean {
  let j = 0;
  for (let i = 0; i < a.length; i += 2) {
    // Only the first interval of `b` that reaches the end of this one can contain it.
    while (j < b.length && (b[j + 1] as number) < (a[i + 1] as number)) j += 2;
    if (j === b.length || (b[j] as number) > (a[i] as number)) return false;
  }
  return true;
}

/** Whether any number is in both sets. */
export function overlaps(a: Intervals, b: Intervals): boolean {
  let i = 0;
  let j = 0;
  while (i < a.length && j < b.length) {
    // Skip an interval that ends before the other one starts.
    if ((a[i + 1] as number) < (b[j] as number)) i += 2;
    else if ((b[j + 1] as number) < (a[i] as number)) j += 2;
    else return true;
  }
  return false;
}

/** Returns the numbers that are in `a` but not in `b`. */
export function subtract(a: Intervals, b: Intervals): Intervals {
  if (!overlaps(a, b)) return a;
  if (within(a, b)) return NO_INTERVALS;
  const out: number[] = [];
  let j = 0;
  for (let i = 0; i < a.length; i += 2) {
    let lo = a[i] as number;
    const hi = a[i + 1] as number;
    // Skip the intervals of `b` that end before this one.
    while (j < b.length && (b[j + 1] as number) < lo) j += 2;
    // Keep the part before each interval of `b` that overlaps this one.
    for (let k = j; k < b.length; k += 2) {
      const removedLo = b[k] as number;
      if (removedLo > hi) break;
      if (removedLo > lo) out.push(lo, removedLo - 1);
      const removedHi = b[k + 1] as number;
      lo = removedHi + 1;
    }
    if (lo <= hi) out.push(lo, hi);
  }
  return trim(out);
}

/** Returns the numbers that are in both sets: `a` without the numbers that only `a` has. */
export const intersect = (a: Intervals, b: Intervals): Intervals => subtract(a, subtract(a, b));

/** The part of the set at or above `from`. */
export function atLeast(set: Intervals, from: number): Intervals {
  const cutsOnlyInterval = set.length === 2 && (set[0] as number) < from && from <= highest(set);
  return cutsOnlyInterval ? [from, highest(set)] : subtract(set, [1, from - 1]);
}

/** The part of the set at or below `to`. */
export const atMost = (set: Intervals, to: number): Intervals =>
  to >= highest(set) ? set : subtract(set, [to + 1, highest(set)]);

/** Whether untrusted input is a valid `Intervals` list. */
export function isIntervals(list: unknown): list is Intervals {
  if (!Array.isArray(list) || list.length % 2 !== 0) return false;
  let min = 1;
  for (let i = 0; i < list.length; i += 2) {
    const lo = list[i] as number;
    const hi = list[i + 1] as number;
    if (!Number.isSafeInteger(lo) || !Number.isSafeInteger(hi)) return false;
    if (lo < min || hi < lo) return false;
    // The next interval must not be adjacent.
    min = hi + 2;
  }
  return true;
}

/** Yields the intervals in ascending order. */
export function* pairs(set: Intervals): Iterable<readonly [lo: number, hi: number]> {
  for (let i = 0; i < set.length; i += 2) yield [set[i] as number, set[i + 1] as number];
}
