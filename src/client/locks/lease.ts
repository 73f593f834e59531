import { toRumeurError } from '../../model/base/errors.js';
import { lockLost, retryWhile } from '../../contract/lock-retry.js';
import type { LockClient } from './lock-client.js';

interface HeldLock {
  readonly name: string;
  readonly id: string;
  readonly ttlMs: number;
}

/** Of its time, as the leader's clock may be faster than ours. */
const TRUSTED = 0.95;
/** Timers stand still while a machine sleeps: the time is looked at so often at least, milliseconds. */
const LOOK_MS = 250;

/** Tells how long ago it was started, milliseconds. */
export type Stopwatch = () => number;

/** The monotonic clock misses a sleep, and the wall clock may be set back: the one that says more counts. */
export function stopwatch(): Stopwatch {
  const [mono, wall] = [performance.now(), Date.now()];
  return () => Math.max(performance.now() - mono, Date.now() - wall);
}

/** Keeps a lock: renews it after each third of its time, and gives it up for lost before the leader can give it to another. */
export class Lease {
  readonly #client: LockClient;
  readonly #lock: HeldLock;
  readonly #graceMs: number;
  readonly #lost = new AbortController();
  #age: Stopwatch;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isRenewing = false;
  #isOver = false;

  /**
   * @param age a stopwatch started before the request, so it runs ahead of the leader's timer
   * @param graceMs without a renewal, `signal` is aborted this long before the lease runs out
   */
  constructor(client: LockClient, lock: HeldLock, age: Stopwatch, graceMs = 0) {
    this.#graceMs = graceMs;
    this.#client = client;
    this.#lock = lock;
    this.#age = age;
    this.#look();
  }

  /** Right also for who has kept the timers from running. */
  get signal(): AbortSignal {
    this.#look();
    return this.#lost.signal;
  }

  /** Time until the lease may run out at the leader, in milliseconds. Negative after that. */
  get remainingMs(): number {
    return TRUSTED * this.#lock.ttlMs - this.#age();
  }

  #look(): void {
    if (this.#isOver) return;
    const [{ ttlMs }, age] = [this.#lock, this.#age()];
    const lostAt = TRUSTED * ttlMs - this.#graceMs;
    if (age >= lostAt) return this.lose('it could not be renewed in time');
    if (age >= ttlMs / 3 && !this.#isRenewing) void this.#renew();
    const dueAt = this.#isRenewing ? lostAt : ttlMs / 3;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#look(), Math.min(LOOK_MS, dueAt - age));
  }

  async #renew(): Promise<void> {
    const ask = async (): Promise<void> => {
      const age = stopwatch();
      await this.#client.renew(this.#lock.id);
      this.#age = age;
    };
    this.#isRenewing = true;
    try {
      await retryWhile(ask, () => !this.#isOver);
      this.#isRenewing = false;
      this.#look();
    } catch (thrown) {
      const { code, message } = toRumeurError(thrown);
      this.lose(code === 'LOCK_LOST' ? 'the leader has taken it back' : message);
    }
  }

  lose(why: string): void {
    if (this.#isOver) return;
    this.end();
    this.#lost.abort(lockLost(this.#lock.name, why));
  }

  end(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
  }
}
