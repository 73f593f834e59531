import { setTimeout as sleep } from 'node:timers/promises';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { RumeurError } from '../../model/base/errors.ts';

/** How long a call waits for writes that are in transit, in milliseconds. */
const MAX_CATCH_UP_WAIT_MS = 2_000;
const RETRY_MS = 20;

/**
 * Repeats `attempt` while it fails with `CATCHING_UP`, for at most `MAX_CATCH_UP_WAIT_MS`. The first attempt
 * is synchronous. A failed attempt must have no effect.
 * @param remainingMs the time that its call has left. A read passes none, because a late result does no harm.
 */
export function retryWhileCatchingUp<T>(
  attempt: () => MaybePromise<T>,
  remainingMs = Infinity,
): MaybePromise<T> {
  const retry = async (error: unknown): Promise<T> => {
    if (!(error instanceof RumeurError) || error.code !== 'CATCHING_UP') throw error;
    const until = performance.now() + Math.min(MAX_CATCH_UP_WAIT_MS, remainingMs);
    await sleep(RETRY_MS);
    const leftMs = until - performance.now();
    if (leftMs <= 0) throw error;
    return retryWhileCatchingUp(attempt, leftMs);
  };
  try {
    const result = attempt();
    return result instanceof Promise ? result.catch(retry) : result;
  } catch (error) {
    return retry(error);
  }
}
