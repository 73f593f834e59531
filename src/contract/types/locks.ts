import type { LockMode, LockInfo } from '../../model/consensus/proposal.js';
import type { AbortOption } from './options.js';

export type { LockInfo, LockMode };

/** Which bucket with a leader a call works on. */
export interface LeaderOption extends AbortOption {
  /** Default: `locks`, else `default`, else the only one, of those that have a leader. */
  readonly bucket?: string | undefined;
}

/** How a lock is asked for. `signal` ends the waiting, and means nothing once the lock is held. */
export interface LockOptions extends LeaderOption {
  /** Default `exclusive`; up to 256 may hold a lock as `shared` at a time. */
  readonly mode?: LockMode | undefined;
  /** Does not wait while others hold it: the callback then gets `null`. */
  readonly ifAvailable?: boolean | undefined;
  /**
   * Longest wait for the lock, in milliseconds; default: no limit. The request then fails with `LOCKED`, or
   * with `ifAvailable` the callback gets `null`. Without a leader it fails with `NOT_LEADER` or `OUTCOME_UNKNOWN`, up
   * to one leader request timeout later.
   */
  readonly timeoutMs?: number | undefined;
  /** How long a holder that has died or is cut off keeps it from others, milliseconds. Default 10,000; it should outlast an election. */
  readonly ttlMs?: number | undefined;
}

/**
 * A lock that is held. No lock can keep a process that was stopped, or a request that was long on its way, from acting after
 * another one has got it. Only `fencingToken` can: send it along, and let what is guarded refuse one that is lower than any it has seen.
 */
export interface Lock {
  readonly name: string;
  readonly mode: LockMode;
  /** Higher than that of everybody who held it before, over elections and restarts; those who share it may have the same. */
  readonly fencingToken: number;
  /** Aborted, with `LOCK_LOST`, as soon as the lock may be somebody else's: stop then. */
  readonly signal: AbortSignal;
}

/** The locks of a bucket as its leader has them, 2,000 at most; `by` names the peer that was asked. */
export interface LockState {
  readonly held: readonly LockInfo[];
  /** Of each lock, whoever is next comes first. */
  readonly pending: readonly LockInfo[];
}
