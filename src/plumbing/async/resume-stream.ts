/**
 * The loop that keeps a stream running until its caller ends it, or until an error that no retry can cure. Clients,
 * peers, adapters, connectors and the command line all use it. The caller keeps the position of its reader, and
 * reports an outage in its own terms. To repeat a single call, use `retry`. This module also runs in browsers.
 */
import { getBackoffMs } from '../../model/base/backoff.ts';
import { type ErrorCode, type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { sleep } from './abort.ts';
import type { MaybePromise } from './maybe-promise.ts';
import { addJitter, isTokenFunctionError } from './retry.ts';

const BACKOFF = { firstMs: 100, maxMs: 2_000 };
/** A write must not be repeated after these errors, so they lack `retryable`. A stream can safely reopen. */
const OUTAGE_CODES: readonly ErrorCode[] = ['PEER_UNREACHABLE', 'READ_ONLY', 'TIMEOUT'];

/** Whether a stream may open at the same position later, or at another peer. */
export const isOutage = (error: RumeurError): boolean =>
  error.retryable || OUTAGE_CODES.includes(error.code) || isTokenFunctionError(error);

/**
 * Calls `read` at once, and again after each failure. A stream that was live resumes without a pause. Further
 * attempts back off exponentially.
 * @param read opens the stream at the position of the reader, and consumes it. It must end when `signal` is
 *   aborted. It calls `onLive` when the stream works.
 * @param onFailure throws if no retry can cure the error. It is not called after an abort.
 * @returns the result of `read`, or `undefined` after an abort
 * @throws the error of `onFailure`
 */
export async function resumeStream<Result>(
  read: (onLive: () => void) => Promise<Result>,
  onFailure: (error: RumeurError) => MaybePromise<void>,
  signal: AbortSignal,
): Promise<Result | undefined> {
  /** The number of consecutive attempts that were never live. */
  let failedAttempts = 0;
  const onLive = (): void => {
    failedAttempts = 0;
  };
  const isAborted = (): boolean => signal.aborted;
  while (!isAborted()) {
    // An attempt counts as failed until it calls `onLive`.
    failedAttempts++;
    try {
      return await read(onLive);
    } catch (thrown) {
      if (!isAborted()) await onFailure(toRumeurError(thrown));
    }
    if (failedAttempts > 0) await sleep(addJitter(getBackoffMs(BACKOFF, failedAttempts)), signal);
  }
  return undefined;
}
