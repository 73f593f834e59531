import {
  findShadowed,
  fromVersionRef,
  isRenewal,
  getVersion,
} from '../../model/renewals-and-invalidations.ts';
import { isSameDot } from '../../model/vector/dot.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Turn } from '../core/turn.ts';
import { type Cell, EMPTY_CELL } from '../../model/cell.ts';
import { isRelease, lacksOriginal } from '../../model/ephemeral-keys.ts';

/*
 * A TTL renewal carries a copy of the value that it renews. If that value was deleted, only the tombstone
 * keeps the renewal hidden, so the value could reappear once the tombstone is garbage-collected.
 *
 * The two functions below prevent that. A peer that notices such a stale renewal writes an invalidation for
 * the renewed version, and the invalidation replicates like any other write.
 */

/**
 * Handles an incoming TTL renewal. A renewal extends the TTL of one version of a key. If this peer has
 * already garbage-collected that version, or the tombstone that deleted it, this function invalidates the
 * version.
 *
 * Call this function after advancing the logical clock to the renewal's timestamp. Call it before applying
 * the renewal, so that readers never see the value.
 */
export function invalidateIfCollected(turn: Turn, bucket: BucketState, incoming: Entry): void {
  if (!isRenewal(incoming)) return;
  const version = getVersion(incoming);
  const follows = incoming.meta?.follows;
  if (follows) {
    // This is a patch, or the recreation of an ephemeral value. Its own version is in no version vector.
    const hasSeenValue = bucket.vector.covers(fromVersionRef(follows));
    if (hasSeenValue && lacksOriginal(turn.get(bucket, incoming.key), version)) {
      invalidate(turn, bucket, incoming);
    }
    return;
  }
  if (!bucket.vector.covers(version)) return;
  // If the version vector includes a version, the store normally holds either that version or an entry that
  // supersedes it. If the store holds neither, the version must have been garbage-collected.
  const [current] = turn.get(bucket, incoming.key);
  if (!current || compareWrites(getVersion(current), version) < 0) invalidate(turn, bucket, incoming);
}

/**
 * Invalidates the TTL renewals that `entry` hides from readers. Those renewals would otherwise become visible
 * when `entry` is removed. Call this function before removing an entry without a replacement.
 * @returns whether the entry can now be removed. It is `false` if the invalidation could not be written
 *   because this peer is rejecting writes.
 */
export function invalidateShadowedBy(turn: Turn, bucket: BucketState, entry: Entry): boolean {
  const listHidden = (): Cell => {
    const cell = turn.get(bucket, entry.key);
    // Look only at the key's entries that come after `entry`. These entries are hidden from readers by
    // `entry`, even if `entry` is itself hidden by an earlier entry.
    const index = cell.findIndex((stored) => isSameDot(stored, entry));
    if (index < 0) return EMPTY_CELL;
    // `findShadowed` omits the first entry, so `index` is the position after `entry` in its result.
    return findShadowed(cell).slice(index);
  };
  const hidden = listHidden();
  // A release that outlived the delete of its ephemeral key would let the owner recreate the value.
  for (const stored of hidden) {
    if (isRelease(stored)) turn.remove(bucket, stored);
  }
  const renewal = hidden.find(isRenewal);
  if (!renewal) return true;
  // One invalidation is enough, because it also supersedes the renewals of all older versions.
  invalidate(turn, bucket, renewal);
  return !listHidden().some(isRenewal);
}

function invalidate(turn: Turn, { name }: BucketState, renewal: Entry): void {
  const op = { key: renewal.key, invalidates: getVersion(renewal) };
  turn.emit({ kind: 'internalWrite', write: { bucket: name, ops: [op] } });
}
