import { equalBytes } from '../../model/base/bytes.ts';
import { MIN_RETENTION_MS } from '../../model/ttl.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Digest } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ClockReading } from '../core/clock-offset.ts';
import { toCutoff } from '../state/ttl-hash.ts';

const EMPTY_HASH = new Uint8Array(16);

/**
 * Returns the cutoff time used when hashing the values that have a TTL. Values that expire before the cutoff
 * are left out of the hash. The cutoff is in the future on the clocks of both peers.
 */
function chooseCutoff({ now, wall }: ClockReading, link: Link): number {
  const remoteWall = link.clock.lead + now;
  return toCutoff(Math.max(wall, remoteWall));
}

/** Builds the `ttl` field of a digest. The field is absent if no bucket stores a value with a TTL. */
export function buildTtlDigest(
  times: ClockReading,
  link: Link,
  buckets: readonly BucketState[],
): Pick<Digest, 'ttl'> {
  const cutoff = chooseCutoff(times, link);
  const hashes = buckets
    .filter(({ hashTree }) => !hashTree.ttl.isEmpty)
    .map(({ name, hashTree }) => ({ bucket: name, hash: hashTree.ttl.read(cutoff) }));
  return hashes.length > 0 ? { ttl: { cutoff, hashes } } : {};
}

/**
 * Returns whether the local peer and the digest's sender store different data. Only unexpired values that
 * have a TTL are compared. The caller must have checked that the version vectors are equal.
 */
export function differsInTtlValues(
  times: ClockReading,
  link: Link,
  bucket: BucketState,
  { ttl }: Digest,
): boolean {
  const cutoff = ttl?.cutoff ?? chooseCutoff(times, link);
  // The digest's expiry cutoff time can be far in the past after a long delay or a clock jump. The hashes are
  // then not comparable, because this peer may have garbage-collected values that the sender's hash includes.
  if (cutoff < toCutoff(times.wall - MIN_RETENTION_MS)) return false;
  const remoteHash = ttl?.hashes.find((row) => row.bucket === bucket.name)?.hash ?? EMPTY_HASH;
  return !equalBytes(remoteHash, bucket.hashTree.ttl.read(cutoff));
}
