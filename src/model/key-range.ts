import { compareUtf8 } from './base/bytes.js';

/** Some keys of a bucket, in the order of their UTF-8 bytes. Each bound may be left out. */
export interface IndexRange {
  /** Only keys that start with this text. */
  readonly prefix?: string;
  /** Only this key and those above it. */
  readonly from?: string;
  /** Only keys below this one. */
  readonly to?: string;
  /** Only keys that come after this one: above it or, in reverse, below it. */
  readonly after?: string;
  /** The last key comes first. Default false. */
  readonly reverse?: boolean;
}

/** Where the keys of a range lie: none is below `least`, and no key above one that `isBeyond` is in the range. */
export interface KeyBounds {
  readonly lower: string;
  readonly isBeyond: (key: string) => boolean;
}

export function toKeyBounds({ prefix = '', from = '', to, after, reverse }: IndexRange): KeyBounds {
  const lowest = greater(prefix, from);
  const below = [to, reverse === true ? after : undefined].filter((bound) => bound !== undefined);
  return {
    lower: reverse === true || after === undefined ? lowest : greater(lowest, after),
    isBeyond: (key) =>
      below.some((bound) => compareUtf8(key, bound) >= 0) ||
      (!key.startsWith(prefix) && compareUtf8(key, prefix) > 0),
  };
}

const greater = (a: string, b: string): string => (compareUtf8(a, b) < 0 ? b : a);
