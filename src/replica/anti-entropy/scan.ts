import { Heap } from '../../model/base/binary-heap.js';
import type { OriginId } from '../../model/base/ids.js';
import { compareWrites, type Entry } from '../../model/entry.js';
import { type Intervals, subtract } from '../../model/vector/intervals.js';
import type { Policy } from '../../model/policies/policy.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../core/bucket.js';
import type { DotOrder, StoreView } from '../core/store-view.js';

type Scanned = Pick<BucketState, 'name' | 'vector'> & { readonly policy: Pick<Policy, 'superseder'> };

/**
 * All standing dots of a bucket outside `covered`, and below `beyond` for the origins named there, superseders first:
 * greatest write first, or least first where the older write supersedes (rule 5). One cursor for each origin that has
 * any, merged by a heap. Exact, because stamps never fall with seq within an origin.
 */
export function* scanMissing(
  view: StoreView,
  bucket: Scanned,
  covered: VersionVector,
  beyond: ReadonlyMap<OriginId, number>,
): Generator<Entry, void, undefined> {
  const isFalling = bucket.policy.superseder === 'newer';
  const heap = new Heap<{ row: Entry; rest: Iterator<Entry> }>(
    (a, b) => compareWrites(a.row, b.row) > 0 === isFalling,
  );
  const advance = (rest: Iterator<Entry>): void => {
    const step = rest.next();
    if (!step.done) heap.push({ row: step.value, rest });
  };
  try {
    for (const [origin, set] of bucket.vector.minus(covered).entries()) {
      const gaps = below(set, beyond.get(origin));
      if (gaps.length > 0) advance(readRows(view, bucket, origin, gaps, isFalling ? 'falling' : 'rising'));
    }
    for (let top = heap.pop(); top; top = heap.pop()) {
      advance(top.rest);
      yield top.row;
    }
  } finally {
    for (let left = heap.pop(); left; left = heap.pop()) left.rest.return?.();
  }
}

const below = (set: Intervals, limit: number | undefined): Intervals =>
  limit === undefined ? set : subtract(set, [limit, Number.MAX_SAFE_INTEGER]);

function* readRows(
  view: StoreView,
  bucket: Scanned,
  origin: OriginId,
  gaps: Intervals,
  order: DotOrder,
): Iterator<Entry> {
  for (let i = 0; i < gaps.length; i += 2) {
    const at = order === 'rising' ? i : gaps.length - 2 - i;
    const [lo, hi] = [gaps[at] as number, gaps[at + 1] as number];
    yield* view.dots(bucket.name, origin, lo, hi, order);
  }
}
