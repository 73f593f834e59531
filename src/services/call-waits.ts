/**
 * How long a call waits at a peer. A library client repeats a call until its own deadline, so each attempt waits
 * only briefly, and the client can move to a better peer. Any other call waits for its `timeoutMs`.
 */
import type { Options } from '../contract/shared-options.ts';

/** The default of a call's option `timeoutMs`. */
export const DEFAULT_CALL_TIMEOUT_MS = 5_000;
/** How long one attempt waits for the writes of its session, in milliseconds. */
export const MAX_SESSION_WAIT_MS = 1_000;
/** How long one attempt waits for a holder, in milliseconds. That is enough to dial one. */
export const MAX_HOLDER_WAIT_MS = 3_000;
/** A library client can ask this many peers for a leader within a call's own `timeoutMs`. */
const LEADER_WAITS_PER_TIMEOUT = 4;

/** How long a read waits for a peer that has lagged, if its caller has no shorter deadline. */
export const MAX_LAG_WAIT_MS = 10_000;
/** The wait takes three quarters of a deadline. That of a library client is at least four times its `sessionWaitMs`. */
const LAG_WAITS_PER_SESSION_WAIT = 3;
export const LAG_WAIT_SHARE = 3 / 4;

export interface WaitingCaller {
  /** Present only for a library client, also at a holder: how long one attempt waits for its session. */
  readonly sessionWaitMs?: number | undefined;
  /** Present if the caller needs its reply by a deadline, also at a holder: how long a call waits for a leader. */
  readonly leaderWaitMs?: number | undefined;
}

export const isLibraryClient = (caller: WaitingCaller): boolean => caller.sessionWaitMs !== undefined;

export const getSessionWaitMs = (
  caller: WaitingCaller,
  { timeoutMs = DEFAULT_CALL_TIMEOUT_MS }: Options,
): number => caller.sessionWaitMs ?? timeoutMs;

export function getHolderWaitMs(
  caller: WaitingCaller,
  { timeoutMs = DEFAULT_CALL_TIMEOUT_MS }: Options,
): number {
  return isLibraryClient(caller) ? Math.min(timeoutMs, MAX_HOLDER_WAIT_MS) : timeoutMs;
}

/** Returns `undefined` if only the timeout of the call's proposal limits the wait. */
export function getLeaderWaitMs(
  caller: WaitingCaller,
  { timeoutMs = Infinity }: Options,
): number | undefined {
  if (caller.leaderWaitMs === undefined) return undefined;
  const waits = isLibraryClient(caller) ? LEADER_WAITS_PER_TIMEOUT : 1;
  return Math.min(caller.leaderWaitMs, timeoutMs / waits);
}

/** Returns how long a read may wait after a lag. It then runs anyway, so the wait must end before its deadline. */
export function getLagWaitMs(caller: WaitingCaller, { timeoutMs = Infinity }: Options): number {
  const { sessionWaitMs, leaderWaitMs = MAX_LAG_WAIT_MS } = caller;
  const callerMs = sessionWaitMs === undefined ? leaderWaitMs : LAG_WAITS_PER_SESSION_WAIT * sessionWaitMs;
  return Math.min(MAX_LAG_WAIT_MS, callerMs, LAG_WAIT_SHARE * timeoutMs);
}
