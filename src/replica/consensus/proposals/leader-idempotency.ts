/*
 * The leader's procedure for a request with an idempotency key, shared by writes and transactions. Call
 * `findRecord` first. If there is no record, call `checkRecordable`, evaluate the request, and append the
 * result of `withRecord` as one transaction.
 */
import type { Entry } from '../../../model/entry.ts';
import type { Turn } from '../../core/turn.ts';
import {
  createKeyReusedError,
  decodeRecord,
  encodeRecord,
  type IdempotencyRecord,
} from '../../state/idempotency-record.ts';
import type { IdempotencyTable } from '../../state/idempotency-table.ts';
import type { PendingState } from './pending-state.ts';

/**
 * Returns the record of an earlier attempt, whether or not it is committed yet.
 * @throws RumeurError `ARGUMENT_INVALID` if the record belongs to a different request
 */
export function findRecord(
  turn: Turn,
  pending: PendingState,
  recordId: string,
  fingerprint: string,
): IdempotencyRecord | undefined {
  const [entry] = pending.get(turn, recordId);
  const record = decodeRecord(entry);
  if (record && record.fingerprint !== fingerprint) throw createKeyReusedError();
  return record;
}

/** @throws RumeurError `KEY_LOCKED` if another attempt is prepared (rule "one attempt"); `RATE_LIMITED` */
export function checkRecordable(pending: PendingState, table: IdempotencyTable, recordId: string): void {
  pending.locks.checkWritable(recordId);
  const rejection = table.checkCapacity(recordId);
  if (rejection) throw rejection;
}

/** Returns the entries of a request, followed by its idempotency record. */
export function withRecord(
  pending: PendingState,
  entries: readonly Entry[],
  recordId: string,
  record: IdempotencyRecord,
  now: number,
): Entry[] {
  const recordEntry = pending.createEntry(entries.length, recordId, encodeRecord(record, now));
  return [...entries, recordEntry];
}
