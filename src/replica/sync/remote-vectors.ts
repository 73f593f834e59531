import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { type Intervals, NO_INTERVALS, subtract } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { MAX_EXACT_INTERVALS, MAX_REMOTE_INTERVALS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { findOverWriterLimit } from '../state/vector-limits.ts';

/**
 * The maximum number of gaps between the sequence number ranges in a remote peer's version vector. Gaps are
 * expensive, because a writer's list of ranges is copied on every change.
 */
const MAX_REMOTE_GAPS = 4 * MAX_EXACT_INTERVALS;

const newVector = (): VersionVector => new VersionVector();

/** @throws MalformedMessage if a received vector is larger than a valid one can be */
export function checkRemoteVector(vector: VersionVector): void {
  if (vector.intervalCount() > MAX_REMOTE_INTERVALS) {
    throw new MalformedMessage('version vector has too many intervals');
  }
}

export const hasTooManyGaps = (vector: VersionVector): boolean =>
  vector.intervalCount() - vector.size > MAX_REMOTE_GAPS;

/**
 * Merges `more` into the local copy of the remote peer's version vector. If the result exceeds the size
 * limits, the copy is replaced with `more` alone, so that its size stays bounded.
 */
export function mergeRemoteVector(link: Link, bucket: BucketName, more: VersionVector): void {
  const remoteVector = getOrCreate(link.vectors, bucket, newVector);
  remoteVector.merge(more);
  if (remoteVector.intervalCount() <= MAX_REMOTE_INTERVALS && !hasTooManyGaps(remoteVector)) return;
  link.vectors.set(bucket, more.clone());
  link.completeVectors.delete(bucket);
}

/** Discards the local copy of the remote peer's version vector, until the peer sends its vector again. */
export function clearRemoteVector(link: Link, { name }: BucketState): void {
  link.vectors.delete(name);
  link.completeVectors.delete(name);
}

/**
 * Records that the remote peer has the given dots (write ids). No size check is needed, because the same dots
 * are in the local version vector, whose size is already limited.
 */
export function addRemoteDots(link: Link, { name }: BucketState, writerId: WriterId, seqs: Intervals): void {
  getOrCreate(link.vectors, name, newVector).addAll(writerId, seqs);
}

/**
 * Returns whether the remote peer can be assumed to have all recent writes. That is assumed if the local and
 * remote version vectors were equal at the last comparison, and no push message has been dropped since. Peers
 * rarely confirm writes to each other, so this function assumes that the broadcast has delivered the writes.
 */
export const isPresumedInSync = ({ vectors, differsSince, flow }: Link, { name }: BucketState): boolean =>
  vectors.has(name) && !differsSince.has(name) && !flow.lagging;

/** Returns whether the remote peer is known to have all of the given writes. */
export function remoteHas(link: Link, { name }: BucketState, writerId: WriterId, seqs: Intervals): boolean {
  const remoteSeqs = link.vectors.get(name)?.get(writerId) ?? NO_INTERVALS;
  return subtract(seqs, remoteSeqs).length === 0;
}

/**
 * Returns the dots (write ids) that the remote peer has and the local peer lacks. The result omits deferred
 * writes, and writes that would take the bucket over its limit on the number of writer ids.
 * @param among the dots to consider. Default: all
 */
export function findMissingDots(link: Link, bucket: BucketState, among?: VersionVector): VersionVector {
  const whole = link.vectors.get(bucket.name);
  const remoteVector = among ? whole?.intersect(among) : whole;
  if (!remoteVector || remoteVector.within(bucket.vector)) return new VersionVector();
  const missing = remoteVector.minus(bucket.vector);
  const overLimit = findOverWriterLimit(bucket.vector, missing);
  const rest = overLimit.size === 0 ? missing : missing.minus(overLimit);
  const deferred = bucket.deferred.get(link.id);
  return deferred ? rest.minus(deferred.dots) : rest;
}
