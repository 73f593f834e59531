/** Decides what follows a failed attempt. This module has no I/O, timers or clock. */
import { isQuorum } from '../../model/base/acks.ts';
import { CONDITION_NOT_MET, NOT_HELD, NOT_STARTED } from '../../contract/client-handshake.ts';
import { needsVoters } from '../../plumbing/async/retry.ts';
import { type ErrorCode, RumeurError } from '../../model/base/errors.ts';
import { isUnanswered } from '../connection.ts';
import { type CallRoute, isAdminCall } from './call-route.ts';
import { ERROR_TABLE } from '../../model/base/error-table.ts';

/**
 * - `retry`: nothing was executed, and the cause is temporary. Retry until the deadline.
 * - `wait`: like `retry`, but the peer has waited first. Retry while the deadline allows another such wait.
 * - `elsewhere`: nothing was executed. Try each other endpoint once.
 * - `unknown`: the write may have been applied.
 * - `fail`: the caller gets the error.
 */
export type RetryVerdict = 'retry' | 'wait' | 'elsewhere' | 'unknown' | 'fail';

/** Where to repeat a call that a peer refused. `ERROR_TABLE` confirms that these codes wrote nothing. */
const NOT_EXECUTED: Partial<Record<ErrorCode, RetryVerdict>> = {
  NOT_LEADER: 'wait',
  KEY_LOCKED: 'retry',
  TRANSACTION_ABORTED: 'retry',
  BUCKET_UNAVAILABLE: 'wait',
  CATCHING_UP: 'elsewhere',
  OVERLOADED: 'elsewhere',
  LIMIT_REACHED: 'elsewhere',
  MEMORY_FULL: 'elsewhere',
  CLOCK_DRIFT: 'elsewhere',
  READ_ONLY: 'elsewhere',
};

/** The rejections that an idempotency record stores, or that prove that the write was applied. */
const DEFINITE_OUTCOMES: ReadonlySet<ErrorCode> = new Set([
  'PRECONDITION_FAILED',
  'OUT_OF_BOUNDS',
  'NOT_FOUND',
  'EXISTS',
  'VALUE_INVALID',
  'QUORUM_NOT_REACHED',
]);

/** Half the lifetime of an idempotency record, in milliseconds. */
const MAX_REPLAY_MS = 300_000;

/** Whether the peer rejected a request because the request had expired or the peer was stopping. */
export const isNotStarted = (error: RumeurError): boolean =>
  error.details?.['started'] === NOT_STARTED.started;

/** Whether the peer rejected an attempt because of its `ReplayCondition`. */
export const isConditionNotMet = (error: RumeurError): boolean =>
  error.details?.['reason'] === CONDITION_NOT_MET.reason;

export function classifyError(error: RumeurError, route: CallRoute, isLeaderBucket: boolean): RetryVerdict {
  const { code, retryable } = error;
  const { isWrite, isLong, effect } = route.traits;
  if (isNotStarted(error)) return code === 'CATCHING_UP' ? 'wait' : 'retry';
  if (code === 'SESSION_BEHIND') return 'wait';
  if (needsVoters(error) || error.details?.['reason'] === NOT_HELD.reason) return 'elsewhere';
  // The caller repeats a lock request, with the waiting time that remains.
  if (code === 'NOT_LEADER' && route.traits.isBlocking) return 'elsewhere';
  // A closing peer rejects its pending requests with `PEER_UNREACHABLE`. In the reply to an admin call, that
  // code refers to some other peer.
  const isPeerClosing = code === 'PEER_UNREACHABLE' && !isAdminCall(route);
  const isLost = isUnanswered(error) || isPeerClosing;
  if (isLost || code === 'OUTCOME_UNKNOWN') return isWrite ? 'unknown' : 'retry';
  if (isAdminCall(route)) return 'fail';
  // A fault of one peer's store or code leaves a write in doubt, but a read can go to another peer.
  const isStoreFault = retryable && ERROR_TABLE[code].mayHaveWritten === true;
  if (!isWrite) {
    if (code === 'TIMEOUT') return 'retry';
    if (isStoreFault || code === 'INTERNAL') return 'elsewhere';
    return NOT_EXECUTED[code] ?? 'fail';
  }
  // The next leader recognizes the first attempt.
  if (isStoreFault && isLeaderBucket && isReplayable(route)) return 'unknown';
  // A bulk delete may already have deleted some keys.
  if (isLong) return 'fail';
  // The delete of a set may already have made its first commit. After `BUCKET_UNAVAILABLE`, it is safe to repeat.
  if (effect === 'delete' && !isLeaderBucket && code !== 'BUCKET_UNAVAILABLE') return 'fail';
  // The wait for a quorum follows the write.
  if (code === 'CATCHING_UP' && isQuorum(route.options['acks'])) return 'fail';
  return NOT_EXECUTED[code] ?? 'fail';
}

/**
 * Whether a write with an unknown outcome may be sent again.
 * @param mayMeetCondition whether the replay has a chance to meet its `ReplayCondition`
 */
export function canReplay(route: CallRoute, mayMeetCondition: boolean, elapsedMs: number): boolean {
  if (!mayMeetCondition) return false;
  if (isIdempotent(route)) return true;
  return isReplayable(route) && elapsedMs < MAX_REPLAY_MS;
}

/** The two writes of `getOrSet`: a lease changes no value, and a leased write applies only to a missing key. */
const isIdempotent = ({ traits, options }: CallRoute): boolean =>
  traits.effect === 'lease' || options['lease'] !== undefined;

/** Whether one store can safely execute the write twice. */
export const isReplayable = (route: CallRoute): boolean =>
  isIdempotent(route) || route.options['idempotencyKey'] !== undefined;

/**
 * Whether an error counts for the circuit breaker. Limits and invalid requests do not count, because a caller
 * can cause them at a healthy peer. The probes count connection failures.
 */
export const isPeerFailure = ({ code }: RumeurError): boolean =>
  code === 'DISK_FAILED' || code === 'INTERNAL';

/**
 * Returns the error for a failed write of which some attempt may have been applied.
 * @param last the error of the last attempt
 */
export function toUnknownOutcome(name: string, last: RumeurError): RumeurError {
  if (last.code === 'OUTCOME_UNKNOWN' || DEFINITE_OUTCOMES.has(last.code)) return last;
  return new RumeurError('OUTCOME_UNKNOWN', `${name} may or may not have been applied: ${last.message}`, {
    hint: 'read the current state. In a leader bucket or with openShared, an idempotencyKey lets the client retry',
    cause: last,
  });
}
