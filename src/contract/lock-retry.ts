/** Lock code shared by the peer and the client: the default TTL, the errors and the retry rule. */
import { RumeurError } from '../model/base/errors.ts';
import { needsVoters, retry, shouldRetryIdempotent } from '../plumbing/async/retry.ts';

export const LOCK_TTL_MS = 10_000;

const RETRY_DELAY_MS = 50;

const shouldRetry = (error: RumeurError): boolean => !needsVoters(error) && shouldRetryIdempotent(error);

/**
 * Retries a lock request for as long as `isWanted` returns true, even across leader elections and peer
 * restarts. Retrying is safe because every attempt carries the same lock id.
 */
export const retryWhile = <T>(request: () => Promise<T>, isWanted: () => boolean): Promise<T> =>
  retry(request, { shouldRetry, delayMs: RETRY_DELAY_MS, isWanted });

export const lockedError = (name: string): RumeurError =>
  new RumeurError('LOCKED', `the lock ${JSON.stringify(name)} is held by another client`, {
    hint: 'wait longer. To see who holds the lock, run the "locks" command',
  });

export const lockLostError = (name: string, reason: string): RumeurError =>
  new RumeurError('LOCK_LOST', `the lock ${JSON.stringify(name)} may have been lost: ${reason}`, {
    hint: 'stop the work that the lock protects, then request the lock again',
  });
