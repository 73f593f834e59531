import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { isDeletable } from '../../model/ephemeral-keys.ts';
import {
  getFilteredKey,
  getRuleStamp,
  selectErased,
  toErasure,
  toErasureOp,
} from '../../model/erasure/prepare-erasure.ts';
import type { IndexedRule } from '../../model/erasure/rule-index.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { PutOp } from '../../model/write-op.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { RuleSource } from './bucket-rules.ts';

type Rule = IndexedRule<RuleSource>;

const NO_RULES: readonly Rule[] = [];

/** Whether `eraseLateWrite` has anything to do for this write. */
export function mayErase(bucket: BucketState, entry: Entry): boolean {
  const time = findLateTime(bucket, entry);
  if (time === undefined) return false;
  return isUnchecked(bucket, time) || findRules(bucket, entry, time).length > 0;
}

export const mayEraseAny = (bucket: BucketState, frame: Frame): boolean =>
  !bucket.rules.isEmpty && frame.entries.some((entry) => mayErase(bucket, entry));

/**
 * Writes the tombstone for an incoming write that a rule erases. Call it after advancing the clock, and before
 * applying the write, so that neither a reader nor the store gets the value.
 */
export function eraseLateWrite(core: ReplicaCore, turn: Turn, bucket: BucketState, incoming: Entry): void {
  const time = findLateTime(bucket, incoming);
  if (time === undefined) return;
  if (isUnchecked(bucket, time) && !continuesStoredValue(turn, bucket, incoming)) {
    bucket.rules.markUnchecked(time);
    turn.emit({ kind: 'rulesPending', bucket });
  }
  for (const rule of findRules(bucket, incoming, time)) {
    const hasErased = tryErase(core, turn, bucket, incoming, rule);
    if (hasErased) continue;
    bucket.rules.markPending(rule);
    turn.emit({ kind: 'rulesPending', bucket });
  }
}

/** Returns the ops that apply the indexed rules to the stored writes of a key. */
export function listRuleErasures(bucket: BucketState, cell: Cell): PutOp[] {
  return cell.flatMap((entry) => {
    const time = findLateTime(bucket, entry);
    const rules = time === undefined ? NO_RULES : findRules(bucket, entry, time);
    return rules.map((rule) => toErasureOp(entry.key, toErasure(rule)));
  });
}

/** Returns the time of the write's oldest content, if any rule is later. */
function findLateTime({ policy, rules }: BucketState, entry: Entry): number | undefined {
  if (rules.isEmpty || !isDeletable(entry) || isInternalRecordKey(entry.key)) return undefined;
  const time = stampMillis(getRuleStamp(policy, entry, false));
  return time < rules.latest ? time : undefined;
}

/** Whether a stored rule that the index lacks may erase content of this time. */
const isUnchecked = ({ rules }: BucketState, time: number): boolean =>
  rules.size > 0 && time < rules.unindexedUpTo;

/** A new renewal or patch of a stored value must not make all old rules pending. That value has been checked. */
function continuesStoredValue(turn: Turn, bucket: BucketState, { key, stamp }: Entry): boolean {
  return !isUnchecked(bucket, stampMillis(stamp)) && turn.get(bucket, key).some(isDeletable);
}

/** Returns the latest rule for the key of a write, and the latest for each of its tags. */
function findRules({ policy, rules }: BucketState, entry: Entry, time: number): readonly Rule[] {
  const key = getFilteredKey(policy, entry.key);
  const byKey = rules.index.findByKey(key, time);
  let found = byKey ? [byKey] : NO_RULES;
  for (const tag of entry.meta?.tags ?? []) {
    const byTag = rules.index.findByTag(key, tag, time);
    // The value may have got its tag after the rule.
    if (byTag && stampMillis(getRuleStamp(policy, entry, true)) < byTag.before) found = [...found, byTag];
  }
  return found;
}

/** Returns false if the key may keep something to erase, for example because this peer cannot write now. */
function tryErase(core: ReplicaCore, turn: Turn, bucket: BucketState, incoming: Entry, rule: Rule): boolean {
  // A peer that has only read so far must not add a writer id.
  turn.emit({ kind: 'writerIdNeeded' });
  if (core.awaitsWriterId || core.hasReleasedWriterId) return false;
  const erasure = { ...toErasure(rule), incoming };
  const ops = [toErasureOp(incoming.key, erasure)];
  turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops } });
  const stored = turn.get(bucket, incoming.key);
  const cell = bucket.policy.admit(stored, incoming) ?? stored;
  return selectErased(bucket.policy, cell, erasure).length === 0;
}
