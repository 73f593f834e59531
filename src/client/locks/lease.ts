import { toRumeurError } from '../../model/base/errors.ts';
import { lockLostError, retryWhile } from '../../contract/lock-retry.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import type { LockClient } from './lock-client.ts';
import { startStopwatch, type Stopwatch } from './stopwatch.ts';

interface HeldLock {
  readonly name: string;
  readonly id: string;
  readonly ttlMs: number;
}

/**
 * The holder trusts the lease for only this fraction of the TTL, because the leader's clock may run faster.
 */
const SAFE_TTL_FRACTION = 0.95;
/** Renewing this often leaves most of the TTL for retries. */
export const RENEWALS_PER_TTL = 3;

/**
 * Calls `check` before each read of a signal's state. No timer fires while the event loop is blocked, so a signal
 * that the holder has kept or passed on would otherwise be out of date.
 */
function checkBeforeReads(signal: AbortSignal, check: () => void): void {
  for (const name of ['aborted', 'reason', 'throwIfAborted']) {
    Object.defineProperty(signal, name, {
      get(): unknown {
        check();
        return Reflect.get(AbortSignal.prototype, name, signal);
      },
    });
  }
}

/**
 * Renews a lock each time a third of its TTL has passed. If renewal fails, reports the lock as lost before
 * the leader can reassign it.
 */
export class Lease {
  readonly #client: LockClient;
  readonly #lock: HeldLock;
  /** The age at which the lock counts as lost, in milliseconds. */
  readonly #lostAt: number;
  readonly #lost = new AbortController();
  readonly #stopListening: () => void;
  #age: Stopwatch;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isRenewing = false;
  #isOver = false;

  /**
   * @param age a stopwatch that was started before the lock request was sent, so that the lease expires at
   *   the client before it expires at the leader
   * @param graceMs if renewal fails, `signal` is aborted this long before the lease expires
   */
  constructor(client: LockClient, lock: HeldLock, age: Stopwatch, graceMs = 0) {
    this.#lostAt = SAFE_TTL_FRACTION * lock.ttlMs - graceMs;
    this.#client = client;
    this.#lock = lock;
    this.#age = age;
    this.#stopListening = client.sleepDetector.listen(() => this.#check());
    checkBeforeReads(this.#lost.signal, () => this.#checkExpiry());
    this.#check();
  }

  /** The signal that is aborted when the lock is lost. The getter also starts a renewal that is overdue. */
  get signal(): AbortSignal {
    this.#check();
    return this.#lost.signal;
  }

  /**
   * Time until the lease may expire at the leader, in milliseconds. The value is negative once that time has
   * passed.
   */
  get remainingMs(): number {
    return SAFE_TTL_FRACTION * this.#lock.ttlMs - this.#age();
  }

  #checkExpiry(): void {
    if (this.#age() >= this.#lostAt) this.lose('it could not be renewed in time');
  }

  #check(): void {
    this.#checkExpiry();
    if (this.#isOver) return;
    const age = this.#age();
    const renewAt = this.#lock.ttlMs / RENEWALS_PER_TTL;
    if (age >= renewAt && !this.#isRenewing) void this.#renew();
    const dueAt = this.#isRenewing ? this.#lostAt : renewAt;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(), Math.min(MAX_TIMER_MS, dueAt - age));
  }

  async #renew(): Promise<void> {
    const request = async (): Promise<void> => {
      const age = startStopwatch();
      await this.#client.renew(this.#lock.id);
      this.#age = age;
    };
    this.#isRenewing = true;
    try {
      await retryWhile(request, () => !this.#isOver);
      this.#isRenewing = false;
      this.#check();
    } catch (thrown) {
      const { code, message } = toRumeurError(thrown);
      this.lose(code === 'LOCK_LOST' ? 'the leader has released it' : message);
    }
  }

  lose(reason: string): void {
    if (this.#isOver) return;
    this.end();
    this.#lost.abort(lockLostError(this.#lock.name, reason));
  }

  end(): void {
    this.#isOver = true;
    this.#stopListening();
    clearTimeout(this.#timer);
  }
}
