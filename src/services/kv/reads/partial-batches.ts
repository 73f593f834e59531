/*
 * Implements the rule "whole reads" in docs/internals/replication.md. A peer receives a batch as a whole, but
 * two of its effects can arrive earlier: a repair removes the values that it deleted, and a renewal carries a
 * copy of one of its values. A read of several keys must not show either without the batch.
 */
import QuickLRU from 'quick-lru';
import { RumeurError } from '../../../model/base/errors.ts';
import type { Cell } from '../../../model/cell.ts';
import { getReadMeta } from '../../../model/entry.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import { getVersion } from '../../../model/renewals-and-invalidations.ts';
import { stampMillis } from '../../../model/timestamp.ts';
import { dotToText } from '../../../model/vector/dot.ts';
import { VersionVector } from '../../../model/vector/version-vector.ts';
import { type BucketState, isBehindOwnWatermark } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';

/** The time in which a neighbour reports a write that it has. Until then, a missing batch is not lost. */
export const REPORT_DELAY_MS = 1_000;
const MIN_REMEMBERED_VERSIONS = 10_000;

/**
 * @param covered the version vector of the state that is read. Default: the current one
 * @throws RumeurError `CATCHING_UP` if the cell shows a value of a batch that has not arrived
 */
export type RenewalCheck = (bucket: BucketState, cell: Cell, covered?: VersionVector) => void;

export function createRenewalCheck(engine: Engine): RenewalCheck {
  // The delay counts from the first renewal of a version. Otherwise a busy key would extend it forever.
  const firstRenewalTimes = new QuickLRU<string, number>({ maxSize: MIN_REMEMBERED_VERSIONS });
  return (bucket, cell, covered = bucket.vector) => {
    const entry = cell[0];
    if (!bucket.policy.hasAmendments) return;
    if (!entry || !getReadMeta(entry)?.renewsBatch) return;
    const version = getVersion(entry);
    if (covered.covers(version)) return;
    const source = engine.inspector.findPeerWith(bucket, VersionVector.fromDots([version]));
    const id = `${bucket.name} ${dotToText(version)}`;
    const renewedAt = firstRenewalTimes.getOrInsertComputed(id, () => stampMillis(entry.stamp));
    const isRecent = engine.now() - renewedAt < REPORT_DELAY_MS;
    const hasArrivedSince = bucket.vector.covers(version);
    // A batch that can no longer arrive must not block reads forever.
    const mayStillArrive = source !== undefined || isRecent;
    if (mayStillArrive || hasArrivedSince) throw createPartialBatchError(bucket, source);
  };
}

/** Returns an error if a repair has removed values, and the batches that deleted them have not arrived. */
export function findRepairError(engine: Engine, bucket: BucketState): RumeurError | undefined {
  // A leader bucket has its own rule, "gap-free reads".
  if (bucket.policy.usesConsensus) return undefined;
  if (!bucket.mayHavePurged) return undefined;
  if (!isBehindOwnWatermark(bucket)) return undefined;
  const missingWrites = bucket.gcWatermark.minus(bucket.vector);
  const source = engine.inspector.findPeerWith(bucket, missingWrites);
  return source === undefined ? undefined : createPartialBatchError(bucket, source);
}

function createPartialBatchError({ name }: BucketState, source: string | undefined): RumeurError {
  const message = `bucket '${toUserName(name)}' is still catching up on this peer, and the read could show part of a batch`;
  const retry = 'retry (with a new snapshot, if you read from one), read single keys, or use another peer';
  const hint = source === undefined ? retry : `${retry}. If the peer '${source}' is lost, evict it`;
  return new RumeurError('CATCHING_UP', message, { hint });
}
