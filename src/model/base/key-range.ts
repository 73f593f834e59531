import { compareUtf8 } from './compare-utf8.ts';

/** A range of keys, ordered by their UTF-8 bytes. Every field is optional. */
export interface IndexRange {
  /** Only keys that start with this text. */
  readonly prefix?: string;
  /** The inclusive lower bound. */
  readonly from?: string;
  /** The exclusive upper bound. */
  readonly to?: string;
  /** Resumes a scan after this key. Only greater keys are returned, or only smaller keys with `reverse`. */
  readonly after?: string;
  /** Returns the keys in descending order. Default false. */
  readonly reverse?: boolean;
}

/** The bounds of a range. It starts at `lower` and ends before the first key for which `isBeyond` is true. */
export interface KeyBounds {
  readonly lower: string;
  readonly isBeyond: (key: string) => boolean;
}

export function toKeyBounds({ prefix = '', from = '', to, after, reverse }: IndexRange): KeyBounds {
  let lower = greater(prefix, from);
  const upperBounds = to === undefined ? [] : [to];
  if (after !== undefined) {
    if (reverse) upperBounds.push(after);
    else lower = greater(lower, after);
  }
  const isBeyond = (key: string): boolean => {
    if (upperBounds.some((bound) => compareUtf8(key, bound) >= 0)) return true;
    if (key.startsWith(prefix)) return false;
    return compareUtf8(key, prefix) > 0;
  };
  return { lower, isBeyond };
}

export function isInRange(range: IndexRange, key: string): boolean {
  const { lower, isBeyond } = toKeyBounds(range);
  return key !== range.after && compareUtf8(key, lower) >= 0 && !isBeyond(key);
}

/** The keys that a read accesses. */
export type ReadSet = { readonly keys: readonly string[] } | { readonly range: IndexRange };

/** Whether a read may access one of `keys`. A range counts as including its `after` key. */
export function readsAnyOf(readSet: ReadSet, keys: ReadonlySet<string>): boolean {
  if ('keys' in readSet) return readSet.keys.some((key) => keys.has(key));
  const { lower, isBeyond } = toKeyBounds(readSet.range);
  return [...keys].some((key) => compareUtf8(key, lower) >= 0 && !isBeyond(key));
}

const greater = (a: string, b: string): string => (compareUtf8(a, b) < 0 ? b : a);
