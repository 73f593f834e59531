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
  /** Set if the caller ignores the keys that have only tombstones. A store may then omit them. */
  readonly ignoresDeleted?: boolean;
  /**
   * Set if the caller only counts. A store may then omit *plain* keys, and report their number before it yields the
   * next key. A plain key has one entry, which is a value without a TTL and no renewal of a batch.
   */
  readonly onPlainKeys?: ((count: number) => void) | undefined;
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

/** The keys that a read accesses. A `tag` selects only the keys of the range that have it. */
export type ReadSet =
  | { readonly keys: readonly string[] }
  | { readonly range: IndexRange & { readonly tag?: string | undefined } };

/** Returns a test of whether a read may access a key. It ignores tags, and a range includes its `after` key. */
export function createReadTest(readSet: ReadSet): (key: string) => boolean {
  if ('keys' in readSet) {
    const keys = new Set(readSet.keys);
    return (key) => keys.has(key);
  }
  const { lower, isBeyond } = toKeyBounds(readSet.range);
  return (key) => compareUtf8(key, lower) >= 0 && !isBeyond(key);
}

const greater = (a: string, b: string): string => (compareUtf8(a, b) < 0 ? b : a);
