import { Buffer } from 'node:buffer';
import { RumeurError } from '../../../model/base/errors.ts';
import type { Entry } from '../../../model/entry.ts';
import type { Turn } from '../../core/turn.ts';
import { getCoordinatorTimeoutMs, type GroupContext } from '../group-context.ts';
import {
  createTooLargeError,
  MAX_PREPARED_PART_BYTES,
  MAX_PENDING_TRANSACTIONS,
  MAX_PREPARED_BYTES,
  roundDeadline,
} from '../limits.ts';
import type { PendingProposal } from '../proposals/proposal-queue.ts';
import type { PendingState } from '../proposals/pending-state.ts';
import {
  describeRecord,
  readRecords,
  SLOT_PREFIX,
  type StoredTransaction,
  type TransactionRecord,
} from './records.ts';

/** The age at which a record is overdue, and the interval between reports, in coordinator timeouts. */
const OVERDUE_TIMEOUTS = 2;
const REPORT_TIMEOUTS = 1 / 2;
/** A record from an earlier leader is overdue sooner, because the election has already delayed it. */
const INHERITED_TIMEOUTS = 1;

interface DeferredProposal {
  readonly proposal: PendingProposal;
  readonly keys: readonly string[] | undefined;
  /** The last log index when the command arrived. */
  readonly upTo: number;
}

/**
 * The leader's table of transaction records. It logs each change of a record and updates the key locks.
 * It also queues the commands that wait for a lock, and reports overdue records.
 */
export class RecordTable {
  /** The earliest time at which a record may be overdue. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #pending: PendingState;
  readonly #rows = new Map<string, StoredTransaction & { dueAt: number }>();
  readonly #slots = new Set<string>();
  #bytes = 0;
  #deferred: DeferredProposal[] = [];
  readonly #resumed: PendingProposal[] = [];
  #lastResumed: PendingProposal | undefined;

  /** Loads the records from the store (rule "durable locks" in docs/internals/consensus.md). */
  constructor(context: GroupContext, pending: PendingState, turn: Turn) {
    this.#context = context;
    this.#pending = pending;
    const dueAt = this.#toDeadline(turn, INHERITED_TIMEOUTS);
    for (const stored of readRecords(context)) this.#insert(stored, dueAt);
  }

  get usage(): { readonly count: number; readonly bytes: number } {
    return { count: this.#rows.size, bytes: this.#bytes };
  }

  get(id: string): TransactionRecord | undefined {
    return this.#rows.get(id)?.record;
  }

  list(): TransactionRecord[] {
    return [...this.#rows.values()].map(({ record }) => record);
  }

  /**
   * Logs a prepare record and locks its keys.
   * @param transferMs see `TransactionPlan`
   * @throws RumeurError `TOO_LARGE`, `OVERLOADED`
   */
  add(turn: Turn, record: TransactionRecord, transferMs: number): void {
    const value = JSON.stringify(record);
    const bytes = Buffer.byteLength(value);
    if (bytes > MAX_PREPARED_PART_BYTES) {
      throw createTooLargeError('prepared part of the transaction', bytes, MAX_PREPARED_PART_BYTES);
    }
    if (this.#rows.size >= MAX_PENDING_TRANSACTIONS || this.#bytes + bytes > MAX_PREPARED_BYTES) {
      throw new RumeurError('OVERLOADED', 'too many transactions are pending; nothing was written', {
        hint: 'try again. If this persists, check that each of their buckets has a leader',
      });
    }
    let number = 0;
    while (this.#slots.has(`${SLOT_PREFIX}${number}`)) number++;
    const slot = `${SLOT_PREFIX}${number}`;
    this.#append([], slot, value);
    this.#insert({ slot, bytes, record }, this.#toDeadline(turn, OVERDUE_TIMEOUTS) + transferMs);
  }

  /** Atomically logs `entries` and replaces the prepare record by the decision. Unlocks the keys. */
  markCommitted(turn: Turn, id: string, entries: readonly Entry[]): void {
    const { slot, record: prepared } = this.#rows.get(id) as StoredTransaction;
    const record: TransactionRecord = {
      ...prepared,
      state: 'committed',
      exclusive: [],
      shared: [],
      writes: [],
    };
    const value = JSON.stringify(record);
    this.remove(id, entries, value);
    this.#insert({ slot, bytes: value.length, record }, this.#toDeadline(turn, OVERDUE_TIMEOUTS));
  }

  /** Atomically logs `entries` and deletes or overwrites the record. Unlocks the keys. */
  remove(id: string, entries: readonly Entry[], replacement: string | null = null): void {
    const { slot, bytes, record } = this.#rows.get(id) as StoredTransaction;
    this.#append(entries, slot, replacement);
    this.#rows.delete(id);
    this.#slots.delete(slot);
    this.#bytes -= bytes;
    this.#pending.locks.release(record);
    this.#resume();
  }

  /**
   * Holds a command until the current exclusive locks on `keys` (default: on any key) are released. Later
   * locks do not delay it, so it cannot starve (rule "reads wait"). Returns whether the command must wait.
   */
  defer(proposal: PendingProposal, keys: readonly string[] | undefined): boolean {
    const { locks, lastIndex: upTo } = this.#pending;
    // The command has already waited for the locks that preceded it.
    if (proposal === this.#lastResumed) return false;
    if (!locks.hasLockUpTo(upTo, keys)) return false;
    this.#deferred.push({ proposal, keys, upTo });
    return true;
  }

  /** Returns a deferred command that can run now. The caller must execute it at once. */
  takeResumed(): PendingProposal | undefined {
    this.#lastResumed = this.#resumed.shift();
    return this.#lastResumed;
  }

  /** Reports the overdue records (rule "recovery"). */
  wake(turn: Turn): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const row of this.#rows.values()) {
      if (row.dueAt <= turn.now) {
        const stepTimeoutMs = Math.ceil(OVERDUE_TIMEOUTS * getCoordinatorTimeoutMs(this.#context));
        turn.deliver({ overdue: describeRecord(this.#context, row.record), stepTimeoutMs });
        row.dueAt = this.#toDeadline(turn, REPORT_TIMEOUTS);
      }
      this.dueAt = Math.min(this.dueAt, row.dueAt);
    }
    this.#resume();
  }

  /** Resumes the commands that need not wait any longer, and drops those that have timed out. */
  #resume(): void {
    const stillDeferred: DeferredProposal[] = [];
    for (const deferred of this.#deferred) {
      const { proposal, keys, upTo } = deferred;
      if (!proposal.isPending()) continue;
      if (this.#pending.locks.hasLockUpTo(upTo, keys)) stillDeferred.push(deferred);
      else this.#resumed.push(proposal);
    }
    this.#deferred = stillDeferred;
  }

  #append(entries: readonly Entry[], slot: string, value: string | null): void {
    const recordEntry = this.#pending.createEntry(entries.length, slot, { value });
    this.#pending.appendTransaction([...entries, recordEntry]);
  }

  #insert(stored: StoredTransaction, dueAt: number): void {
    this.#rows.set(stored.record.header.id, { ...stored, dueAt });
    this.#slots.add(stored.slot);
    this.#bytes += stored.bytes;
    this.#pending.locks.acquire(stored.record, this.#pending.lastIndex);
    this.dueAt = Math.min(this.dueAt, dueAt);
  }

  #toDeadline({ now }: Turn, timeouts: number): number {
    return roundDeadline(now + timeouts * getCoordinatorTimeoutMs(this.#context));
  }
}
