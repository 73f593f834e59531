import { compareUtf8 } from '../../../model/base/bytes.js';
import { RumeurError } from '../../../model/base/errors.js';
import type { Cell } from '../../../model/cell.js';
import { checkPrecondition, type IncrementOp } from '../../../model/write-op.js';
import type { OpResultRow, LeaderOp, SetMembersOp } from '../../../model/consensus/proposal.js';
import { dotToText } from '../../../model/vector/dot.js';
import type { Entry } from '../../../model/entry.js';
import { toRecordId } from '../../../model/idempotency.js';
import { buildMeta } from '../../../model/entry-metadata.js';
import { type WallClock, hasValue, filterVisible } from '../../../model/ttl.js';
import { FIRST_USER_KEY, parseSetMembers, toIndexStamp } from '../../../model/policies/leader.js';
import { stampToText } from '../../../model/timestamp.js';
import {
  createKeyReusedError,
  decodeRecord,
  encodeRecord,
  fingerprintRequest,
  isFinalRejection,
  type RecordedOutcome,
} from '../../state/idempotency-record.js';
import type { IdempotencyTable } from '../../state/idempotency-table.js';
import type { Turn } from '../../core/turn-context.js';
import type { PendingState } from './pending-state.js';
import { MAX_TRANSACTION_BYTES, createTooLargeError } from '../limits.js';

/** What an op makes of a key; without a `value` nothing is written. */
interface Effect extends Partial<Pick<Entry, 'value' | 'meta'>> {
  readonly sum?: number;
}

/**
 * Drafts all of the ops, or with an error none. With an idempotency key, the outcome is recorded in the same
 * transaction, even if it is a no-op or a rejection. So every later leader returns the same outcome.
 * @throws RumeurError `PRECONDITION_FAILED`, `KEY_INVALID`, `VALUE_INVALID`, `VALUE_TOO_LARGE`, `ARGUMENT_INVALID`,
 * `IDEMPOTENCY_LIMIT`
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
    const { entries, rowsUpTo } = dryRun(turn, pending, ops, now);
    pending.appendTransaction(entries);
    return rowsUpTo(pending.lastIndex);
  }
  const [key, fingerprint] = [toRecordId(idempotencyKey), fingerprintRequest(ops)];
  const known = decodeRecord(pending.get(turn, key)[0]);
  if (known && known.fingerprint !== fingerprint) throw createKeyReusedError();
  if (known?.outcome instanceof RumeurError) throw known.outcome;
  if (known) return known.outcome;
  const rejection = table.checkRoom(key);
  if (rejection) throw rejection;
  const commit = (entries: readonly Entry[], outcome: RecordedOutcome): void =>
    pending.appendTransaction([
      ...entries,
      pending.createEntry(entries.length, key, encodeRecord({ fingerprint, outcome }, now())),
    ]);
  try {
    const { entries, rowsUpTo } = dryRun(turn, pending, ops, now);
    const rows = rowsUpTo(Infinity);
    commit(entries, rows);
    return rows;
  } catch (error) {
    if (isFinalRejection(error)) commit([], error);
    throw error;
  }
}

interface DryRun {
  readonly entries: readonly Entry[];
  /** @param last the write that ends the transaction */
  readonly rowsUpTo: (last: number) => OpResultRow[];
}

/** Each op meets what those before it have made. */
function dryRun(turn: Turn, pending: PendingState, ops: readonly LeaderOp[], now: WallClock): DryRun {
  const entries: Entry[] = [];
  const written = new Map<string, Entry>();
  let read = 0;
  const outcomes = ops.map((op) => {
    if (op.key < FIRST_USER_KEY) throw createReservedKeyError();
    const own = written.get(op.key);
    const cell = own ? [own] : pending.get(turn, op.key);
    const shown = filterVisible(cell, now);
    if ('ifVersion' in op) checkPrecondition(shown, op);
    // A few short ops must not have large values read and written again without end.
    if (!('value' in op)) read += shown[0]?.value?.length ?? 0;
    if (read > MAX_TRANSACTION_BYTES) throw createTooLargeError('transaction', read, MAX_TRANSACTION_BYTES);
    const { value, meta, sum } = computeEffect(op, cell, shown[0]);
    if (typeof value === 'string') pending.checkMemory(turn, op.key);
    const entry =
      value === undefined ? undefined : pending.createEntry(entries.length, op.key, { value, meta });
    if (entry) {
      entries.push(entry);
      written.set(op.key, entry);
    }
    return { found: shown.length > 0, entry, sum };
  });
  const rowsUpTo = (last: number): OpResultRow[] =>
    outcomes.map(({ found, entry, sum }) => {
      const row = entry
        ? {
            found,
            version: dotToText(entry),
            timestamp: stampToText(toIndexStamp(entry.seq, entry.seq === last)),
          }
        : { found };
      return sum === undefined ? row : { ...row, sum };
    });
  return { entries, rowsUpTo };
}

function computeEffect(op: LeaderOp, cell: Cell, present: Entry | undefined): Effect {
  if ('increment' in op) return applyIncrement(op, present);
  if ('members' in op) return changeMembers(op, present);
  if ('touch' in op)
    return present ? { value: present.value, meta: buildMeta(op.endsAt, present.meta?.tags) } : {};
  if (op.ifTag !== undefined && cell[0]?.meta?.tags?.includes(op.ifTag) !== true) return {};
  // Deleting an expired value frees its memory sooner.
  if (op.value === null) return cell.some(hasValue) ? { value: null } : {};
  return { value: op.value, meta: buildMeta(op.endsAt, op.tags) };
}

/** A counter is a value that is a whole number; only the increment that creates it sets its TTL. */
function applyIncrement({ key, increment, endsAt }: IncrementOp, present: Entry | undefined): Effect {
  const before = Number(present?.value ?? 0);
  const sum = before + increment;
  if (Number.isSafeInteger(before) && Number.isSafeInteger(sum))
    return { value: String(sum), meta: present ? present.meta : buildMeta(endsAt), sum };
  throw new RumeurError(
    'VALUE_INVALID',
    `'${key}' cannot be changed by ${increment}: its value and the sum must be safe integers`,
    {
      hint: 'set it to a whole number, or delete it',
    },
  );
}

function changeMembers({ key, members, areIn }: SetMembersOp, present: Entry | undefined): Effect {
  const set = new Set(parseSetMembers(key, present?.value ?? undefined));
  const before = set.size;
  for (const member of members)
    if (areIn) set.add(member);
    else set.delete(member);
  const sum = Math.abs(set.size - before);
  if (sum === 0) return { sum };
  if (set.size === 0) return { value: null, sum };
  return { value: JSON.stringify([...set].sort(compareUtf8)), meta: present?.meta, sum };
}

const createReservedKeyError = (): RumeurError =>
  new RumeurError('KEY_INVALID', 'in a bucket with a leader no key may begin with U+0000', {
    hint: 'those are its own: begin with any other character',
  });
