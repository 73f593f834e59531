import { RumeurError } from '../../model/base/errors.js';
import { stampMillis } from '../../model/timestamp.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Bucket } from '../../replica/core/bucket.js';
import type { Members } from '../../replica/membership/members.js';
import type { View } from '../../replica/core/store-view.js';
import type { GcBlocker } from '../../contract/types/status.js';

/** Members that are named at most. */
const MAX_GC_BLOCKERS = 8;
/** Ranges of dots in which a tombstone is looked for at most, over all members: a few milliseconds. */
const MAX_RANGES = 10_000;

/** Who has not announced some of the tombstones that stand in a bucket, the longest silent first; nobody while the store cannot be read. */
export function findGcBlockers(view: View, members: Members, bucket: Bucket): readonly GcBlocker[] {
  try {
    return bucket.tombstones === 0 ? [] : listGcBlockers(view, members, bucket);
  } catch (error) {
    if (error instanceof RumeurError) return [];
    throw error;
  }
}

function listGcBlockers(view: View, members: Members, bucket: Bucket): GcBlocker[] {
  const budget = { ranges: MAX_RANGES };
  const holders: GcBlocker[] = [];
  const announced = [...members.announced(bucket.name)].sort(([a], [b]) => (a.number < b.number ? -1 : 1));
  for (const [{ peer, name, number }, vector] of announced) {
    if (holders.length === MAX_GC_BLOCKERS) break;
    if (hasTombstone(view, bucket, bucket.vector.minus(vector), budget))
      holders.push({ peer, name, since: stampMillis(number) });
  }
  return holders;
}

/** Whether a tombstone of one of these dots stands; beyond the budget it is taken for granted. */
function hasTombstone(view: View, bucket: Bucket, dots: VersionVector, budget: { ranges: number }): boolean {
  for (const [origin, set] of dots.entries()) {
    for (let i = 0; i < set.length; i += 2) {
      if (budget.ranges-- <= 0) return true;
      const [first] = view.tombstones(bucket.name, origin, set[i] as number, set[i + 1] as number);
      if (first) return true;
    }
  }
  return false;
}
