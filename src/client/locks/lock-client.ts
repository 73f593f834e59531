import type { LockMode } from '../../contract/types/locks.ts';
import type { RumeurError } from '../../model/base/errors.ts';
import type { SleepDetector } from './sleep-detector.ts';

interface LockRequest {
  /** Identifies the holder. A request may be repeated under the same id. */
  readonly id: string;
  readonly mode: LockMode;
  readonly ttlMs: number;
  /** How long this request may wait at the leader. Default: it does not wait. */
  readonly timeoutMs: number | undefined;
  /** How long the earlier requests for this lock have waited. */
  readonly waitedMs: number;
}

/** The operations on one lock. */
export interface LockClient {
  /** How long to keep retrying a request that has no timeout of its own, in milliseconds. */
  readonly retryMs: number;
  /** All locks of a database share it. */
  readonly sleepDetector: SleepDetector;
  /** Returns the fencing token. @throws `LOCKED` after `timeoutMs` */
  lock(request: LockRequest): Promise<number>;
  /** @throws `LOCK_LOST` */
  renew(id: string): Promise<unknown>;
  unlock(id: string): Promise<unknown>;
  /** Reports why a request keeps waiting. */
  warn(warning: RumeurError): void;
}
