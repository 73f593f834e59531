/**
 * Every error code, and what it means for retries, HTTP and the command line. The codes, their HTTP statuses
 * and their exit codes are a stable part of the public API. The messages may change.
 */

export const EXIT_NOT_FOUND = 1;
export const EXIT_USAGE = 2;
export const EXIT_UNREACHABLE = 3;
export const EXIT_REFUSED = 4;
export const EXIT_TIMED_OUT = 5;

interface ErrorTraits {
  /** The cause is temporary, so the same request may succeed later. */
  readonly retryable?: true;
  /**
   * The write may have been applied despite the error. Any other code proves that the failed step wrote
   * nothing. An operation of several steps, such as a bulk delete, may have completed its earlier steps.
   */
  readonly mayHaveWritten?: true;
}

const TRAITS_BY_CODE = {
  ARGUMENT_INVALID: {},
  KEY_INVALID: {},
  VALUE_INVALID: {},
  TOO_LARGE: {},
  NOT_FOUND: {},
  EXISTS: {},
  PRECONDITION_FAILED: {},
  OUT_OF_BOUNDS: {},
  UNSUPPORTED_BY_POLICY: {},
  INVALID_STATE: {},
  BUCKET_UNKNOWN: {},
  BUCKET_CONFLICT: {},
  BUCKET_UNAVAILABLE: { retryable: true },
  CROSS_SHARD: {},
  PEER_UNREACHABLE: { mayHaveWritten: true },
  CLOSED: { mayHaveWritten: true },
  PEER_REFUSED: {},
  CLUSTER_MISMATCH: {},
  PROTOCOL_MISMATCH: {},
  CLOCK_DRIFT: {},
  READ_ONLY: {},
  DISK_FULL: { retryable: true, mayHaveWritten: true },
  DISK_FAILED: { retryable: true, mayHaveWritten: true },
  MEMORY_FULL: { retryable: true },
  OVERLOADED: { retryable: true },
  LIMIT_REACHED: {},
  RATE_LIMITED: { retryable: true },
  WATCH_OVERFLOW: {},
  CURSOR_EXPIRED: {},
  MESSAGES_LOST: {},
  QUORUM_NOT_REACHED: { mayHaveWritten: true },
  NOT_LEADER: { retryable: true },
  OUTCOME_UNKNOWN: { mayHaveWritten: true },
  CATCHING_UP: { retryable: true },
  SESSION_BEHIND: { retryable: true },
  SESSION_INVALID: {},
  LOCKED: {},
  LOCK_LOST: {},
  KEY_LOCKED: { retryable: true },
  TRANSACTION_ABORTED: { retryable: true },
  TIMEOUT: { mayHaveWritten: true },
  UNAUTHENTICATED: {},
  FORBIDDEN: {},
  BACKUP_INVALID: {},
  CONNECTOR_FENCED: {},
  TARGET_FAILED: {},
  TARGET_INVALID: {},
  RECORD_REJECTED: {},
  CONFIG_INVALID: {},
  IN_USE: { retryable: true, mayHaveWritten: true },
  INTERNAL: { mayHaveWritten: true },
} satisfies Record<string, ErrorTraits>;

/** A stable error code. docs/reference/errors.md explains how to handle each code. */
export type ErrorCode = keyof typeof TRAITS_BY_CODE;

export const ERROR_TABLE: Readonly<Record<ErrorCode, ErrorTraits>> = TRAITS_BY_CODE;

interface ErrorStatus {
  readonly httpStatus: number;
  readonly exitCode: number;
}

/** How the HTTP server and the CLI report each code. A browser bundle needs only `ERROR_TABLE`, and omits this. */
export const ERROR_STATUSES: Readonly<Record<ErrorCode, ErrorStatus>> = {
  ARGUMENT_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  KEY_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  VALUE_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  TOO_LARGE: { httpStatus: 413, exitCode: EXIT_REFUSED },
  NOT_FOUND: { httpStatus: 404, exitCode: EXIT_NOT_FOUND },
  EXISTS: { httpStatus: 409, exitCode: EXIT_REFUSED },
  PRECONDITION_FAILED: { httpStatus: 412, exitCode: EXIT_REFUSED },
  OUT_OF_BOUNDS: { httpStatus: 409, exitCode: EXIT_REFUSED },
  UNSUPPORTED_BY_POLICY: { httpStatus: 422, exitCode: EXIT_REFUSED },
  INVALID_STATE: { httpStatus: 422, exitCode: EXIT_REFUSED },
  BUCKET_UNKNOWN: { httpStatus: 404, exitCode: EXIT_USAGE },
  BUCKET_CONFLICT: { httpStatus: 409, exitCode: EXIT_REFUSED },
  BUCKET_UNAVAILABLE: { httpStatus: 503, exitCode: EXIT_REFUSED },
  CROSS_SHARD: { httpStatus: 400, exitCode: EXIT_REFUSED },
  PEER_UNREACHABLE: { httpStatus: 503, exitCode: EXIT_UNREACHABLE },
  CLOSED: { httpStatus: 503, exitCode: EXIT_UNREACHABLE },
  PEER_REFUSED: { httpStatus: 502, exitCode: EXIT_REFUSED },
  CLUSTER_MISMATCH: { httpStatus: 502, exitCode: EXIT_REFUSED },
  PROTOCOL_MISMATCH: { httpStatus: 502, exitCode: EXIT_REFUSED },
  CLOCK_DRIFT: { httpStatus: 503, exitCode: EXIT_REFUSED },
  READ_ONLY: { httpStatus: 503, exitCode: EXIT_REFUSED },
  DISK_FULL: { httpStatus: 507, exitCode: EXIT_REFUSED },
  DISK_FAILED: { httpStatus: 503, exitCode: EXIT_REFUSED },
  MEMORY_FULL: { httpStatus: 507, exitCode: EXIT_REFUSED },
  OVERLOADED: { httpStatus: 503, exitCode: EXIT_REFUSED },
  LIMIT_REACHED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  RATE_LIMITED: { httpStatus: 429, exitCode: EXIT_REFUSED },
  WATCH_OVERFLOW: { httpStatus: 503, exitCode: EXIT_REFUSED },
  CURSOR_EXPIRED: { httpStatus: 410, exitCode: EXIT_REFUSED },
  MESSAGES_LOST: { httpStatus: 410, exitCode: EXIT_REFUSED },
  // A 2xx status, because the write has been applied and continues to replicate.
  QUORUM_NOT_REACHED: { httpStatus: 202, exitCode: EXIT_TIMED_OUT },
  NOT_LEADER: { httpStatus: 503, exitCode: EXIT_REFUSED },
  OUTCOME_UNKNOWN: { httpStatus: 504, exitCode: EXIT_TIMED_OUT },
  CATCHING_UP: { httpStatus: 503, exitCode: EXIT_REFUSED },
  SESSION_BEHIND: { httpStatus: 503, exitCode: EXIT_REFUSED },
  SESSION_INVALID: { httpStatus: 400, exitCode: EXIT_REFUSED },
  LOCKED: { httpStatus: 423, exitCode: EXIT_REFUSED },
  LOCK_LOST: { httpStatus: 410, exitCode: EXIT_REFUSED },
  KEY_LOCKED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  TRANSACTION_ABORTED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  TIMEOUT: { httpStatus: 504, exitCode: EXIT_TIMED_OUT },
  UNAUTHENTICATED: { httpStatus: 401, exitCode: EXIT_REFUSED },
  FORBIDDEN: { httpStatus: 403, exitCode: EXIT_REFUSED },
  BACKUP_INVALID: { httpStatus: 400, exitCode: EXIT_REFUSED },
  CONNECTOR_FENCED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  TARGET_FAILED: { httpStatus: 502, exitCode: EXIT_REFUSED },
  TARGET_INVALID: { httpStatus: 502, exitCode: EXIT_REFUSED },
  RECORD_REJECTED: { httpStatus: 422, exitCode: EXIT_REFUSED },
  CONFIG_INVALID: { httpStatus: 500, exitCode: EXIT_USAGE },
  IN_USE: { httpStatus: 503, exitCode: EXIT_REFUSED },
  INTERNAL: { httpStatus: 500, exitCode: EXIT_REFUSED },
};
