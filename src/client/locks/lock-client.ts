import type { Reply } from '../../contract/operation.js';
import type { LockMode } from '../../contract/types/locks.js';

export interface LockRequest {
  /** Identifies the holder. A request may be repeated under the same id. */
  readonly id: string;
  readonly mode: LockMode;
  readonly ttlMs: number;
  /** How long the request waits at the leader, and how long earlier requests have waited, in milliseconds. */
  readonly waitMs: number;
  readonly waitedMs: number;
}

/** The operations on one lock. */
export interface LockClient {
  /** How long a request without a time limit of its own is retried, in milliseconds. */
  readonly retryMs: number;
  /** Returns the fencing token. @throws `LOCKED` after `waitMs` */
  lock(request: LockRequest): Promise<number>;
  /** @throws `LOCK_LOST` */
  renew(id: string): Promise<unknown>;
  unlock(id: string): Promise<unknown>;
}

/** Runs an operation on the lock with these options, and returns the value of its reply. */
type Call = (operation: string, options: { id: string; timeoutMs?: number }) => Promise<Reply['value']>;

export const createLockClient = (retryMs: number, call: Call): LockClient => ({
  retryMs,
  async lock({ waitMs, ...request }) {
    const grant = await call('lock', waitMs > 0 ? { ...request, timeoutMs: waitMs } : request);
    return (grant as { fencingToken: number }).fencingToken;
  },
  renew: (id) => call('renewLock', { id }),
  unlock: (id) => call('unlock', { id }),
});
