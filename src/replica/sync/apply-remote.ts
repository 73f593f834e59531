import { isLive } from '../../model/cell.js';
import { dotToText } from '../../model/vector/dot.js';
import type { Entry } from '../../model/entry.js';
import { STAMP_ZERO } from '../../model/timestamp.js';
import type { BucketState } from '../core/bucket-state.js';
import type { ReplicaCore } from '../core/shared-state.js';
import { invalidateIfCollected } from '../state/stale-renewals.js';
import type { Turn } from '../core/turn-context.js';

/** Takes another peer's write that is news, within the horizon, into its cell. The caller covers its dot. */
export function applyRemoteWrite(core: ReplicaCore, turn: Turn, bucket: BucketState, op: Entry): void {
  const mayBeLate = bucket.droppedUpTo > STAMP_ZERO && isLive(op) && op.stamp <= bucket.droppedUpTo;
  const isLate = mayBeLate && turn.get(bucket, op.key).length === 0;
  core.clock.observe(op.stamp);
  invalidateIfCollected(turn, bucket, op);
  if (!turn.apply(bucket, op)) core.counters.conflicts++;
  else if (isLate) reportLate(core, turn, bucket, op);
}

/**
 * Rule 12: a write older than tombstones that are gone. Had one of them been for this key, no member knew of the write:
 * it stands, equally everywhere, and people are told.
 */
function reportLate(core: ReplicaCore, turn: Turn, bucket: BucketState, op: Entry): void {
  core.counters.lateWrites++;
  turn.log(
    'warn',
    'late-write',
    `an old write of '${op.key}' came late and stands: a delete may have been forgotten`,
    { bucket: bucket.name, dot: dotToText(op) },
  );
}
