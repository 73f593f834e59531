/**
 * The deadline of a call. Every wait of the call spends from it, at this peer and at a holder.
 *
 * The deadline travels in the options, under a key that no client can set. Most calls never wait, so a call gets
 * its deadline at its first wait. `WaitingCalls` sets it for the stages. Other code that waits calls `withDeadline`
 * first, and passes the result on.
 */
import type { Options } from '../contract/shared-options.ts';
import { WAIT_SHARE } from '../contract/client-handshake.ts';

/** The default of a call's option `timeoutMs`. */
export const DEFAULT_CALL_TIMEOUT_MS = 5_000;
/** A library client repeats a call, so it waits at most this long at one peer, and then tries a better one. */
export const MAX_ATTEMPT_MS = 1_000;
/** A library client can try this many peers within a short timeout. */
const MIN_ATTEMPTS = 4;

const DEADLINE = Symbol('deadline');

/** Both times are values of `performance.now()`. */
export interface Deadline {
  /** The caller made the call at this time or earlier. A retry keeps the start of the first attempt. */
  readonly startedAt: number;
  readonly endsAt: number;
}

/** The options of a call, or those of them that a service receives. */
interface TimeoutOption {
  readonly timeoutMs?: number | undefined;
}

type TimedOptions = Options & { readonly [DEADLINE]?: Deadline };

export interface WaitingCaller {
  /** Present if the caller gives up on a call by itself: how long the peer may take to reply. */
  readonly replyWithinMs?: number | undefined;
  /** Present only for a library client, also at a holder: the longest wait of one attempt. */
  readonly attemptMs?: number | undefined;
}

export const isLibraryClient = (caller: WaitingCaller): boolean => caller.attemptMs !== undefined;

/** Returns the `attemptMs` of a library client that waits this long for a call. */
export const toAttemptMs = (timeoutMs: number): number =>
  Math.min(MAX_ATTEMPT_MS, Math.ceil(timeoutMs / MIN_ATTEMPTS));

/** Returns `undefined` if the call has not waited yet. */
export const findDeadline = (options: TimeoutOption): Deadline | undefined =>
  (options as TimedOptions)[DEADLINE];

/** Returns a copy of the options with this deadline. */
export function setDeadline(options: Options, elapsedMs: number, remainingMs: number): Options {
  const now = performance.now();
  const deadline = { startedAt: now - elapsedMs, endsAt: now + remainingMs };
  const timed: TimedOptions = { ...options, [DEADLINE]: deadline };
  return timed;
}

/**
 * Returns options that have the deadline of their call.
 * @param elapsedMs the time that the call has already spent, in its client or in the transport
 */
export function withDeadline(caller: WaitingCaller, options: Options, elapsedMs = 0): Options {
  if (findDeadline(options)) return options;
  const { replyWithinMs = DEFAULT_CALL_TIMEOUT_MS } = caller;
  const { timeoutMs } = options;
  if (!isLibraryClient(caller)) {
    return setDeadline(options, elapsedMs, (timeoutMs ?? replyWithinMs) - elapsedMs);
  }
  // A library client adds the option to its own timeout. Its last attempt also needs time for the reply.
  return setDeadline(options, elapsedMs, replyWithinMs + (timeoutMs ?? 0) - WAIT_SHARE * elapsedMs);
}

const clampToDeadline = (options: TimeoutOption, waitMs: number): number => {
  const endsAt = findDeadline(options)?.endsAt;
  const leftMs = endsAt === undefined ? waitMs : Math.min(waitMs, endsAt - performance.now());
  return Math.max(1, Math.ceil(leftMs));
};

/**
 * Returns the time for a wait that no other peer can take over, such as that for a quorum. It is at least 1 ms.
 * @param defaultMs the limit of this wait if the call has no `timeoutMs`
 */
export const getRemainingMs = (options: TimeoutOption, defaultMs = DEFAULT_CALL_TIMEOUT_MS): number =>
  clampToDeadline(options, options.timeoutMs ?? defaultMs);

/**
 * Returns the time for a wait before the call has any effect. It is at least 1 ms. For a library client it is one
 * attempt, so the wait must end with an error after which the client repeats the call.
 */
export function getWaitMs({ replyWithinMs, attemptMs }: WaitingCaller, options: Options): number {
  const { timeoutMs = Infinity } = options;
  if (attemptMs !== undefined) return clampToDeadline(options, Math.min(attemptMs, toAttemptMs(timeoutMs)));
  const waitMs = Math.min(timeoutMs, replyWithinMs ?? Infinity);
  return clampToDeadline(options, waitMs === Infinity ? DEFAULT_CALL_TIMEOUT_MS : waitMs);
}
