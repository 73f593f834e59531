import { sealEntry } from '../../model/entry.ts';
import type { Removal } from '../../model/removal.ts';
import { type Cell, hasPermanent } from '../../model/cell.ts';
import { isBareLayer } from '../../model/consensus/set-layers.ts';
import { EPHEMERAL_EXPIRY, getOwner } from '../../model/ephemeral-keys.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { isSameDot } from '../../model/vector/dot.ts';
import type { ReadClock } from '../../model/ttl.ts';
import { splitSetMemberKey } from '../../model/policies/set.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import type { CellUpdate } from '../../replica/core/inputs-and-effects.ts';
import { addMetadata, setWrittenAt, formatWriteId, measureTags, readVisibleValue } from '../kv/reads/rows.ts';
import type { RowChange } from '../../contract/types/watch-and-topic-events.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { toUserName } from '../../model/placement/stored-names.ts';

/** The approximate size of a change without its key, value and tags. */
const CHANGE_CHARACTERS = 100;

export const measureChange = (row: RowChange): number =>
  CHANGE_CHARACTERS + row.key.length + (row.value?.length ?? 0) + measureTags(row);

/** Whether a change removes a key, or a member of a set. */
export const isDelete = (row: RowChange): boolean => (row.member ? !row.member.added : row.value === null);

/**
 * Returns the state of a key after a write, according to its policy. `value` is null if the key has no value.
 * @returns `undefined` for keys that do not start with `prefix`
 */
export function toRowChange(
  policy: Policy,
  { bucket: stored, entry, cell: storedCell }: Pick<CellUpdate, 'bucket' | 'entry' | 'cell'>,
  now: ReadClock,
  prefix = '',
): RowChange | undefined {
  if (isInternalRecordKey(entry.key)) return undefined;
  const bucket = toUserName(stored);
  const cell = policy.resolve(storedCell);
  if (policy.storesSetMembers) {
    const { key, member: setMember } = splitSetMemberKey(entry.key);
    if (!key.startsWith(prefix)) return undefined;
    const added = hasPermanent(cell);
    const change = { bucket, key, value: null, ...formatWriteId(entry), member: { name: setMember, added } };
    return added ? setWrittenAt(change, policy, entry) : change;
  }
  const { key } = entry;
  if (!key.startsWith(prefix)) return undefined;
  // Lower keys are reserved for the policy's own records.
  if (key < policy.firstKey) return undefined;
  // An amendment may lose against the key's first entry, and a record or a set may combine several writes. The change
  // then carries the version that a read returns.
  const firstEntry = cell[0] ?? entry;
  const versionSource =
    policy.hasAmendments || policy.mergesFields || policy.usesConsensus ? firstEntry : entry;
  // The objects below list their fields explicitly, because an object spread would take longer than the rest
  // of this function.
  const { version, timestamp } = formatWriteId(versionSource);
  const visible = readVisibleValue(policy, cell, now);
  if (!visible && getOwner(cell[0])) return { bucket, key, value: null, version, timestamp, ephemeral: true };
  if (!visible) return { bucket, key, value: null, version, timestamp };
  // This peer is catching up. The arrival of the entries below the layer will be a change of its own.
  if (policy.usesConsensus && isBareLayer(visible.entry)) return undefined;
  const { value, siblings, expiresAt } = visible;
  if (expiresAt < EPHEMERAL_EXPIRY) {
    return addMetadata({ bucket, key, value, version, timestamp, expiresAt }, policy, visible.entry);
  }
  if (siblings > 1) {
    return setWrittenAt({ bucket, key, value, version, timestamp, siblings }, policy, visible.entry);
  }
  return addMetadata({ bucket, key, value, version, timestamp }, policy, visible.entry);
}

/** Returns the state of a key after a removal. @param cell the current writes of the key */
export function toRemovalRow(
  { name: bucket, policy }: BucketState,
  removal: Removal,
  cell: Cell,
  now: ReadClock,
  prefix = '',
): RowChange | undefined {
  const newest = cell.at(-1);
  // If the key has no stored write left, a tombstone with the removal's version describes the change.
  const entry = newest ?? sealEntry({ ...removal, value: null });
  const isExpiry = removal.expiredAt > 0;
  const storesOnlyRemovedWrite = cell.length === 1 && newest !== undefined && isSameDot(newest, removal);
  // Do not test the expired write again, because that would decode the TTLs of its whole frame.
  const remaining = isExpiry && storesOnlyRemovedWrite ? [] : cell;
  const row = toRowChange(policy, { bucket, entry, cell: remaining }, now, prefix);
  if (isExpiry && row?.value === null) return { ...row, expiresAt: removal.expiredAt };
  return row;
}

/** Returns the current state of a key as a change, or `undefined` if the store has no entry for the key. */
export function readRowChange(
  view: StoreView,
  { name: bucket, policy }: BucketState,
  key: string,
  now: ReadClock,
): RowChange | undefined {
  const cell = view.get(bucket, key);
  const entry = cell[0];
  if (!entry) return undefined;
  return toRowChange(policy, { bucket, entry, cell }, now);
}
