import type { BucketName, WriterId, PeerId } from '../model/base/ids.ts';
import type { StoredBucket, StoredState } from '../replica/state/store-interface.ts';
import type { ReplayResult } from './log/replay.ts';

/**
 * Builds the initial state of a replica. Call it once for each replay, before the first commit. Yields
 * regularly so that other work can run.
 */
export function* loadStoredState(
  { index, state, totals, quarantined }: Pick<ReplayResult, 'index' | 'state' | 'totals' | 'quarantined'>,
  { peer, writerId }: { readonly peer: PeerId; readonly writerId: WriterId },
): Generator<undefined, StoredState, undefined> {
  const buckets = new Map<BucketName, StoredBucket>();
  for (const [name, metadata] of state.buckets) {
    const { vector, gcWatermark, syncTarget, recentWriters, droppedUpTo, raftLog, copy } = metadata;
    const hasLeader = raftLog !== undefined;
    const counts = yield* totals.finish(name, hasLeader, (key) => index.get(name, key));
    buckets.set(name, {
      vector: vector.clone(),
      gcWatermark: gcWatermark.clone(),
      recentWriters: recentWriters.newest(Infinity),
      droppedUpTo,
      policy: metadata.policy,
      removals: state.removals.get(name),
      ...counts,
      findSiblingCells: () => index.siblingCells(name),
      ...(syncTarget && { syncTarget }),
      ...(raftLog && { raftLog }),
      ...(copy && { copy }),
    });
  }
  return {
    peerId: peer,
    writerId,
    ...(state.writerHistory && { writerHistory: state.writerHistory }),
    clock: state.clock,
    ...(state.generation && { generation: state.generation }),
    buckets,
    addresses: state.addresses,
    members: state.memberRecords,
    ...(state.completeUpTo.size > 0 && { completeUpTo: new Map(state.completeUpTo) }),
    isPartial: quarantined.length > 0,
  };
}
