import type { OriginId } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { MAX_ORIGINS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { BucketState } from '../core/bucket.js';
import type { Turn } from '../core/turn.js';

/** Origins that nobody else can take up: our store begins a new one after each crash. */
const RESERVED_OWN_WRITERS = 1024;
const MAX_REMOTE_WRITERS = MAX_ORIGINS - RESERVED_OWN_WRITERS;
/** People are told of it again after this, milliseconds. */
const LOG_INTERVAL_MS = 60_000;

/** Whether writes of an origin of others may come into the vector. */
export const canAddWriter = (vector: VersionVector, origin: OriginId): boolean =>
  vector.size < MAX_REMOTE_WRITERS || vector.get(origin).length > 0;

/** Of these dots, those of new origins for which the vector has no room. */
export function findOverWriterLimit(vector: VersionVector, more: VersionVector): VersionVector {
  const overLimit = new VersionVector();
  let free = MAX_REMOTE_WRITERS - vector.size;
  if (more.size <= free) return overLimit;
  for (const [origin, set] of more.entries())
    if (vector.get(origin).length === 0 && --free < 0) overLimit.addAll(origin, set);
  return overLimit;
}

/**
 * What a message brings of which there is no room: it is left aside, and people are told. The sender is not to blame, as
 * any peer may have to begin an origin; who has filled the room is not to be told from others.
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
    const message = `bucket '${bucket.name}' has no room for writes of more origins: those of new ones are left aside`;
    turn.log('error', 'too-many-writers', message, { peer: link.hello?.peer, origins: bucket.vector.size });
  }
  return overLimit;
}
