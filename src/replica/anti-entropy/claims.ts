import type { OriginId } from '../../model/base/ids.js';
import type { Entry } from '../../model/entry.js';
import { atLeast, atMost, subtract } from '../../model/vector/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../core/bucket.js';

/**
 * What whoever lacked all but `covered` covers besides what was sent. Rule 2: for each origin in the chunk, what we cover
 * from its lowest seq in the chunk upwards; where the older write supersedes, up to its highest (rule 5). Rule 3: when the
 * scan left nothing, all that we cover. A claim extends over the whole of an atomic batch: the writes that
 * supersede a part of it come before all of it in the scan.
 * @param sent in the order of the scan
 */
export function buildClaims(
  { vector, policy }: BucketState,
  covered: VersionVector,
  sent: readonly Entry[],
  exhausted: boolean,
): VersionVector {
  if (exhausted) return vector.minus(covered);
  const claims = new VersionVector();
  const lastSent = new Map<OriginId, Entry>();
  for (const entry of sent) lastSent.set(entry.origin, entry);
  for (const [origin, { seq, batch }] of lastSent) {
    const own = vector.get(origin);
    const known =
      policy.superseder === 'newer' ? atLeast(own, batch?.first ?? seq) : atMost(own, batch?.last ?? seq);
    claims.addAll(origin, subtract(known, covered.get(origin)));
  }
  return claims;
}
