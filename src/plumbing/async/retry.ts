/** Repeats a call that fails. To wait for a state, use `pollUntil`. This module also runs in browsers. */
import { type Backoff, getBackoffMs } from '../../model/base/backoff.ts';
import { ERROR_TABLE } from '../../model/base/error-table.ts';
import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { sleep } from './abort.ts';

interface RetryOptions {
  /** Called once after each failure that precedes the deadline. */
  readonly shouldRetry: (error: RumeurError) => boolean;
  /** The pause after a failure. */
  readonly delayMs: number | Backoff;
  /** A failure after this value of `performance.now()` is final. Default: no limit. */
  readonly deadline?: number;
  /** Called before and after each pause. Once it returns false, no further attempt starts. */
  readonly isWanted?: () => boolean;
}

/**
 * Calls `attempt` until it succeeds. The first attempt starts synchronously.
 * @throws whatever the last attempt threw
 */
export async function retry<T>(attempt: () => T | Promise<T>, options: RetryOptions): Promise<T> {
  const { shouldRetry, delayMs, deadline = Infinity, isWanted = () => true } = options;
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (thrown) {
      if (performance.now() >= deadline) throw thrown;
      if (!shouldRetry(toRumeurError(thrown))) throw thrown;
      const pauseMs = typeof delayMs === 'number' ? delayMs : getBackoffMs(delayMs, failures);
      if (isWanted()) await sleep(pauseMs);
      if (!isWanted()) throw thrown;
    }
  }
}

/** Whether a `NOT_LEADER` lasts until the user sets `voters` in the config of the bucket. */
export const needsVoters = ({ details }: RumeurError): boolean => details?.['needsVoters'] === true;

/** The `shouldRetry` rule for a request that a peer can safely execute twice. */
export function shouldRetryIdempotent({ code, retryable }: RumeurError): boolean {
  // A bug would only occur again.
  if (code === 'INTERNAL') return false;
  return retryable || ERROR_TABLE[code].mayHaveWritten === true;
}

/** Returns between half and all of a delay, so that clients that failed together do not retry together. */
export const addJitter = (delayMs: number): number => (delayMs * (1 + Math.random())) / 2;

/** Whether the application's own token function has failed. No peer has refused anything, so a retry may succeed. */
export const isTokenFunctionError = ({ details }: RumeurError): boolean =>
  details?.['reason'] === 'token-function';
