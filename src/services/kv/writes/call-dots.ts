/** Finds the writes that other peers must have, before a read there reflects a completed call. */
import type { Reply } from '../../../contract/operation.ts';
import type { Options } from '../../../contract/shared-options.ts';
import { MAX_VISIBLE_WAIT_MS } from '../../../model/base/supported-links.ts';
import type { WriterId } from '../../../model/base/ids.ts';
import { highest } from '../../../model/base/intervals.ts';
import { stampMillis } from '../../../model/timestamp.ts';
import type { VersionVector } from '../../../model/vector/version-vector.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { listWrittenDots } from '../../sessions/call-rows.ts';

/** An older write has reached every holder that is in sync. The factor allows for clock offsets. */
const IN_TRANSIT_MS = 2 * MAX_VISIBLE_WAIT_MS;
/** A full mesh has fewer writers. */
const MAX_RECENT_WRITERS = 16;

export interface StartedWrite {
  readonly bucket: BucketState;
  /** The parsed arguments. */
  readonly args: readonly unknown[];
  readonly options: Options;
  /** The last write of this peer in the bucket before the call. */
  readonly writerId: WriterId;
  readonly seq: number;
}

/** Adds the writes that a call has made, and those on which its result may depend. */
export function addCallDots(dots: VersionVector, engine: Engine, write: StartedWrite, reply: Reply): void {
  const { bucket } = write;
  // The reply to the delete of a set has only the version of its last member.
  let isExact = !bucket.policy.storesSetMembers;
  for (const dot of listWrittenDots(reply)) {
    if (dot) dots.add(dot.writerId, dot.seq, dot.seq);
    else isExact = false;
  }
  if (isExact) return;
  if (bucket.policy.usesConsensus) {
    const { position } = engine.consensusState(bucket.name);
    if (position && position.seq > 0) dots.add(position.writerId, position.seq, position.seq);
    return;
  }
  addOwnWrites(dots, engine.inspector.writerId, write);
  // A call may have skipped a key because of a write that has not reached the other holders yet.
  if (!hasChangedAllMembers(write, reply)) addWritesInTransit(dots, engine, bucket);
}

/** Adds all writes of this peer since the start of a call. */
function addOwnWrites(dots: VersionVector, writerId: WriterId, { bucket, ...before }: StartedWrite): void {
  const lastEarlier = writerId === before.writerId ? before.seq : bucket.ownSeqAtOpen;
  if (bucket.ownSeq > lastEarlier) dots.add(writerId, lastEarlier + 1, bucket.ownSeq);
}

/** Whether `sadd` or `srem` has written each of its members at this peer. */
function hasChangedAllMembers({ args: [, members], options }: StartedWrite, { value }: Reply): boolean {
  // The reply may repeat that of an earlier call, or come from another peer.
  if (options.idempotencyKey !== undefined) return false;
  const { added, removed } = value as { readonly added?: number; readonly removed?: number };
  return Array.isArray(members) && members.length === (added ?? removed);
}

/** Adds the last write of each writer that has just written. Its earlier writes travel ahead of that one. */
function addWritesInTransit(dots: VersionVector, engine: Engine, bucket: BucketState): void {
  const { state, placement } = engine;
  const isReadable = !state.error && placement.getCopyState(bucket.name) === 'serving';
  const since = engine.now() - IN_TRANSIT_MS;
  for (const writerId of bucket.recentWriters.newest(MAX_RECENT_WRITERS)) {
    const stamps = isReadable ? state.view.getStampRange?.(bucket.name, writerId) : undefined;
    if (isReadable && (!stamps || stampMillis(stamps.newest) < since)) continue;
    const last = highest(bucket.vector.get(writerId));
    if (last > 0) dots.add(writerId, last, last);
  }
}
