/**
 * Optimistic concurrency control (Kung and Robinson, 1981). The callback runs without locks, and the commit
 * checks that nothing it has read has changed. See docs/guides/transactions.md.
 */
import { describeType } from '../../contract/json-validation.js';
import type { Transaction } from '../../contract/types/transaction-builders.js';
import { type ErrorCode, invalidArgument, RumeurError } from '../../model/base/errors.js';
import type { CallGuard } from '../call-guard.js';
import { discardLoads } from '../get-or-set.js';
import { checkOptionNames, type RunItems, TransactionRun } from './transaction-run.js';
import { sleep } from '../../contract/abort.js';
import { getBackoffMs } from '../../model/base/backoff.js';
import { DEFAULT_TIMEOUT_MS } from '../client-limits.js';

/** The pause after a conflict is random. Its upper bound doubles with each run, between these limits. */
const CONFLICT_BACKOFF = { firstMs: 5, maxMs: 250 };
const CONFLICT_CODES: readonly ErrorCode[] = ['KEY_LOCKED', 'TRANSACTION_ABORTED'];

/** Implements `Database.transaction`. */
export function runTransaction<T>(
  guard: CallGuard,
  callback: (transaction: Transaction) => T | PromiseLike<T>,
  options: unknown,
): Promise<T> {
  return guard.run(options, async (signal) => {
    const deadline = performance.now() + parseTimeout(options);
    if (typeof callback !== 'function') {
      throw invalidArgument(
        `the callback of a transaction must be a function, not ${describeType(callback)}`,
      );
    }
    for (let runs = 1; ; runs++) {
      const run = new TransactionRun(guard, signal);
      // The `async` turns a synchronous exception into a rejection.
      const runCallback = async () => callback(run.createTransaction());
      const [outcome] = await Promise.allSettled([runCallback()]);
      const { checks, writes } = run.end();
      // The reads are validated even if the callback threw, because inconsistent reads may have caused that.
      const items = { checks, writes: outcome.status === 'fulfilled' ? writes : [] };
      const conflict = await commit(guard, items, signal);
      if (conflict === undefined) {
        if (outcome.status === 'rejected') throw outcome.reason;
        return outcome.value;
      }
      const pauseMs = Math.random() * getBackoffMs(CONFLICT_BACKOFF, runs);
      if (performance.now() + pauseMs >= deadline) throw createTimeoutError(runs, conflict);
      await sleep(pauseMs);
      signal?.throwIfAborted();
      guard.lifetime.check();
    }
  });
}

function parseTimeout(options: unknown): number {
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = checkOptionNames(options, ['timeoutMs', 'signal']);
  if (typeof timeoutMs === 'number' && timeoutMs >= 0) return timeoutMs;
  throw invalidArgument('option "timeoutMs" must be a number of milliseconds, at least 0');
}

/** Returns `undefined` if the run has committed, and otherwise a description of its conflict. */
async function commit(
  guard: CallGuard,
  { checks, writes }: RunItems,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const isReadOnly = writes.length === 0;
  // A single linearizable read is already strictly serializable.
  if (isReadOnly && checks.length <= 1) return undefined;
  for (const { bucket, key, deleted } of writes) {
    if (deleted) discardLoads(guard, { bucket }, key);
  }
  try {
    const items = [...checks, ...writes];
    const result = await guard.call('txn', [items], { signal });
    if (result.ok) return undefined;
    const [first] = result.failed;
    return `the key ${JSON.stringify(first?.key)} in bucket '${first?.bucket}' changed after it was read`;
  } catch (error) {
    if (!(error instanceof RumeurError)) throw error;
    if (CONFLICT_CODES.includes(error.code)) return error.message;
    // A run without writes is safe to repeat, whatever its outcome was.
    if (isReadOnly && error.code === 'OUTCOME_UNKNOWN') return error.message;
    throw error;
  }
}

const createTimeoutError = (runs: number, conflict: string): RumeurError =>
  new RumeurError(
    'TRANSACTION_ABORTED',
    `the transaction did not commit in time, and wrote nothing. In run ${runs}, ${conflict}`,
    { hint: 'read fewer keys that others change, or raise the "timeoutMs" option' },
  );
