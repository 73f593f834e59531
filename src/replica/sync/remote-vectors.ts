import { getOrMake } from '../../model/base/get-or-make.js';
import type { BucketName, OriginId } from '../../model/base/ids.js';
import { type Intervals, NO_INTERVALS, subtract } from '../../model/vector/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { MAX_EXACT_INTERVALS, MAX_ORIGINS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';
import { withoutRoom } from '../state/writer-limit.js';

/** Intervals in all that a sound peer can cover of one bucket, or say that it covers: there are no more in any vector. */
export const MOST_KNOWN = MAX_ORIGINS + 2 * MAX_EXACT_INTERVALS;
/** Gaps in it, likewise: a long list of one origin is copied whenever it changes. */
const MAX_REMOTE_GAPS = 4 * MAX_EXACT_INTERVALS;

const newVector = (): VersionVector => new VersionVector();

export const hasTooManyGaps = (vector: VersionVector): boolean =>
  vector.intervalCount() - vector.size > MAX_REMOTE_GAPS;

/**
 * The other side of a link says that it covers this too. Where it has said more than can be true, only what it says now
 * counts: else ever new claims would pile up here.
 */
export function learn(link: Link, bucket: BucketName, more: VersionVector): void {
  const known = getOrMake(link.vectors, bucket, newVector);
  known.merge(more);
  if (known.intervalCount() <= MOST_KNOWN && !hasTooManyGaps(known)) return;
  link.vectors.set(bucket, more.clone());
  link.told.delete(bucket);
}

/** What the other side covers is not known any more, until it tells that anew. */
export function forget(link: Link, { name }: Bucket): void {
  link.vectors.delete(name);
  link.told.delete(name);
}

/** The other side of the link has these: no more than are, or come to be, covered here. */
export function addRemoteDots(link: Link, { name }: Bucket, origin: OriginId, seqs: Intervals): void {
  getOrMake(link.vectors, name, newVector).addAll(origin, seqs);
}

/**
 * Whether what has come since the two sides last compared counts as there: they were equal then, and nothing was left out
 * since. News is mostly not told to who has it, but the trees bring it to everybody.
 */
export const isLevel = ({ vectors, apartSince, flow }: Link, { name }: Bucket): boolean =>
  vectors.has(name) && !apartSince.has(name) && !flow.lagging;

/** Whether the other side of the link is known to have all of these. */
export const remoteHas = (link: Link, { name }: Bucket, origin: OriginId, seqs: Intervals): boolean =>
  subtract(seqs, link.vectors.get(name)?.get(origin) ?? NO_INTERVALS).length === 0;

/** What `link` has and we neither have nor hold back, nor leave aside. */
export function lacking(link: Link, bucket: Bucket): VersionVector {
  const known = link.vectors.get(bucket.name);
  if (!known || known.within(bucket.vector)) return new VersionVector();
  const missing = known.minus(bucket.vector);
  const overLimit = withoutRoom(bucket.vector, missing);
  const rest = overLimit.size === 0 ? missing : missing.minus(overLimit);
  const deferred = bucket.held.get(link.id);
  return deferred ? rest.minus(deferred.dots) : rest;
}
