import { incrementCount } from '../../../model/base/collections.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { isInternalRecordKey } from '../../../model/idempotency-record-keys.ts';

/** The keys that one transaction locks in a bucket. No key occurs twice. */
export interface LockedKeys {
  readonly exclusive: readonly string[];
  readonly shared: readonly string[];
}

/**
 * The leader's index of the keys that prepared transactions have locked. A conflicting check or write fails
 * at once, so there are no deadlocks.
 */
export class KeyLocks {
  /** The log index at which each key was locked, in ascending order. */
  readonly #exclusive = new Map<string, number>();
  /** The number of transactions that lock each key. */
  readonly #shared = new Map<string, number>();

  /** Rule "exclusive locks" in docs/internals/consensus.md. @throws RumeurError `KEY_LOCKED` */
  checkReadable(key: string): void {
    if (this.#exclusive.size > 0 && this.#exclusive.has(key)) throw createLockedError(key);
  }

  /** Rule "shared locks". @throws RumeurError `KEY_LOCKED` */
  checkWritable(key: string): void {
    this.checkReadable(key);
    if (this.#isShared(key)) throw createLockedError(key);
  }

  isLocked(key: string): boolean {
    return this.#exclusive.has(key) || this.#isShared(key);
  }

  #isShared(key: string): boolean {
    return this.#shared.size > 0 && this.#shared.has(key);
  }

  /** Whether one of `keys` (default: any key) has an exclusive lock from the log index `upTo` or earlier. */
  hasLockUpTo(upTo: number, keys: readonly string[] | undefined): boolean {
    if (this.#exclusive.size === 0) return false;
    if (keys) {
      return keys.some((key) => {
        const lockedAt = this.#exclusive.get(key);
        return lockedAt !== undefined && lockedAt <= upTo;
      });
    }
    const [oldest = Infinity] = this.#exclusive.values();
    return oldest <= upTo;
  }

  acquire({ exclusive, shared }: LockedKeys, index: number): void {
    for (const key of exclusive) this.#exclusive.set(key, index);
    for (const key of shared) incrementCount(this.#shared, key);
  }

  release({ exclusive, shared }: LockedKeys): void {
    for (const key of exclusive) this.#exclusive.delete(key);
    for (const key of shared) incrementCount(this.#shared, key, -1);
  }
}

function createLockedError(key: string): RumeurError {
  const subject = isInternalRecordKey(key) ? 'the idempotency key' : `'${key}'`;
  return new RumeurError('KEY_LOCKED', `a prepared transaction locks ${subject}; nothing was written`, {
    hint: 'try again in a moment. If this persists, `rumeur <config> status` shows the pending transactions',
  });
}
