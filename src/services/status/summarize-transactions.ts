import type { Leadership } from '../../model/consensus/leadership.js';
import type { PendingTransaction } from '../../model/transactions/transaction-types.js';

/** Reports only numbers, because a caller may have no access to the other buckets of a transaction. */
export function summarizeTransactions(
  all: readonly PendingTransaction[],
  now: number,
): Pick<Leadership, 'transactions'> {
  if (all.length === 0) return {};
  const lockedKeys = all.reduce((sum, transaction) => sum + transaction.lockedKeys, 0);
  const ages = all.map(({ startedAt }) => now - startedAt);
  const oldestMs = Math.round(Math.max(0, ...ages));
  return { transactions: { pending: all.length, lockedKeys, oldestMs } };
}
