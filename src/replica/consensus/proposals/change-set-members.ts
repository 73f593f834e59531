/* Computes the write of `sadd` or `srem`. See "Large sets" in docs/internals/consensus.md. */
import { MAX_VALUE_BYTES } from '../../../model/base/stored-value.ts';
import type { SetMembersOp } from '../../../model/consensus/leader-command-types.ts';
import {
  hasMember,
  measureMembers,
  measureSet,
  type ParsedSet,
} from '../../../model/consensus/parsed-sets.ts';
import {
  checkMemberCount,
  formatArray,
  formatLayer,
  type Memberships,
} from '../../../model/consensus/set-layers.ts';
import type { Entry } from '../../../model/entry.ts';
import { buildMeta } from '../../../model/entry-metadata.ts';
import { createTooLargeError } from '../limits.ts';
import type { PendingState } from './pending-state.ts';

/** A set up to this size is written whole, so that release 0.1.0 can still open a store of small sets. */
const MAX_UNLAYERED_BYTES = 16 * 2 ** 10;
/** An entry is more than this many times as large as the layer above it, so a set has about 20 layers at most. */
const LAYER_RATIO = 2;

/** Without a `value`, nothing is written. `sum` is the number of added or removed members. */
type SetChange = Partial<Pick<Entry, 'value' | 'meta'>> & { readonly sum: number };

/** @param current the resolved value of the key @throws RumeurError `VALUE_INVALID`, `TOO_LARGE` */
export function changeSetMembers(
  pending: PendingState,
  { key, members, areIn, expiresAt }: SetMembersOp,
  current: Entry | undefined,
): SetChange {
  const set = pending.parseSet(current);
  const changed = members.filter((member) => hasMember(set, member) !== areIn);
  const changes = new Map(changed.map((member) => [member, areIn]));
  const sum = changes.size;
  if (sum === 0) return { sum };
  const sign = areIn ? 1 : -1;
  const changedBytes = measureMembers(changes.keys());
  const before = measureSet(current, set);
  const count = before.count + sign * sum;
  const bytes = before.bytes + sign * changedBytes;
  if (count === 0) return { value: null, sum };
  checkMemberCount(key, count);
  if (bytes > MAX_VALUE_BYTES) throw createTooLargeError('set', bytes, MAX_VALUE_BYTES);
  const meta = current ? current.meta : buildMeta(expiresAt);
  const mayLayer = bytes > MAX_UNLAYERED_BYTES && pending.mayWriteLayers;
  const kept = set.slice(0, mayLayer ? countKeptEntries(set, changedBytes) : 0);
  const merged = mergeUpperEntries(set, kept, changes);
  const below = kept.at(-1);
  if (!below) return { value: formatArray(merged), meta, sum };
  return { value: formatLayer(merged), meta: { ...meta, layer: [below.seq, count, bytes] }, sum };
}

/** Returns how many of the lowest entries stay. The new write takes over the others. */
function countKeptEntries(set: ParsedSet, changedBytes: number): number {
  let keptCount = set.length;
  let mergedBytes = changedBytes;
  for (const { bytes } of set.toReversed()) {
    if (bytes > LAYER_RATIO * mergedBytes) break;
    mergedBytes += bytes;
    keptCount--;
  }
  return keptCount;
}

/** Returns the difference between the changed set and its kept entries. */
function mergeUpperEntries(set: ParsedSet, kept: ParsedSet, changes: Memberships): Memberships {
  const upper = set.slice(kept.length).map(({ memberships }) => memberships);
  const merged = new Map<string, boolean>();
  for (const memberships of [...upper, changes]) {
    for (const [member, isIn] of memberships) {
      if (hasMember(kept, member) === isIn) merged.delete(member);
      else merged.set(member, isIn);
    }
  }
  return merged;
}
