import { RumeurError } from '../../../model/base/errors.ts';
import type { Entry } from '../../../model/entry.ts';
import { FIRST_USER_KEY } from '../../../model/policies/leader.ts';
import {
  REJECTION_CODES,
  type TransactionPart,
  type TransactionVerdict,
} from '../../../model/transactions/transaction-types.ts';
import { filterVisible, getExpiry, type WallClock } from '../../../model/ttl.ts';
import { dotToText } from '../../../model/vector/dot.ts';
import type { Turn } from '../../core/turn.ts';
import { createReservedKeyError, dryRun } from '../proposals/execute-transaction.ts';
import type { PendingState } from '../proposals/pending-state.ts';

export interface EvaluatedPart {
  readonly verdict: TransactionVerdict;
  /** The writes. Empty unless the verdict has rows. */
  readonly entries: readonly Entry[];
  /** The checked keys whose values have a TTL. */
  readonly expiring: readonly string[];
}

/**
 * Evaluates checks and ops against the pending state, without changing it. All checks precede the ops.
 * @throws RumeurError `KEY_LOCKED`, `KEY_INVALID`, `TOO_LARGE`, `MEMORY_FULL`
 */
export function evaluatePart(
  turn: Turn,
  pending: PendingState,
  { checks, ops, idempotency }: TransactionPart,
  now: WallClock,
): EvaluatedPart {
  const failed: number[] = [];
  const expiring: string[] = [];
  for (const [index, { key, version }] of checks.entries()) {
    if (key < FIRST_USER_KEY) throw createReservedKeyError();
    pending.locks.checkReadable(key);
    const [current] = filterVisible(pending.get(turn, key), now);
    const currentVersion = current ? dotToText(current) : null;
    if (currentVersion !== version) failed.push(index);
    if (current && getExpiry(current) < Infinity) expiring.push(key);
  }
  if (failed.length > 0) return { verdict: { failed }, entries: [], expiring };
  try {
    const { entries, buildRows } = dryRun(turn, pending, ops, now);
    // With an idempotency key, the idempotency record ends the transaction, so no op has the last index.
    const lastIndex = idempotency ? Infinity : pending.lastIndex + entries.length;
    const rows = buildRows(lastIndex);
    return { verdict: { rows }, entries, expiring };
  } catch (error) {
    const isRejection = error instanceof RumeurError && REJECTION_CODES.some((code) => code === error.code);
    if (!isRejection) throw error;
    const { message, ...fields } = error.toBody();
    return { verdict: { invalid: message, error: fields }, entries: [], expiring };
  }
}
