/**
 * How long a call waits at a peer. A library client repeats a call until its own deadline, so each attempt waits
 * only briefly, and the client can move to a better peer. Any other call waits for its `timeoutMs`.
 */
import type { Options } from '../contract/shared-options.js';

/** The default of a call's option `timeoutMs`. */
export const DEFAULT_CALL_TIMEOUT_MS = 5_000;
/** How long one attempt waits for the writes of its session, in milliseconds. */
export const MAX_SESSION_WAIT_MS = 1_000;
/** How long one attempt waits for a holder, in milliseconds. That is enough to dial one. */
export const MAX_HOLDER_WAIT_MS = 3_000;

export interface WaitingCaller {
  /** Present only for a library client, also at a holder: how long one attempt waits for its session. */
  readonly sessionWaitMs?: number | undefined;
}

export const getSessionWaitMs = (
  caller: WaitingCaller,
  { timeoutMs = DEFAULT_CALL_TIMEOUT_MS }: Options,
): number => caller.sessionWaitMs ?? timeoutMs;

export function getHolderWaitMs(
  caller: WaitingCaller,
  { timeoutMs = DEFAULT_CALL_TIMEOUT_MS }: Options,
): number {
  const isLibraryClient = caller.sessionWaitMs !== undefined;
  return isLibraryClient ? Math.min(timeoutMs, MAX_HOLDER_WAIT_MS) : timeoutMs;
}
