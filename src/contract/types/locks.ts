/// <reference lib="esnext.disposable" preserve="true" />
import type { LockMode, LockInfo } from '../../model/consensus/leader-command-types.js';
import type { AbortOption } from './options.js';

export type { LockInfo, LockMode };

/** Selects the leader bucket of a call. */
export interface LeaderOption extends AbortOption {
  /**
   * The name of a leader bucket. The default is the leader bucket named `locks`, or else the leader bucket
   * named `default`. If neither exists and there is exactly one leader bucket, that bucket is used.
   */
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
   * How long to wait for the lock, in milliseconds. Default: no limit. On timeout, the request fails with
   * `LOCKED`. If `ifAvailable` is set, the caller receives `null` instead.
   *
   * If there is no leader, the request fails with `NOT_LEADER` or `OUTCOME_UNKNOWN`. That failure may be
   * reported after `timeoutMs` has passed. The extra delay is at most the timeout of one request to the
   * leader.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long the lock stays held after its holder crashes or is partitioned, in milliseconds. Default 10,000.
   * Choose a value that is longer than a leader election takes.
   */
  readonly ttlMs?: number | undefined;
}

/**
 * A held lock. A paused process or a delayed request can still act after the lock has passed to another
 * holder. To prevent that, send `fencingToken` with each request, and make the protected resource reject any
 * token lower than the highest it has seen.
 */
export interface Lock {
  readonly name: string;
  readonly mode: LockMode;
  /**
   * The fencing token. It is higher than that of every previous holder, even across elections and restarts.
   * Holders of a shared lock may have the same fencing token.
   */
  readonly fencingToken: number;
  /** Aborted with `LOCK_LOST` as soon as the lock may have been lost. The holder must then stop its work. */
  readonly signal: AbortSignal;
}

/** A lock from `locks.acquire`, which the caller must release. */
export interface AcquiredLock extends Lock {
  /**
   * Releases the lock. It never rejects, and a second call does nothing. Without a leader, it resolves after one
   * second, and the lock expires unless the release succeeds later.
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
