/** The store keys that a listing or a count visits. */
import type { BucketName } from '../../../model/base/ids.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import type { Cell } from '../../../model/cell.ts';
import type { Policy } from '../../../model/policies/policy.ts';

/** A scan for a tag without an index may read a frame from the disk for each key, so it pauses after this many. */
export const MAX_TAG_TESTS_PER_TURN = 250;

/** Yields the entries of each key in a range that has a tag. Returns `undefined` if the bucket has no tag index. */
export type FindTagged = (bucket: BucketName, tag: string, range: IndexRange) => Iterable<Cell> | undefined;

export interface Candidates {
  readonly cells: Iterable<Cell>;
  /** A tag that the read must still test. */
  readonly tag?: string | undefined;
  /** How many keys the read may visit in vain before it yields to the event loop, if not the default. */
  readonly maxVisited?: number;
}

/** The keys below `firstKey` are reserved. */
export function excludeReserved<R extends IndexRange>({ firstKey }: Policy, range: R): R {
  const { from = '' } = range;
  return from < firstKey ? { ...range, from: firstKey } : range;
}
