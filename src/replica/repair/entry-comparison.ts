import { toVersionRef } from '../../model/renewals-and-invalidations.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { type Cell, isPermanent, findByDot } from '../../model/cell.ts';
import { type Dot, isSameDot } from '../../model/vector/dot.ts';
import { type Entry, isSameWrite } from '../../model/entry.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { type Stamp, STAMP_ZERO } from '../../model/timestamp.ts';
import { SUM_BYTES } from '../../protocol/hash-tree-blocks.ts';
import type { ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';

/** Truncates a block hash to the length that is sent and compared. */
export const shortHash = (bytes: Uint8Array): Uint8Array => bytes.subarray(0, SUM_BYTES);

/** The hash of a block without permanent values. */
export const EMPTY_BLOCK_HASH = new Uint8Array(SUM_BYTES);

/**
 * Converts a listed entry to an `Entry` that a policy can compare. A listing omits values and causal
 * contexts, because an entry's version and timestamp are enough to decide whether another write supersedes
 * it.
 */
const asEntry = (item: ListedEntry): Entry => ({ ...item, value: '' });

/**
 * Converts a listed entry to an `Entry` with the lowest precedence that it could have. A listing has no
 * metadata, so the entry might be a TTL renewal of any earlier version. The function assumes that the entry
 * renews the earliest possible version.
 */
const toLowestPrecedence = (item: ListedEntry): Entry => ({
  ...asEntry(item),
  meta: { amends: toVersionRef({ writerId: item.writerId, seq: 0, stamp: STAMP_ZERO }) },
});

/** Returns whether `competitor`, a different write of the same key, may supersede the listed entry. */
export function supersedes(policy: Policy, competitor: Entry, item: ListedEntry): boolean {
  if (competitor.key !== item.key || isSameDot(competitor, item)) return false;
  const admitted = policy.admit([competitor], toLowestPrecedence(item));
  return admitted === undefined;
}

/** Returns whether the listed entry would replace a permanent value, judging by versions and timestamps. */
export function replacesPermanent(policy: Policy, cell: Cell, item: ListedEntry): boolean {
  const after = policy.admit(cell, asEntry(item));
  return after !== undefined && cell.some((entry) => isPermanent(entry) && !after.includes(entry));
}

/**
 * The placeholder key in a query for a single version (see `createDotQuery`). If a real key has the same
 * name, the only effect is that the response also includes that key's entries.
 */
const NO_KEY = '\u0000';

/**
 * Builds a placeholder entry that asks the remote peer which entry it stores for a version. The placeholder's
 * content never matches, so the remote peer responds with its own entry for that version, regardless of that
 * entry's key.
 */
export const createDotQuery = (writerId: WriterId, seq: number): ListedEntry => ({
  writerId,
  seq,
  stamp: STAMP_ZERO,
  key: NO_KEY,
  check: 0,
});

export const isDotQuery = ({ key, stamp }: ListedEntry): boolean => key === NO_KEY && stamp === STAMP_ZERO;

/** Returns the stored entry that is identical to the listed entry, or `undefined`. */
export function findListed(cell: Cell, item: ListedEntry): Entry | undefined {
  const entry = findByDot(cell, item);
  return entry && isSameWrite(entry, item) ? entry : undefined;
}

/**
 * Returns whether a write may have been deleted by a tombstone that has since been garbage-collected.
 * Restoring such a write would undo the delete. Call this function for a write that is in the version vector
 * but is not stored. The check compares timestamps, and assumes that a tombstone is newer than the writes
 * that it deletes. The result is always `false` under `fww`, which has no tombstones.
 */
export function mayBeCollected(bucket: BucketState, write: Dot & { readonly stamp: Stamp }): boolean {
  if (bucket.policy.superseder !== 'newer') return false;
  if (!bucket.vector.covers(write)) return false;
  return bucket.gcWatermark.covers(write) || write.stamp <= bucket.droppedUpTo;
}
