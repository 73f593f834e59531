/// <reference lib="esnext.disposable" preserve="true" />
import type { LockMode, LockInfo } from '../../model/consensus/lock-info.ts';
import type { AbortOption } from './options.ts';

export type { LockInfo, LockMode };

/** Selects the leader bucket of a call. */
export interface LeaderOption extends AbortOption {
  /** The name of a leader bucket. Default: the one named `locks`, or else `default`, or else the only one. */
  readonly bucket?: string | undefined;
}

/**
 * The options of `locks.request` and `locks.acquire`. `signal` cancels the wait, and has no effect once the lock
 * is held.
 */
export interface LockOptions extends LeaderOption {
  /** Default `exclusive`. A `shared` lock can have up to 256 holders at a time. */
  readonly mode?: LockMode | undefined;
  /** If the lock is taken, the caller receives `null` instead of waiting. */
  readonly ifAvailable?: boolean | undefined;
  /**
   * How many milliseconds to wait. Default: no limit. The request then fails with `LOCKED`, or returns `null`
   * with `ifAvailable`.
   *
   * Without a leader, the request fails with `NOT_LEADER` instead, and warns if it waits for several seconds.
   * If a leader stops responding, it can fail with `OUTCOME_UNKNOWN`, up to one request timeout later.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * For how many milliseconds the lock outlasts a lost holder. Default 10,000. It should exceed a leader
   * election.
   */
  readonly ttlMs?: number | undefined;
}

/**
 * A held lock. A paused process or a delayed request can act after the lock is lost. So send `fencingToken`
 * with each request, and make the resource reject tokens below the highest that it has seen.
 */
export interface Lock {
  readonly name: string;
  readonly mode: LockMode;
  /**
   * Higher than that of every previous holder, even across elections and restarts. Holders of a shared lock
   * may have the same.
   */
  readonly fencingToken: number;
  /** Aborted with `LOCK_LOST` as soon as the lock may have been lost. The holder must then stop its work. */
  readonly signal: AbortSignal;
}

/** A lock from `locks.acquire`, which the caller must release, or declare with `await using`. */
export interface AcquiredLock extends Lock {
  /**
   * Releases the lock. It never rejects, and a second call does nothing. If there is no leader, it resolves after
   * one second and retries in the background. If that fails, the lock expires.
   */
  release(): Promise<void>;
  /** Releases the lock at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * The locks of a bucket (up to 2,000), as reported by its leader. In each entry, `by` is the name of the peer
 * that received the lock request.
 */
export interface LockState {
  readonly held: readonly LockInfo[];
  /** The waiters of each lock, in queue order. */
  readonly pending: readonly LockInfo[];
}

/** Cluster-wide locks in a leader bucket, modelled on the Web Locks API. */
export interface Locks {
  /**
   * Waits for a lock, even without a leader, holds it during the callback, and returns the callback's result.
   * Waiters get the lock in order of arrival. Losing the lock does not stop the callback: see {@link Lock}.
   *
   * ```ts
   * await db.locks.request('backup', ({ fencingToken, signal }) => upload({ fencingToken, signal }));
   * ```
   * @param name 1 to 256 bytes
   * @throws `LOCKED` after `timeoutMs`; `ARGUMENT_INVALID`; `UNSUPPORTED_BY_POLICY` without a leader bucket;
   *   `LOCK_LOST` if `ttlMs` is too short for the grant to arrive; `NOT_LEADER` or `OUTCOME_UNKNOWN` if the
   *   wait is limited and no leader responds in time; `NOT_LEADER` if the bucket's config needs `voters`
   */
  request<T>(name: string, callback: (lock: Lock) => T | PromiseLike<T>): Promise<T>;
  /** Waits for a lock with these options, and holds it until the callback finishes. */
  request<T>(
    name: string,
    options: LockOptions & { readonly ifAvailable?: false },
    callback: (lock: Lock) => T | PromiseLike<T>,
  ): Promise<T>;
  /** With `ifAvailable`, the callback receives `null` if the lock is taken. */
  request<T>(
    name: string,
    options: LockOptions,
    callback: (lock: Lock | null) => T | PromiseLike<T>,
  ): Promise<T>;
  /**
   * Waits for a lock like `request`, and renews it until you call `release`. If you close the database first,
   * the lock expires after `ttlMs`.
   *
   * ```ts
   * await using lock = await db.locks.acquire('backup');
   * ```
   * @throws the errors of `request`
   */
  acquire(name: string, options?: LockOptions & { readonly ifAvailable?: false }): Promise<AcquiredLock>;
  /** With `ifAvailable`, the result is `null` if the lock is taken. */
  acquire(name: string, options: LockOptions): Promise<AcquiredLock | null>;
  /**
   * Releases a lock for all of its holders. The next waiter gets it at once, while a former holder may run
   * until its next renewal, within a third of its TTL.
   * @returns the former holders; empty if the lock was not held
   * @throws `ARGUMENT_INVALID`, `UNSUPPORTED_BY_POLICY`, `NOT_LEADER`; after `OUTCOME_UNKNOWN`, call `query`
   *   before trying again
   */
  forceUnlock(name: string, options?: LeaderOption): Promise<readonly LockInfo[]>;
  /** Lists the holders and waiters of all locks. @throws `UNSUPPORTED_BY_POLICY`, `NOT_LEADER`, `TIMEOUT` */
  query(options?: LeaderOption): Promise<LockState>;
}
