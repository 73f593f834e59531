import { RumeurError } from '../../../model/base/errors.ts';
import type { Cell } from '../../../model/cell.ts';
import { checkPrecondition, type IncrementOp, resolveIncrement } from '../../../model/write-op.ts';
import type { OpResultRow, LeaderOp } from '../../../model/consensus/leader-command-types.ts';
import { LAYERS_KEY, listStoredEntries } from '../../../model/consensus/set-layers.ts';
import { dotToText } from '../../../model/vector/dot.ts';
import type { Entry } from '../../../model/entry.ts';
import { toRecordId } from '../../../model/idempotency-record-keys.ts';
import { withWrittenAt, buildMeta } from '../../../model/entry-metadata.ts';
import { type WallClock, hasValue, filterVisible } from '../../../model/ttl.ts';
import { checkPatchTarget } from '../../../model/patch.ts';
import { patchEntry } from '../../../model/policies/lww.ts';
import { FIRST_USER_KEY, leader, toIndexStamp } from '../../../model/policies/leader.ts';
import { stampToText } from '../../../model/timestamp.ts';
import { estimateSize } from '../../../protocol/atomic-batch-size.ts';
import {
  fingerprintRequest,
  isFinalRejection,
  type RecordedOutcome,
} from '../../state/idempotency-record.ts';
import type { IdempotencyTable } from '../../state/idempotency-table.ts';
import type { Turn } from '../../core/turn.ts';
import { checkRecordable, findRecord, withRecord } from './leader-idempotency.ts';
import { changeSetMembers } from './change-set-members.ts';
import { addEntry, type PendingState } from './pending-state.ts';
import { MAX_TRANSACTION_BYTES, createTooLargeError } from '../limits.ts';

/** The change that an op makes to a key. Without a `value`, nothing is written. */
interface KeyChange extends Partial<Pick<Entry, 'value' | 'meta'>> {
  /** The new value of a counter, or the number of set elements that were added or removed. */
  readonly sum?: number;
}

/**
 * Appends the writes of all ops to the pending state. If any op throws, none of the writes is appended.
 *
 * If the request has an idempotency key, its outcome is recorded in the same transaction, even when the
 * outcome is a no-op or a rejection. A retry then gets the same outcome from any later leader.
 * @throws RumeurError `PRECONDITION_FAILED`, `KEY_INVALID`, `VALUE_INVALID`, `TOO_LARGE`,
 *   `ARGUMENT_INVALID`, `RATE_LIMITED`, `KEY_LOCKED`, `NOT_FOUND`, `OUT_OF_BOUNDS`
 */
export function executeTransaction(
  turn: Turn,
  pending: PendingState,
  table: IdempotencyTable,
  ops: readonly LeaderOp[],
  now: WallClock,
): readonly OpResultRow[] {
  const idempotencyKey = ops[0]?.idempotencyKey;
  if (idempotencyKey === undefined) {
    const { entries, buildRows } = dryRun(turn, pending, ops, now);
    pending.appendTransaction(entries);
    return buildRows(pending.lastIndex);
  }
  const key = toRecordId(idempotencyKey);
  const fingerprint = fingerprintRequest(ops);
  const recorded = findRecord(turn, pending, key, fingerprint);
  if (recorded?.outcome instanceof RumeurError) throw recorded.outcome;
  if (recorded) return recorded.outcome;
  checkRecordable(pending, table, key);
  const commit = (entries: readonly Entry[], outcome: RecordedOutcome): void => {
    const record = { fingerprint, outcome };
    pending.appendTransaction(withRecord(pending, entries, key, record, now()));
  };
  try {
    const { entries, buildRows } = dryRun(turn, pending, ops, now);
    // The last write is the idempotency record, so no row ends the transaction.
    const rows = buildRows(Infinity);
    commit(entries, rows);
    return rows;
  } catch (error) {
    if (isFinalRejection(error)) commit([], error);
    throw error;
  }
}

interface DryRun {
  readonly entries: readonly Entry[];
  /** Builds the result rows. @param last The index of the last write in the transaction. */
  readonly buildRows: (last: number) => OpResultRow[];
}

/** Evaluates the ops in order without changing the pending state. Each op sees the writes of earlier ops. */
export function dryRun(turn: Turn, pending: PendingState, ops: readonly LeaderOp[], now: WallClock): DryRun {
  const entries: Entry[] = [];
  const written = new Map<string, Cell>();
  let bytesRead = 0;
  const outcomes = ops.map((op): OpOutcome => {
    if (op.key < FIRST_USER_KEY) throw createReservedKeyError();
    pending.locks.checkWritable(op.key);
    const cell = written.get(op.key) ?? pending.get(turn, op.key);
    const visible = filterVisible(cell, now);
    if ('ifVersion' in op) checkPrecondition(visible, op);
    if ('patch' in op) checkPatchTarget(visible, op);
    // Limit the bytes read, so that a few small ops cannot make the leader rewrite large values many times.
    const readsStoredValue = !('value' in op);
    if (readsStoredValue && visible[0]) bytesRead += estimateSize(visible[0]);
    if (bytesRead > MAX_TRANSACTION_BYTES) {
      throw createTooLargeError('transaction', bytesRead, MAX_TRANSACTION_BYTES);
    }
    const { value, meta, sum } = computeChange(pending, op, cell, visible[0]);
    if (typeof value === 'string') pending.checkMemory(turn, op.key);
    const isFirstLayer = meta?.layer !== undefined && pending.get(turn, LAYERS_KEY).length === 0;
    if (isFirstLayer) entries.push(pending.createEntry(entries.length, LAYERS_KEY, { value: 'true' }));
    let entry: Entry | undefined;
    if (value !== undefined) {
      // A renewal is not a write of the value.
      const writtenAt = 'touch' in op ? visible[0]?.meta?.writtenAt : turn.wall;
      const datedMeta = value === null ? meta : withWrittenAt(meta, writtenAt);
      entry = pending.createEntry(entries.length, op.key, { value, meta: datedMeta });
      entries.push(entry);
      written.set(op.key, leader.resolve(addEntry(cell.flatMap(listStoredEntries), entry)));
    }
    const expiresAt = 'increment' in op ? meta?.expiresAt : undefined;
    return { found: visible.length > 0, entry, sum, expiresAt };
  });
  const buildRows = (last: number): OpResultRow[] => outcomes.map((outcome) => toRow(outcome, last));
  return { entries, buildRows };
}

interface OpOutcome {
  readonly found: boolean;
  /** The write of the op, if it has changed its key. */
  readonly entry: Entry | undefined;
  readonly sum: number | undefined;
  readonly expiresAt: number | undefined;
}

function toRow({ found, entry, sum, expiresAt }: OpOutcome, lastIndex: number): OpResultRow {
  const row = entry ? toWrittenRow(found, entry, lastIndex) : { found };
  if (sum === undefined) return row;
  return expiresAt === undefined ? { ...row, sum } : { ...row, sum, expiresAt };
}

function toWrittenRow(found: boolean, entry: Entry, lastIndex: number): OpResultRow {
  const isLast = entry.seq === lastIndex;
  const stamp = toIndexStamp(entry.seq, isLast);
  return { found, version: dotToText(entry), timestamp: stampToText(stamp) };
}

function computeChange(
  pending: PendingState,
  op: LeaderOp,
  cell: Cell,
  current: Entry | undefined,
): KeyChange {
  if ('increment' in op) return applyIncrement(op, current);
  if ('members' in op) return changeSetMembers(pending, op, current);
  if ('patch' in op) return patchEntry(op, current as Entry);
  if ('touch' in op) {
    if (!current) return {};
    return { value: current.value, meta: buildMeta(op.expiresAt, current.meta?.tags) };
  }
  if (op.ifTag !== undefined) {
    const tags = cell[0]?.meta?.tags;
    if (!tags?.includes(op.ifTag)) return {};
  }
  // Write the delete even if the value has already expired, because that frees its memory sooner.
  if (op.value === null) return cell.some(hasValue) ? { value: null } : {};
  return { value: op.value, meta: buildMeta(op.expiresAt, op.tags) };
}

/** Increments a counter, which is stored as a plain integer. The TTL applies only if the key is new. */
function applyIncrement(op: IncrementOp, current: Entry | undefined): KeyChange {
  const { key, expiresAt } = op;
  const before = Number(current?.value ?? 0);
  // A value that is no integer has no place in a range.
  const increment = Number.isSafeInteger(before) ? resolveIncrement(op, before) : NaN;
  const sum = before + increment;
  if ([before, increment, sum].every(Number.isSafeInteger)) {
    const meta = current ? current.meta : buildMeta(expiresAt);
    return { value: String(sum), meta, sum };
  }
  throw new RumeurError(
    'VALUE_INVALID',
    `cannot increment '${key}' by ${op.increment}: the current value and the result must be safe integers`,
    {
      hint: 'set the key to an integer, or delete it',
    },
  );
}

export const createReservedKeyError = (): RumeurError =>
  new RumeurError('KEY_INVALID', 'key must not start with U+0000 in a leader bucket', {
    hint: 'this prefix is reserved: start the key with any other character',
  });
