import { RumeurError } from '../../model/base/errors.ts';
import { CAPACITIES } from '../../model/base/table-definitions.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { atMost, highest } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { MAX_EXACT_INTERVALS, MAX_WRITER_IDS } from '../../protocol/limits.ts';
import { isSystemBucket, type WriterId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Turn } from '../core/turn.ts';
import type { ReplicaCore } from '../core/replica-core.ts';

/**
 * The maximum number of gaps in a version vector. The vector stores the sequence numbers of each writer id as
 * a list of intervals. A writer id with n intervals has n - 1 gaps.
 */
const MAX_GAPS = 2 * MAX_EXACT_INTERVALS;

/**
 * Returns whether a version vector has too many gaps between its ranges of sequence numbers. Individual
 * writes must not add further gaps to such a vector.
 */
export const isFragmented = (vector: VersionVector): boolean =>
  vector.intervalCount() > MAX_EXACT_INTERVALS + vector.size;

/** Returns whether a version vector has more gaps than a valid one can have. */
export const hasTooManyGaps = (vector: VersionVector): boolean =>
  vector.intervalCount() - vector.size > MAX_GAPS;

/**
 * Checks that a version vector would still fit in a message after `more` is merged into it.
 *
 * Correct peers never fail this check, for two reasons. First, the ranges of sequence numbers that they report
 * fill gaps in the vector. Second, the union of two unfragmented vectors (see `isFragmented`) has at most
 * `MAX_GAPS` gaps. The number of writer ids is limited separately, by `enforceWriterLimit`.
 * @throws MalformedMessage
 */
export function checkVectorGrowth(vector: VersionVector, more: VersionVector): void {
  if (more.size > MAX_WRITER_IDS) throw new MalformedMessage('claims name too many writer ids');
  const worstCaseGaps = vector.intervalCount() + more.intervalCount() - vector.size;
  if (worstCaseGaps <= MAX_GAPS) return;
  const whole = vector.clone();
  whole.merge(more);
  if (hasTooManyGaps(whole)) throw new MalformedMessage('claims leave too many gaps');
}

/**
 * Returns the write ids to add to a GC watermark after repair has removed the entries listed in `dots`. The
 * watermark is a set of write ids, stored as ranges.
 *
 * Normally the result is just `dots`. If the watermark already has too many gaps between its ranges, the
 * result is wider: for each writer, it includes every write id in `vector` up to the highest removed sequence
 * number. A watermark that is too wide is safe. At worst, it causes other peers to run an extra repair.
 */
export function widenGcWatermark(
  gcWatermark: VersionVector,
  dots: VersionVector,
  vector: VersionVector,
): VersionVector {
  if (!isFragmented(gcWatermark)) return dots;
  const wider = dots.clone();
  for (const [writerId, set] of dots.entries()) {
    wider.addAll(writerId, atMost(vector.get(writerId), highest(set)));
  }
  return wider;
}

/** The number of writer id slots reserved for this peer's internal writes, which must not fail. */
const RESERVED_OWN_WRITERS = 1024;
const MAX_REMOTE_WRITERS = MAX_WRITER_IDS - RESERVED_OWN_WRITERS;
/**
 * The number of writer id slots that only replication may use. A peer that is partitioned, or has not synced
 * yet, cannot know that a bucket is full, and acknowledges writes that the other peers must still accept. The
 * number is about ten times the size of the largest clusters.
 */
const RESERVED_UNSYNCED_WRITERS = 4096;
/** A bucket with this many writer ids refuses local writes. */
export const MAX_WRITABLE_WRITERS = MAX_REMOTE_WRITERS - RESERVED_UNSYNCED_WRITERS;
/** The minimum interval between logs about the writer id limit. */
const LOG_INTERVAL_MS = 60_000;

/** Returns whether the version vector already contains this remote writer id, or has room to add it. */
export const canAddWriter = (vector: VersionVector, writerId: WriterId): boolean =>
  vector.size < MAX_REMOTE_WRITERS || vector.get(writerId).length > 0;

/**
 * Returns the error for a user's write to a bucket that is running out of writer ids. It also applies to a
 * writer id that has already written. Otherwise, peers that always write before their first sync would use up
 * the reserve without a single error.
 */
export function findWriterLimitError(
  core: ReplicaCore,
  bucket: BucketState | undefined,
): RumeurError | undefined {
  if (bucket?.copy !== 'serving') return undefined;
  if (bucket.vector.size < MAX_WRITABLE_WRITERS) {
    return findTotalLimitError(core, bucket);
  }
  const message = `bucket '${toUserName(bucket.name)}' is read-only, because it has reached its limit of writer ids`;
  return new RumeurError('LIMIT_REACHED', message, { hint: CAPACITIES.writers.remedy });
}

/**
 * The number of intervals in the version vectors of all buckets of a peer, at which that peer stops adding rows
 * to its largest buckets. The rest of `MAX_SENT_INTERVALS` is for replication and for the smaller buckets.
 */
export const MAX_PEER_INTERVALS = 2 ** 19;

function findTotalLimitError({ buckets }: ReplicaCore, bucket: BucketState): RumeurError | undefined {
  // The write adds no row.
  if (bucket.ownSeq > 0) return undefined;
  // A new bucket, and the commands that free rows, must still work.
  if (!bucket.vector.isLarge || isSystemBucket(bucket.name)) return undefined;
  // Max-min fairness: cap each bucket at the size of this one, so that larger buckets cannot use up its share.
  const size = bucket.vector.intervalCount();
  let total = 0;
  for (const { vector } of buckets.values()) total += Math.min(size, vector.intervalCount());
  if (total < MAX_PEER_INTERVALS) return undefined;
  const message = `cannot write to bucket '${toUserName(bucket.name)}': the buckets of this peer have reached their limit of ${MAX_PEER_INTERVALS} writer ids in total`;
  return new RumeurError('LIMIT_REACHED', message, {
    hint: 'delete buckets, or place some of them on other peers',
  });
}

/** Returns the write ids in `more` that belong to new writers for which `vector` has no room. */
export function findOverWriterLimit(vector: VersionVector, more: VersionVector): VersionVector {
  const overLimit = new VersionVector();
  let free = MAX_REMOTE_WRITERS - vector.size;
  if (more.size <= free) return overLimit;
  for (const [writerId, set] of more.entries()) {
    const isNewWriter = vector.get(writerId).length === 0;
    if (!isNewWriter) continue;
    if (free > 0) free--;
    else overLimit.addAll(writerId, set);
  }
  return overLimit;
}

/**
 * Returns the write ids in `more` that must be skipped because the bucket has too many writer ids, and logs
 * an error if there are any.
 */
export function enforceWriterLimit(
  turn: Turn,
  link: Link,
  bucket: BucketState,
  more: VersionVector,
): VersionVector {
  const overLimit = findOverWriterLimit(bucket.vector, more);
  if (overLimit.size > 0 && turn.now >= bucket.writerLimitLoggedAt + LOG_INTERVAL_MS) {
    bucket.writerLimitLoggedAt = turn.now;
    const message = `bucket '${bucket.name}' has reached its limit of writer ids; ignoring writes from new writer ids`;
    turn.log('error', 'too-many-writers', message, { peer: link.hello?.peer, writerIds: bucket.vector.size });
  }
  return overLimit;
}
