import type { Cell } from '../cell.ts';
import type { Entry } from '../entry.ts';
import { isDeletable } from '../ephemeral-keys.ts';
import type { Policy, WriteContent, WriterState } from '../policies/policy.ts';
import { splitSetMemberKey } from '../policies/set.ts';
import { getVersion } from '../renewals-and-invalidations.ts';
import { createStamp, type Stamp } from '../timestamp.ts';
import type { Erasure, PutOp } from '../write-op.ts';
import type { ErasureRule } from './erasure-rule.ts';

/** Returns the timestamp that a rule must follow to erase the write, or a part of it. */
export const getRuleStamp = (policy: Policy, entry: Entry, isByTag: boolean): Stamp =>
  policy.getRuleStamp?.(entry, isByTag) ?? getVersion(entry).stamp;

/** Returns the key that the filter of a rule sees. For a member of a set, that is the key of the set. */
export const getFilteredKey = (policy: Policy, key: string): string =>
  policy.storesSetMembers ? splitSetMemberKey(key).key : key;

export const toErasure = ({ filter, before }: ErasureRule): Erasure => ({
  before: createStamp(before),
  tag: filter.tag,
});

export const toErasureOp = (key: string, erases: Erasure): PutOp => ({ key, value: null, erases });

/** Returns the entries of a cell to which an erasure applies. */
export function selectErased(policy: Policy, cell: Cell, { before, tag }: Erasure): Cell {
  return cell.filter((entry) => {
    if (!isDeletable(entry)) return false;
    if (tag !== undefined && !entry.meta?.tags?.includes(tag)) return false;
    return getRuleStamp(policy, entry, tag !== undefined) < before;
  });
}

/** Returns the tombstone for an erasure, or `undefined` if the key has nothing to erase. */
export function prepareErasure(
  policy: Policy,
  stored: Cell,
  erasure: Erasure,
  writer: WriterState,
): WriteContent | undefined {
  const { incoming } = erasure;
  const cell = (incoming && policy.admit(stored, incoming)) ?? stored;
  const selected = selectErased(policy, cell, erasure);
  return selected.length > 0 ? policy.erase?.(cell, selected, erasure, writer) : undefined;
}
