/*
 * Keeps a record deleted after its tombstone has been collected, as far as the removal history reaches. See
 * "Records" in docs/internals/replication.md.
 */
import type { Entry } from '../../model/entry.ts';
import type { RecordContext } from '../../model/policies/policy.ts';
import { isCreatedUpTo, toCreationInvalidation } from '../../model/policies/record.ts';
import { MAX_REMOVALS, type Removal } from '../../model/removal.ts';
import {
  createStamp,
  MAX_COUNTER,
  maxStamp,
  nextStamp,
  STAMP_ZERO,
  type Stamp,
} from '../../model/timestamp.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { RemovalHistory } from './removal-history.ts';

interface RemovalIndex {
  readonly latestByKey: Map<string, Removal>;
  /** The `count` of the history at the last update. */
  count: number;
}

/** Only buckets of records look up removals by key. */
const indexes = new WeakMap<RemovalHistory, RemovalIndex>();

function findLatestRemoval(history: RemovalHistory, key: string): Removal | undefined {
  if (history.size === 0) return undefined;
  const index = indexes.getOrInsertComputed(history, () => ({ latestByKey: new Map(), count: 0 }));
  const { latestByKey } = index;
  if (index.count === history.count) return latestByKey.get(key);
  // Starting again drops the removals that the history has forgotten.
  if (latestByKey.size > 2 * MAX_REMOVALS) {
    latestByKey.clear();
    index.count = 0;
  }
  for (const removal of history.after(index.count)) {
    const known = latestByKey.get(removal.key);
    if (!known || known.stamp < removal.stamp) latestByKey.set(removal.key, removal);
  }
  index.count = history.count;
  return latestByKey.get(key);
}

export const createRecordContext = (core: ReplicaCore, turn: Turn, bucket: BucketState): RecordContext => ({
  stamp: nextStamp(core.clock.last, turn.wall),
  retentionMs: core.options.evictAfterMs,
  findRemovedUpTo(key) {
    // A stored entry has the time of each delete that concerns it.
    const collectedUpTo = turn.get(bucket, key).length > 0 ? STAMP_ZERO : findCollectedUpTo(bucket, key);
    return maxStamp(collectedUpTo, findErasedUpTo(bucket, key));
  },
});

function findErasedUpTo({ rules }: BucketState, key: string): Stamp {
  const rule = rules.index.findByKey(key, 0);
  return rule ? createStamp(rule.before - 1, MAX_COUNTER) : STAMP_ZERO;
}

function findCollectedUpTo({ removals, droppedUpTo }: BucketState, key: string): Stamp {
  const removal = findLatestRemoval(removals, key);
  if (removal) return removal.stamp;
  return removals.forgotten.dots.size > 0 ? droppedUpTo : STAMP_ZERO;
}

/**
 * Deletes a record again if this change of it has arrived after its tombstone was collected. Call it after
 * advancing the clock, and before applying the change, so that no read shows the record.
 */
export function deleteLateRecord(turn: Turn, bucket: BucketState, incoming: Entry): void {
  const { key } = incoming;
  const removal = findLatestRemoval(bucket.removals, key);
  // A concurrent write may extend the TTL of an expired record.
  if (!removal || removal.expiredAt > 0) return;
  if (!isCreatedUpTo(incoming, removal.stamp)) return;
  const op = toCreationInvalidation(key, removal.stamp);
  turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
}
