import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { toRumeurError } from '../../model/base/errors.js';
import { unlessAborted } from '../abort.js';
import { Lease, type Stopwatch, stopwatch } from './lease.js';
import { insist, LOCK_TTL_MS, type LockDoor, lockLost, type Wish } from './lock-client.js';
import type { Lock, LockOptions } from '../../contract/types/locks.js';

/** So long one request waits at the leader, milliseconds; the next one takes its place in the queue. */
const POLL_MS = 30_000;
/** So long a caller waits for his lock to be released, milliseconds: without a leader that goes on behind him. */
const RELEASE_MS = 1_000;
/** After so many answers that came too late to be of use, the time of the lock is too short for this cluster. */
const MOST_LATE = 5;

interface Granted {
  readonly fencingToken: number;
  readonly age: Stopwatch;
}

interface HolderOptions extends LockOptions {
  /** Time that the work needs to stop, in milliseconds. The lock's signal is aborted that much earlier. */
  readonly graceMs?: number;
}

/** One request for a lock, from the asking to the release: for the library and the command line alike. */
export class Holder {
  readonly #door: LockDoor;
  readonly #options: HolderOptions;
  readonly #wish: Omit<Wish, 'waitMs' | 'waitedMs'>;
  readonly #waited = stopwatch();
  #lease: Lease | undefined;
  #isShut = false;

  constructor(door: LockDoor, name: string, options: HolderOptions) {
    const { mode = 'exclusive', ttlMs = LOCK_TTL_MS } = options;
    this.#door = door;
    this.#options = options;
    this.#wish = { name, id: randomUUID(), mode, ttlMs };
  }

  get ttlMs(): number {
    return this.#wish.ttlMs;
  }

  /** Time until the lock may expire at the leader, in milliseconds; 0 before it is granted. */
  get remainingMs(): number {
    return this.#lease?.remainingMs ?? 0;
  }

  /** Holds the lock while `work` runs, which gets `null` where it was not available. */
  async hold<T>(work: (lock: Lock | null) => T | PromiseLike<T>): Promise<T> {
    const { signal } = this.#options;
    let granted: Granted | null | undefined;
    signal?.throwIfAborted();
    try {
      granted = await (signal ? unlessAborted(signal, () => this.#acquire()) : this.#acquire());
      return await work(granted && this.#keep(granted));
    } finally {
      // Also where no answer has come: it may be ours all the same.
      if (granted !== null) await this.#release();
    }
  }

  /** The door is closed for good. The lock is left to run out, as the work may still go on. */
  shut(why = 'this peer has been closed'): void {
    this.#isShut = true;
    this.#lease?.lose(why);
  }

  async #acquire(): Promise<Granted | null> {
    const { ifAvailable = false, timeoutMs = ifAvailable ? 0 : Infinity, signal } = this.#options;
    const isWanted = (): boolean => !this.#isShut && this.#waited() < (timeoutMs || this.#door.patienceMs);
    const ask = async (): Promise<Granted> => {
      signal?.throwIfAborted();
      const age = stopwatch();
      const waitedMs = Math.floor(this.#waited());
      const wish = { ...this.#wish, waitMs: Math.max(0, Math.min(POLL_MS, timeoutMs - waitedMs)), waitedMs };
      return { fencingToken: (await this.#door.lock(wish)).fencingToken, age };
    };
    for (let late = 0; late < MOST_LATE;)
      try {
        const granted = await insist(ask, isWanted);
        if (granted.age() < this.#wish.ttlMs / 3) return granted;
        // Nobody knows when in a long wait it was given. To ask again renews it.
        late++;
      } catch (error) {
        if (toRumeurError(error).code !== 'LOCKED' || signal?.aborted === true) throw error;
        if (this.#waited() < timeoutMs) continue;
        if (ifAvailable) return null;
        throw error;
      }
    throw lockLost(this.#wish.name, 'its time to live is too short for an answer to come');
  }

  #keep({ fencingToken, age }: Granted): Lock {
    const { name, mode } = this.#wish;
    const lease = (this.#lease = new Lease(this.#door, this.#wish, age, this.#options.graceMs));
    if (this.#isShut) this.shut();
    return {
      name,
      mode,
      fencingToken,
      get signal() {
        return lease.signal;
      },
    };
  }

  async #release(): Promise<void> {
    const [{ name, id }, age] = [this.#wish, stopwatch()];
    this.#lease?.end();
    const released = insist(
      () => this.#door.unlock(name, id),
      () => !this.#isShut && age() < this.#door.patienceMs,
    );
    // What cannot be released runs out, and the work is done either way.
    await Promise.race([released.catch(() => undefined), sleep(RELEASE_MS, undefined, { ref: false })]);
  }
}
