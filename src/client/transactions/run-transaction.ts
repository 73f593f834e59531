/**
 * Optimistic concurrency control (Kung and Robinson, 1981). The callback runs without locks, and the commit
 * checks that nothing it has read has changed. See docs/guides/transactions.md.
 */
import { describeType } from '../../plumbing/describe-type.ts';
import type { Transaction } from '../../contract/types/transaction-builders.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import type { CallGuard } from '../call-guard.ts';
import { discardLoads } from '../running-loads.ts';
import { QueuePlace } from './conflict-queues.ts';
import {
  checkOptionNames,
  type KeyInBucket,
  type RunItems,
  toKeyId,
  TransactionRun,
} from './transaction-run.ts';
import { sleep } from '../../plumbing/async/abort.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import { DEFAULT_TIMEOUT_MS } from '../client-limits.ts';

/** The pause after a conflict with another client is random. Its upper bound doubles each time, between these limits. */
const CONFLICT_BACKOFF = { firstMs: 5, maxMs: 250 };

type Callback<T> = (transaction: Transaction) => T | PromiseLike<T>;

interface Conflict {
  /** The ids of the keys that may have caused the conflict. */
  readonly keys: readonly string[];
  readonly description: string;
}

interface RetrySettings {
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly place: QueuePlace;
}

/** Implements `Database.transaction`. */
export function runTransaction<T>(guard: CallGuard, callback: Callback<T>, options: unknown): Promise<T> {
  return guard.run(options, async (signal) => {
    const timeoutMs = parseTimeout(options);
    if (typeof callback !== 'function') {
      throw invalidArgument(
        `the callback of a transaction must be a function, not ${describeType(callback)}`,
      );
    }
    const place = new QueuePlace(guard.lifetime, signal);
    try {
      return await runUntilCommitted(guard, callback, { timeoutMs, signal, place });
    } finally {
      place.leave();
    }
  });
}

async function runUntilCommitted<T>(
  guard: CallGuard,
  callback: Callback<T>,
  { timeoutMs, signal, place }: RetrySettings,
): Promise<T> {
  let deadline = performance.now() + (timeoutMs ?? DEFAULT_TIMEOUT_MS);
  let pauses = 0;
  for (let runs = 1; ; runs++) {
    const run = new TransactionRun(guard, signal);
    // The `async` turns a synchronous exception into a rejection.
    const runCallback = async () => callback(run.createTransaction());
    const [outcome] = await Promise.allSettled([runCallback()]);
    const { checks, writes } = run.end();
    // The reads are validated even if the callback threw, because inconsistent reads may have caused that.
    const items = { checks, writes: outcome.status === 'fulfilled' ? writes : [] };
    // A first run does not overtake the transactions that commit or wait for its keys. It would nearly always
    // fail, or else starve them. A run that has read nothing cannot fail.
    const mustYieldToQueue = runs === 1 && checks.length > 0 && performance.now() < deadline;
    let conflict = mustYieldToQueue ? findQueuedKey(items, place) : undefined;
    if (conflict === undefined) {
      place.takeFreeTurns(items.writes.map(toKeyId));
      conflict = await commit(guard, items, signal);
    }
    if (conflict === undefined) {
      place.recordCommit([...items.checks, ...items.writes].map(toKeyId));
      if (outcome.status === 'rejected') throw outcome.reason;
      return outcome.value;
    }
    if (performance.now() >= deadline) throw createTimeoutError(runs, conflict);
    const key = selectKey(conflict, place);
    if (key === undefined || place.hasTurn(key)) {
      // The other writer is not in the queue, so only a random pause can avoid the next conflict.
      place.leave(key);
      pauses++;
      const pauseMs = Math.random() * getBackoffMs(CONFLICT_BACKOFF, pauses);
      if (performance.now() + pauseMs >= deadline) throw createTimeoutError(runs, conflict);
      await sleep(pauseMs);
    } else {
      // Without `timeoutMs`, each commit ahead in the queue extends the deadline.
      const newDeadline = await place.waitForTurn(key, deadline, timeoutMs === undefined);
      if (newDeadline === undefined) throw createTimeoutError(runs, conflict);
      deadline = newDeadline;
    }
    signal?.throwIfAborted();
    guard.lifetime.check();
  }
}

function parseTimeout(options: unknown): number | undefined {
  const { timeoutMs } = checkOptionNames(options, ['timeoutMs', 'signal']);
  if (timeoutMs === undefined) return undefined;
  if (typeof timeoutMs === 'number' && timeoutMs >= 0) return timeoutMs;
  throw invalidArgument('option "timeoutMs" must be a number of milliseconds, at least 0');
}

/** Returns a conflict if another transaction has the turn of a key that the run writes. */
function findQueuedKey({ writes }: RunItems, place: QueuePlace): Conflict | undefined {
  const write = writes.find((item) => place.hasQueue(toKeyId(item)));
  if (!write) return undefined;
  return { keys: [toKeyId(write)], description: `earlier transactions were writing ${describeKey(write)}` };
}

/** Selects the key whose turn the next run needs. It prefers a key for which this client's transactions compete. */
function selectKey({ keys }: Conflict, place: QueuePlace): string | undefined {
  const contended = keys.find((id) => place.hasQueue(id) && !place.hasTurn(id));
  return contended ?? keys.find((id) => place.hasTurn(id)) ?? keys[0];
}

/** Returns `undefined` if the run has committed. */
async function commit(
  guard: CallGuard,
  { checks, writes }: RunItems,
  signal: AbortSignal | undefined,
): Promise<Conflict | undefined> {
  const isReadOnly = writes.length === 0;
  // A single linearizable read is already strictly serializable.
  if (isReadOnly && checks.length <= 1) return undefined;
  for (const { bucket, key, deleted } of writes) {
    if (deleted) discardLoads(guard, { bucket }, key);
  }
  const items = [...checks, ...writes];
  try {
    // Gossip buckets would accept writes without checks, but are not serializable.
    const consistency = checks.length === 0 ? 'linearizable' : undefined;
    const result = await guard.call('txn', [items], { signal, consistency });
    if (result.ok) return undefined;
    const description = `${describeKey(result.failed[0])} changed after it was read`;
    return { keys: result.failed.map(toKeyId), description };
  } catch (error) {
    if (!(error instanceof RumeurError)) throw error;
    const description = error.message;
    if (error.code === 'KEY_LOCKED') return { keys: items.map(toKeyId), description };
    if (error.code === 'TRANSACTION_ABORTED') return { keys: [], description };
    // A run without writes is safe to repeat, whatever its outcome was.
    if (isReadOnly && error.code === 'OUTCOME_UNKNOWN') return { keys: [], description };
    throw error;
  }
}

const describeKey = (item: KeyInBucket | undefined): string =>
  `the key ${JSON.stringify(item?.key)} in bucket '${item?.bucket}'`;

const createTimeoutError = (runs: number, conflict: Conflict): RumeurError =>
  new RumeurError(
    'TRANSACTION_ABORTED',
    `the transaction did not commit in time, and wrote nothing. In run ${runs}, ${conflict.description}`,
    { hint: 'read fewer keys that others change, or raise the "timeoutMs" option' },
  );
