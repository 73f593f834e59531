import { isPermanent, LARGE_CELL_ENTRIES } from '../../model/cell.ts';
import { dotToText } from '../../model/vector/dot.ts';
import type { Entry } from '../../model/entry.ts';
import { isRenewal } from '../../model/renewals-and-invalidations.ts';
import { STAMP_ZERO } from '../../model/timestamp.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import { deleteLateRecord } from '../state/collected-records.ts';
import { eraseLateWrite, mayErase, mayEraseAny } from '../state/erase-late-write.ts';
import { invalidateIfCollected } from '../state/invalidate-stale-renewals.ts';
import { keepConcurrentTouch } from '../state/keep-concurrent-touch.ts';
import type { Turn } from '../core/turn.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { collectEntries } from '../../protocol/frame/frame-builder.ts';

/**
 * Applies a new write from another peer. The caller must have checked that the write's timestamp is not too
 * far in the future. The caller must also add the write's dot (write id) to the version vector.
 */
export function applyRemoteWrite(core: ReplicaCore, turn: Turn, bucket: BucketState, op: Entry): void {
  const mayBeLate = bucket.droppedUpTo > STAMP_ZERO && isPermanent(op) && op.stamp <= bucket.droppedUpTo;
  const isLate = mayBeLate && turn.get(bucket, op.key).length === 0;
  core.clock.observe(op.stamp);
  invalidateIfCollected(turn, bucket, op);
  eraseLateWrite(core, turn, bucket, op);
  if (bucket.policy.mergesFields) deleteLateRecord(turn, bucket, op);
  const before = turn.get(bucket, op.key);
  const isApplied = turn.apply(bucket, op, before);
  if (isRenewal(op)) keepConcurrentTouch(core, turn, bucket, before, op);
  if (!isApplied) core.counters.conflicts++;
  else if (isLate) reportLate(core, turn, bucket, op);
}

/** The same as `applyRemoteWrite`, for a frame that has only new writes. */
export function applyRemoteFrame(core: ReplicaCore, turn: Turn, bucket: BucketState, frame: Frame): void {
  const applyEntry = (entry: Entry): void => applyRemoteWrite(core, turn, bucket, entry);
  const mayBeLate = bucket.droppedUpTo > STAMP_ZERO && frame.minStamp <= bucket.droppedUpTo;
  core.clock.observe(frame.maxStamp);
  // A change of a deleted record can be newer than the tombstone.
  const mayChangeDeleted = bucket.policy.mergesFields && bucket.removals.size > 0;
  if (mayBeLate || mayChangeDeleted || mayEraseAny(bucket, frame)) frame.entries.forEach(applyEntry);
  else turn.applyFrame(bucket, frame, applyEntry);
}

/** Applies the frames of a delta chunk, which have only new writes. */
export function applyRemoteFrames(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  frames: readonly Frame[],
): void {
  const applied = applyLargeCells(core, turn, bucket, frames);
  for (const frame of frames) {
    if (applied.size === 0) {
      applyRemoteFrame(core, turn, bucket, frame);
      turn.keepFrame(frame);
      continue;
    }
    for (const entry of frame.entries) {
      if (!applied.has(entry)) applyRemoteWrite(core, turn, bucket, entry);
    }
  }
}

/** Adds the concurrent writes of many writer ids to each key in one step. Returns the applied writes. */
function applyLargeCells(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  frames: readonly Frame[],
): ReadonlySet<Entry> {
  const applied = new Set<Entry>();
  const { policy } = bucket;
  // Each writer id has its own frames.
  if (!policy.findConcurrent || frames.length <= LARGE_CELL_ENTRIES) return applied;
  const byKey = new Map<string, Entry[]>();
  for (const entry of collectEntries(frames)) {
    // A write that may be late needs the check in `applyRemoteWrite`.
    const mayBeLate = entry.stamp <= bucket.droppedUpTo || mayErase(bucket, entry);
    if (!mayBeLate) getOrCreate(byKey, entry.key, () => []).push(entry);
  }
  for (const [key, entries] of byKey) {
    if (entries.length <= LARGE_CELL_ENTRIES) continue;
    const before = turn.get(bucket, key);
    const concurrent = policy.findConcurrent(before, entries);
    if (concurrent.length === 0) continue;
    for (const entry of concurrent) {
      core.clock.observe(entry.stamp);
      applied.add(entry);
    }
    turn.applyConcurrent(bucket, before, concurrent);
  }
  return applied;
}

/**
 * Logs a late write: a write that is older than some garbage-collected tombstone, and so may undo a delete.
 * No cluster member had received the write when the tombstone was garbage-collected, so the write counts as
 * new. All peers therefore keep it, even if the tombstone was for the same key (rule "late writes" in
 * docs/internals/replication.md).
 */
function reportLate(core: ReplicaCore, turn: Turn, bucket: BucketState, op: Entry): void {
  core.counters.lateWrites++;
  turn.log(
    'warn',
    'late-write',
    `accepted a late write of '${op.key}' that is older than collected tombstones; it may undo a delete`,
    { bucket: bucket.name, dot: dotToText(op) },
  );
}
