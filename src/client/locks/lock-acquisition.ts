import { unlessAborted, waitAtMost, whenAborted } from '../../plumbing/async/abort.ts';
import { LOCK_TTL_MS, lockLostError, retryWhile } from '../../contract/lock-retry.ts';
import type { Lock, LockMode, LockOptions } from '../../contract/types/locks.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { Lease, RENEWALS_PER_TTL } from './lease.ts';
import { startStopwatch, type Stopwatch } from './stopwatch.ts';
import type { LockClient } from './lock-client.ts';
import { createClosedError } from '../lifetime.ts';
import { needsVoters } from '../../plumbing/async/retry.ts';

/**
 * How long a single request waits at the leader. The client then sends another request, which keeps the same
 * place in the queue.
 */
const POLL_MS = 30_000;
/**
 * How long the caller waits for its release request to complete. The release continues in the background
 * after this time, or at once if the request has just found no leader.
 */
const RELEASE_MS = 1_000;
/**
 * The client gives up once this many lock grants have arrived too late to be used. Repeated late grants mean
 * that the TTL is too short for this cluster.
 */
const MAX_LATE_GRANTS = 5;
/** A request warns once it has found no leader for this long. An ordinary election is shorter. */
const WARN_AFTER_MS = 3_000;

interface Grant {
  readonly fencingToken: number;
  readonly age: Stopwatch;
}

interface AcquisitionOptions extends LockOptions {
  /**
   * How long the work that the lock protects needs in order to stop, in milliseconds. The lock's signal is
   * aborted this long before the lease expires.
   */
  readonly graceMs?: number;
}

/** One acquisition of a lock, from the request to the release. The library and the CLI both use it. */
export class LockAcquisition {
  readonly ttlMs: number;
  hasStartedWork = false;
  readonly #client: LockClient;
  readonly #name: string;
  readonly #options: AcquisitionOptions;
  readonly #mode: LockMode;
  // Use `getRandomValues`, because browsers provide `randomUUID` only on secure pages.
  readonly #id = crypto.getRandomValues(new Uint32Array(4)).join('-');
  readonly #waited = startStopwatch();
  /** Aborted by the caller's signal, and by `close`. */
  readonly #waiting = new AbortController();
  #lease: Lease | undefined;
  #isClosed = false;
  /** Present while the attempts find no leader. */
  #outage: { readonly age: Stopwatch; hasWarned: boolean } | undefined;

  constructor(client: LockClient, name: string, options: AcquisitionOptions) {
    const { mode = 'exclusive', ttlMs = LOCK_TTL_MS } = options;
    this.#client = client;
    this.#name = name;
    this.#options = options;
    this.#mode = mode;
    this.ttlMs = ttlMs;
  }

  /** Time until the lock may expire at the leader, in milliseconds; 0 before it is granted. */
  get remainingMs(): number {
    return this.#lease?.remainingMs ?? 0;
  }

  /** Holds the lock while `work` runs. `work` receives `null` if the lock was not available. */
  async hold<T>(work: (lock: Lock | null) => T | PromiseLike<T>): Promise<T> {
    const { signal } = this.#options;
    let mayBeHeld = true;
    signal?.throwIfAborted();
    const removeListener = signal && whenAborted(signal, () => this.#waiting.abort(signal.reason));
    try {
      const grant = await unlessAborted(this.#waiting.signal, () => this.#acquire());
      mayBeHeld = grant !== null;
      this.#waiting.signal.throwIfAborted();
      const lock = grant ? this.#keep(grant) : null;
      this.hasStartedWork = true;
      return await work(lock);
    } finally {
      removeListener?.();
      // Release the lock even if acquiring it failed, because the leader may have granted a request whose
      // reply never arrived.
      if (mayBeHeld) await this.#release();
    }
  }

  /**
   * Withdraws a request that still waits. A held lock is no longer renewed. It is not released, because the work
   * that it protects may still be running.
   */
  close(error = createClosedError()): void {
    this.#isClosed = true;
    this.#waiting.abort(error);
    this.#lease?.lose(error.message);
  }

  async #acquire(): Promise<Grant | null> {
    const { ifAvailable } = this.#options;
    const { signal } = this.#waiting;
    const defaultTimeoutMs = ifAvailable ? 0 : Infinity;
    const timeoutMs = this.#options.timeoutMs ?? defaultTimeoutMs;
    // With a `timeoutMs` of 0, the caller does not wait for the lock, but still waits for a leader to respond.
    const retryMs = timeoutMs || this.#client.retryMs;
    const isWanted = (): boolean => !this.#isClosed && this.#waited() < retryMs;
    const request = async (): Promise<Grant> => {
      signal.throwIfAborted();
      const age = startStopwatch();
      const waitedMs = Math.floor(this.#waited());
      const waitMs = Math.min(POLL_MS, timeoutMs - waitedMs);
      const fencingToken = await this.#client
        .lock({
          id: this.#id,
          mode: this.#mode,
          ttlMs: this.ttlMs,
          timeoutMs: waitMs > 0 ? waitMs : undefined,
          waitedMs,
        })
        .catch((thrown: unknown) => {
          this.#recordFailure(toRumeurError(thrown), age, isWanted());
          throw thrown;
        });
      this.#outage = undefined;
      // The peer retries a request across leader elections, so the leader can grant the lock late. By then,
      // the caller may have aborted and the client may already have sent its release request. In that case,
      // release the lock again.
      if (signal.aborted) await this.#release();
      return { fencingToken, age };
    };
    let lateGrants = 0;
    while (lateGrants < MAX_LATE_GRANTS) {
      try {
        const grant = await retryWhile(request, isWanted);
        if (grant.age() < this.ttlMs / RENEWALS_PER_TTL) return grant;
        // The reply took so long that much of the TTL may have passed since the lock was granted. Repeat the
        // request, which renews the lock.
        lateGrants++;
      } catch (error) {
        if (toRumeurError(error).code !== 'LOCKED' || signal.aborted) throw error;
        if (this.#waited() < timeoutMs) continue;
        if (ifAvailable) return null;
        throw error;
      }
    }
    throw lockLostError(this.#name, 'its TTL is too short for the reply to arrive in time');
  }

  /** Warns once in each outage, unless the caller gets the error itself. */
  #recordFailure(cause: RumeurError, age: Stopwatch, willRetry: boolean): void {
    const { code, hint } = cause;
    if (code !== 'NOT_LEADER' && code !== 'BUCKET_UNAVAILABLE') {
      this.#outage = undefined;
      return;
    }
    this.#outage ??= { age, hasWarned: false };
    if (!willRetry || needsVoters(cause) || this.#waiting.signal.aborted) return;
    if (this.#outage.hasWarned || this.#outage.age() < WARN_AFTER_MS) return;
    this.#outage.hasWarned = true;
    const message = `the request for the lock ${JSON.stringify(this.#name)} is waiting for a leader`;
    this.#client.warn(new RumeurError(code, message, { hint, cause, details: { reason: 'lock' } }));
  }

  #keep({ fencingToken, age }: Grant): Lock {
    const held = { name: this.#name, id: this.#id, ttlMs: this.ttlMs };
    const lease = new Lease(this.#client, held, age, this.#options.graceMs);
    this.#lease = lease;
    return {
      name: this.#name,
      mode: this.#mode,
      fencingToken,
      get signal() {
        return lease.signal;
      },
    };
  }

  #release(): Promise<unknown> {
    const age = startStopwatch();
    this.#lease?.end();
    const released = retryWhile(
      () => this.#client.unlock(this.#id),
      () => !this.#isClosed && age() < this.#client.retryMs,
    );
    // Ignore a failed release. The work is done, and the lock will expire.
    return waitAtMost(Promise.allSettled([released]), this.#outage ? 0 : RELEASE_MS);
  }
}
