import QuickLRU from 'quick-lru';
import { RumeurError } from '../../../model/base/errors.ts';
import { MAX_TRANSACTION_ITEMS } from '../../../model/base/list-limits.ts';
import type { Turn } from '../../core/turn.ts';
import type { PendingState } from '../proposals/pending-state.ts';

/** How long a key stays reserved after a refused write. It exceeds the backoff of the clients. */
const RESERVATION_MS = 1_000;

interface WaitingWriter {
  readonly until: number;
  /** The last log index at the refusal. A later write of the key ends the wait. */
  readonly index: number;
  /** Whether a check has locked the key since the first refusal. */
  isOvertaken: boolean;
  /** Whether the writer was refused again after it was overtaken. */
  readonly isStarving: boolean;
}

/**
 * Keeps the shared locks of overlapping transactions from starving a writer:
 *
 * 1. A write fails, because its key is locked. This reserves nothing, because the writer may never retry.
 * 2. Another transaction checks the key, and so locks it again. The writer is now *overtaken*.
 * 3. The retry fails too. The writer is now *starving*, and no check may lock the key until it is written.
 *
 * The table affects only fairness, so a new leader starts with an empty one.
 */
export class WaitingWriters {
  readonly #pending: PendingState;
  readonly #byKey = new QuickLRU<string, WaitingWriter>({ maxSize: MAX_TRANSACTION_ITEMS });

  constructor(pending: PendingState) {
    this.#pending = pending;
  }

  /** Records that a command with these ops has failed with `KEY_LOCKED`. */
  onRefused(turn: Turn, ops: readonly { readonly key: string }[]): void {
    const { locks, lastIndex: index } = this.#pending;
    for (const { key } of ops) {
      if (!locks.isLocked(key)) continue;
      const isOvertaken = this.#find(turn, key)?.isOvertaken ?? false;
      // This refusal is step 3 if the writer was already overtaken.
      this.#byKey.set(key, { until: turn.now + RESERVATION_MS, index, isOvertaken, isStarving: isOvertaken });
    }
  }

  /** Must precede each lock of a key that a transaction only checks. @throws RumeurError `KEY_LOCKED` */
  admitCheck(turn: Turn, key: string): void {
    const writer = this.#find(turn, key);
    if (!writer) return;
    if (writer.isStarving) {
      throw new RumeurError('KEY_LOCKED', `a writer is waiting for '${key}'; nothing was written`, {
        hint: 'try again in a moment',
      });
    }
    writer.isOvertaken = true;
  }

  #find(turn: Turn, key: string): WaitingWriter | undefined {
    const writer = this.#byKey.get(key);
    if (!writer || turn.now >= writer.until) return undefined;
    const [current] = this.#pending.get(turn, key);
    const isWritten = current !== undefined && current.seq > writer.index;
    return isWritten ? undefined : writer;
  }
}
