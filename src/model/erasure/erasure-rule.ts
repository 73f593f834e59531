/* What `clear` and `invalidate` leave in their bucket. See "Erasure" in docs/internals/replication.md. */
import { compareUtf8 } from '../base/compare-utf8.ts';
import type { IndexRange } from '../base/key-range.ts';
import { createMatcher, type InvalidateFilter } from '../base/wildcard-pattern.ts';

/** The filter of `invalidate`, or the range of `clear`. */
export type RuleFilter = InvalidateFilter & Pick<IndexRange, 'from' | 'to'>;

/** Erases the writes that match a filter and precede a time. */
export interface ErasureRule {
  readonly filter: RuleFilter;
  /** Whole milliseconds since 1970. A write of that millisecond stays. */
  readonly before: number;
}

/** Whether a filter selects the value with this key and these tags. */
export type Selector = (key: string, tags: readonly string[]) => boolean;

export function buildSelector({ tag, prefix = '', pattern = '*', from = '', to }: RuleFilter): Selector {
  const matches = createMatcher(pattern);
  return (key, tags) => {
    if (!key.startsWith(prefix)) return false;
    if (compareUtf8(key, from) < 0) return false;
    if (to !== undefined && compareUtf8(key, to) >= 0) return false;
    if (!matches(key)) return false;
    return tag === undefined || tags.includes(tag);
  };
}

/** Equal filters have the same id. */
export const toFilterId = ({ tag, prefix, pattern, from, to }: RuleFilter): string =>
  JSON.stringify([tag, prefix, pattern, from, to]);
