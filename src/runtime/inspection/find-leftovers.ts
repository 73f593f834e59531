/* Finds the deleted and expired data that the current entries of a bucket still hold, and why they do. */
import type { PeerId } from '../../model/base/ids.ts';
import { type Cell, getCellKey, isPermanent } from '../../model/cell.ts';
import type { ConsumerHold } from '../../model/consumer-holds.ts';
import type { Entry } from '../../model/entry.ts';
import { findErasure } from '../../model/find-erasure.ts';
import { isInternalRecordKey, isRuleKey } from '../../model/idempotency-record-keys.ts';
import { DEAD_LETTER_PREFIX, isConnectorsBucket } from '../../model/placement/stored-names.ts';
import { listOverstated } from '../../model/policies/counter-restatement.ts';
import { getExpiry, hasValue } from '../../model/ttl.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import { LOCK_PREFIX } from '../../replica/consensus/system-keys.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Consent } from '../../replica/membership/tombstone-collector.ts';
import { storesErrorMessage } from '../../replica/state/idempotency-record.ts';

/**
 * - `values`: an expired value, one that a later write hides, or a deleted amount of a counter.
 * - `keys`: the tombstone of a key that has no value.
 * - `rules`: the filter of a `clear` or an `invalidate`.
 * - `errors`: the error that an idempotency record keeps for a retry, or a connector's dead letter. Its message can
 *   name a key, and that of a dead letter can quote a value.
 */
type LeftoverKind = 'values' | 'keys' | 'rules' | 'errors';

export interface Leftover {
  readonly kind: LeftoverKind;
  /** The members whose GC consent is missing, or that must restate a counter. */
  readonly awaited: readonly PeerId[];
  /** Whether a durable consumer of the change feed has not read it yet. */
  readonly isHeld: boolean;
}

/** @param now values count as expired up to this time, in milliseconds since 1970 */
export function findLeftover(
  bucket: BucketState,
  cell: Cell,
  consent: Consent,
  members: readonly MemberRecord[],
  now: number,
): Leftover | undefined {
  // The connector deletes it once it has delivered a later change of that key.
  if (isDeadLetter(bucket, cell)) return { kind: 'errors', awaited: [], isHeld: true };
  const kind = classify(bucket, cell, now);
  if (!kind) return undefined;
  // Each peer deletes an idempotency record by its own timer.
  if (kind === 'errors') return { kind, awaited: [], isHeld: false };
  const overstated = bucket.policy.aggregate ? listOverstated(cell) : [];
  const writers = members.filter(({ writerIds }) =>
    overstated.some(({ writerId }) => writerIds.includes(writerId)),
  );
  const awaited = [...consent.announcements].filter(
    ([peer, vector]) => !vector || !coversAll(vector, cell) || writers.some((writer) => writer.peer === peer),
  );
  // No consumer reads a rule.
  const isHeld = kind !== 'rules' && consent.holds.some((hold) => needsAny(hold, cell));
  return { kind, awaited: awaited.map(([peer]) => peer), isHeld };
}

function isDeadLetter({ name, policy }: BucketState, [first]: Cell): boolean {
  if (!policy.usesConsensus || !first?.key.startsWith(DEAD_LETTER_PREFIX)) return false;
  return isConnectorsBucket(name) && hasValue(first);
}

function classify({ policy }: BucketState, cell: Cell, now: number): LeftoverKind | undefined {
  const [first] = cell;
  if (!first) return undefined;
  const key = getCellKey(cell);
  if (policy.aggregate && !isInternalRecordKey(key) && holdsDeletedAmount(cell)) return 'values';
  if (cell.length === 1 && isPermanent(first)) return undefined;
  if (isRuleKey(key)) return 'rules';
  if (isInternalRecordKey(key)) return storesErrorMessage(first) ? 'errors' : undefined;
  // Of the keys of a leader bucket's own records, only those of locks come from a user.
  if (policy.isReserved?.(key) && !key.startsWith(LOCK_PREFIX)) return undefined;
  const isExpired = (entry: Entry): boolean => getExpiry(entry) <= now;
  if (cell.some(isExpired) || findErasure(policy, cell, now)) return 'values';
  return cell.some(hasValue) ? undefined : 'keys';
}

function holdsDeletedAmount(cell: Cell): boolean {
  if (!cell.some(hasValue)) return false;
  return cell.some(({ meta }) => meta?.deletedTotals) || listOverstated(cell).length > 0;
}

const coversAll = (vector: VersionVector, cell: Cell): boolean => cell.every((entry) => vector.covers(entry));

function needsAny({ covered, expiredUpTo }: ConsumerHold, cell: Cell): boolean {
  if (!coversAll(covered, cell)) return true;
  const expiries = cell.map(getExpiry);
  return expiries.some((expiresAt) => expiresAt > expiredUpTo && expiresAt < Infinity);
}
