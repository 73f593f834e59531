import type { Cell } from './cell.ts';
import { isPlaceholder } from './consensus/load-placeholder.ts';
import { holdsRemovedMembers } from './consensus/set-layers.ts';
import type { Entry } from './entry.ts';
import { getVersionToInvalidate } from './ephemeral-keys.ts';
import type { Policy } from './policies/policy.ts';
import { findShadowed, getVersion, isRenewal } from './renewals-and-invalidations.ts';
import { getExpiry } from './ttl.ts';
import { dotToText } from './vector/dot.ts';
import type { LocalOp, TouchOp } from './write-op.ts';

/**
 * Returns a write that replaces a stored value which no reader sees, and that changes nothing else. Unlike
 * tombstone collection, it needs no consent of other peers.
 * @param expiredUpTo values count as expired up to this time, in milliseconds since 1970
 */
export function findErasure(policy: Policy, cell: Cell, expiredUpTo: number): LocalOp | undefined {
  const [current] = cell;
  if (!current) return undefined;
  const { key } = current;
  const isExpired = getExpiry(current) <= expiredUpTo;
  if (policy.usesConsensus) {
    if (!isExpired && holdsRemovedMembers(cell)) return toRewrite(cell.at(-1) as Entry);
    // A slow load still needs its placeholder, which holds no value of a user.
    if (!isExpired || isPlaceholder(current)) return undefined;
    // The condition protects a value that the leader has written meanwhile.
    return { key, value: null, ifVersion: null };
  }
  // The tombstone of an expired record would also delete a concurrent `set`, so only its conflicts are erased.
  if (!policy.hasAmendments) return policy.findMergeOp?.(cell);
  if (isExpired) return { key, invalidates: getVersionToInvalidate(current) };
  // One invalidation also supersedes the renewals of all older versions.
  const hidden = findShadowed(cell).find(isRenewal);
  return hidden && { key, invalidates: getVersion(hidden) };
}

/** A renewal writes a set as one array. The condition protects the TTL of a later write. */
function toRewrite(top: Entry): TouchOp & { readonly ifVersion: string } {
  const expiresAt = top.meta?.expiresAt;
  return {
    key: top.key,
    touch: true,
    ifVersion: dotToText(top),
    ...(expiresAt !== undefined && { expiresAt }),
  };
}
