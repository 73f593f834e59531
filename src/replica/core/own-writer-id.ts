/** Reads and replaces the writer id of this peer. See "Writer ids" in docs/internals/membership.md. */
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { highest, prefix } from '../../model/base/intervals.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { IdleWriter } from '../../protocol/messages.ts';
import type { LastSeqs } from '../state/store-interface.ts';
import { buildsOnOwnWrites } from '../state/writer-history.ts';
import type { BucketState } from './bucket-state.ts';
import type { LocalWrite } from './inputs-and-effects.ts';
import type { ReplicaCore } from './replica-core.ts';

/** Makes the next local write in a bucket follow all earlier writes of the writer id. */
export function resumeSeq({ writerId, writerHistory }: ReplicaCore, bucket: BucketState): void {
  const stored = bucket.vector.get(writerId);
  const recordedSeq = writerHistory.lastSeqs.get(bucket.name) ?? 0;
  bucket.ownSeq = Math.max(highest(stored), recordedSeq);
  bucket.ownSeqAtOpen = bucket.ownSeq;
  if (prefix(stored) >= recordedSeq) writerHistory.forget(bucket.name);
}

/** Continues under another writer id, which has reached `lastSeqs`. */
export function switchWriterId(core: ReplicaCore, writerId: WriterId, lastSeqs: LastSeqs = []): void {
  core.writerId = writerId;
  core.writerHistory.reset(lastSeqs);
  for (const bucket of core.buckets.values()) resumeSeq(core, bucket);
}

/** Omits the deleted buckets, whose stored names never return. */
export const omitDeletedBuckets = ({ placement }: ReplicaCore, lastSeqs: LastSeqs): LastSeqs =>
  lastSeqs.filter(([name]) => !placement.catalog.isDeleted(parseStoredName(name)));

/** Returns what another peer needs to continue the current writer id. */
export function describeOwnWriter(core: ReplicaCore): IdleWriter {
  const seqs = new Map<BucketName, number>(core.writerHistory.lastSeqs);
  for (const { name, ownSeq, policy } of core.buckets.values()) {
    // A leader bucket has a writer id of its own.
    if (ownSeq > 0 && !policy.usesConsensus) seqs.set(name, ownSeq);
  }
  const lastSeqs = omitDeletedBuckets(core, [...seqs]);
  return { writerId: core.writerId, stamp: core.clock.last, lastSeqs };
}

/** Returns a bucket in which one of the writes needs earlier writes of the writer id that have not arrived. */
export function findIncompleteBucket(
  core: ReplicaCore,
  writes: readonly LocalWrite[],
): BucketState | undefined {
  const { writerHistory, writerId, buckets } = core;
  if (writerHistory.lastSeqs.size === 0) return undefined;
  let checked: BucketName | undefined;
  for (const { bucket: name, ops } of writes) {
    if (name === checked || ops.length === 0) continue;
    checked = name;
    const bucket = buckets.get(name);
    if (bucket && buildsOnOwnWrites(bucket) && writerHistory.isIncomplete(bucket, writerId)) return bucket;
  }
  return undefined;
}
