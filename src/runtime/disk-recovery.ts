import type { RumeurError } from '../model/base/errors.ts';
import { getBackoffMs } from '../model/base/backoff.ts';

/** The next step in recovering a failed store. Steps run one at a time, and each has a `RecoveryOutcome`. */
export type RecoveryAction =
  /** Close the store's handle, because the outcome of its last write is unknown. */
  | { readonly kind: 'close' }
  /** Open the store on a new handle, for reading. */
  | { readonly kind: 'open' }
  /** Check the free space of the file system, and whether it is writable. */
  | { readonly kind: 'measure' }
  /** Make the open store writable, under a new writer id. */
  | { readonly kind: 'begin' }
  /** Wait for `ms` milliseconds. */
  | { readonly kind: 'wait'; readonly ms: number };

/** The result of a `RecoveryAction`. */
export type RecoveryOutcome =
  | { readonly kind: 'closed' | 'opened' | 'waited' | 'begun' }
  | { readonly kind: 'failed'; readonly error: RumeurError }
  /** `space` is `undefined` if the file system does not report it. */
  | { readonly kind: 'measured'; readonly space: DiskSpace | undefined };

export interface DiskSpace {
  readonly freeBytes: number;
  /** The size of the whole file system. */
  readonly totalBytes: number;
  readonly isWritable: boolean;
}

/** How often to check a disk that is full or read-only. */
const MEASURE_MS = 1_000;
/** The longest delay between attempts to resume writing. The delay starts at one second and doubles. */
const MAX_WAIT_MS = { full: 30_000, failed: 60_000 } as const;
/** A store counts as healthy after it has been writable for this long. */
const HEALTHY_MS = 60_000;
/**
 * The free space that a full disk must regain before writes resume. The required space is either a fixed size
 * or a fraction of the disk's size, whichever is smaller. With less free space, the next large batch might
 * fill the disk again.
 */
const MIN_FREE_BYTES = 64 * 2 ** 20;
const MIN_FREE_SHARE = 1 / 20;

/**
 * Decides how a peer recovers from a disk failure.
 *
 * A failed fsync is never retried on the same handle. The kernel reports the error only once, so a second
 * fsync would succeed even though the data is lost (Rebello et al., "Can Applications Recover from fsync
 * Failures?", 2020). Instead, the store is closed and reopened read-only. Writes resume when there is free
 * space, or after a back-off.
 *
 * This is a pure state machine. The caller passes in outcomes and times, and performs the returned actions.
 */
export class DiskRecovery {
  #error: RumeurError | undefined;
  #since = 0;
  #attempts = 0;
  /** When the store last became writable, on the monotonic clock. */
  #begunAt = -Infinity;
  #currentAction: RecoveryAction['kind'] | undefined;
  /** The action to perform after the current wait. */
  #afterWait: RecoveryAction = { kind: 'open' };

  /** Why the store is not writable; `undefined` if it is. */
  get error(): RumeurError | undefined {
    return this.#error;
  }

  /** When the failure began, in milliseconds since 1970. */
  get since(): number {
    return this.#since;
  }

  /**
   * Starts the recovery after a write to the store has failed.
   * @param now milliseconds on the monotonic clock
   * @param wall milliseconds since 1970
   */
  failed(error: RumeurError, now: number, wall: number): RecoveryAction {
    // Back off if the disk fails again soon after recovering, because the peer needs a new writer id each
    // time it reopens the store.
    const wasHealthy = now - this.#begunAt >= HEALTHY_MS;
    this.#attempts = wasHealthy ? 0 : this.#attempts + 1;
    this.#error = error;
    this.#since = wall;
    return this.#perform({ kind: 'close' });
  }

  /** Starts the recovery at start-up, when the store is readable but could not be made writable. */
  readOnly(error: RumeurError, wall: number): RecoveryAction {
    this.#attempts = 1;
    this.#error = error;
    this.#since = wall;
    return this.#waitBefore(MEASURE);
  }

  /** @returns the next action, or `undefined` when the recovery is complete */
  next(outcome: RecoveryOutcome, now: number): RecoveryAction | undefined {
    switch (outcome.kind) {
      case 'closed':
        return this.#perform({ kind: 'open' });
      case 'opened':
        return this.#waitBefore(MEASURE);
      case 'waited':
        return this.#perform(this.#afterWait);
      case 'measured':
        return this.#canBegin(outcome.space)
          ? this.#perform({ kind: 'begin' })
          : this.#wait(MEASURE_MS, MEASURE);
      case 'failed':
        return this.#failedAgain(outcome.error);
      case 'begun':
        this.#error = undefined;
        this.#begunAt = now;
        this.#currentAction = undefined;
        return undefined;
    }
  }

  #failedAgain(error: RumeurError): RecoveryAction {
    // `IN_USE` means that this peer's old handle has not closed yet. Keep the original error.
    if (error.code !== 'IN_USE') this.#error = error;
    this.#attempts++;
    // A handle on which `begin` has failed must be closed.
    if (this.#currentAction === 'begin') return this.#perform({ kind: 'close' });
    return this.#waitBefore({ kind: 'open' });
  }

  /**
   * Returns whether there is enough free disk space to try making the store writable. Returns true if the
   * free space is unknown. The required space does not include the writes that failed, because they were
   * never acknowledged.
   */
  #canBegin(space: DiskSpace | undefined): boolean {
    if (!space) return true;
    if (!space.isWritable) return false;
    // Free space matters only if the lack of it caused the failure.
    if (!this.#isFull) return true;
    return space.freeBytes >= Math.min(MIN_FREE_BYTES, space.totalBytes * MIN_FREE_SHARE);
  }

  get #isFull(): boolean {
    return this.#error?.code === 'DISK_FULL';
  }

  /** Runs the first attempt immediately, and later attempts after 1, 2, 4 seconds and so on. */
  #waitBefore(action: RecoveryAction): RecoveryAction {
    if (this.#attempts === 0) return this.#perform(action);
    const maxWaitMs = this.#isFull ? MAX_WAIT_MS.full : MAX_WAIT_MS.failed;
    const waitMs = getBackoffMs({ firstMs: 1000, maxMs: maxWaitMs }, this.#attempts);
    return this.#wait(waitMs, action);
  }

  #wait(ms: number, action: RecoveryAction): RecoveryAction {
    this.#afterWait = action;
    return this.#perform({ kind: 'wait', ms });
  }

  #perform(action: RecoveryAction): RecoveryAction {
    this.#currentAction = action.kind;
    return action;
  }
}

const MEASURE: RecoveryAction = { kind: 'measure' };
