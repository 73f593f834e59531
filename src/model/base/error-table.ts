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
  readonly exitCode: number;
  readonly httpStatus: number;
  /** The cause is temporary, so the same request may succeed later. */
  readonly retryable?: true;
  /**
   * The write may have been applied despite the error. Any other code proves that the failed step wrote
   * nothing. An operation of several steps, such as a bulk delete, may have completed its earlier steps.
   */
  readonly mayHaveWritten?: true;
}

const TRAITS_BY_CODE = {
  ARGUMENT_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  EVENT_UNKNOWN: { httpStatus: 400, exitCode: EXIT_USAGE },
  KEY_EMPTY: { httpStatus: 400, exitCode: EXIT_USAGE },
  KEY_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  KEY_TOO_LONG: { httpStatus: 400, exitCode: EXIT_REFUSED },
  VALUE_INVALID: { httpStatus: 400, exitCode: EXIT_USAGE },
  VALUE_TOO_LARGE: { httpStatus: 413, exitCode: EXIT_REFUSED },
  BATCH_TOO_LARGE: { httpStatus: 413, exitCode: EXIT_REFUSED },
  NOT_FOUND: { httpStatus: 404, exitCode: EXIT_NOT_FOUND },
  EXISTS: { httpStatus: 409, exitCode: EXIT_REFUSED },
  PRECONDITION_FAILED: { httpStatus: 412, exitCode: EXIT_REFUSED },
  UNSUPPORTED_BY_POLICY: { httpStatus: 422, exitCode: EXIT_REFUSED },
  SECURITY_DISABLED: { httpStatus: 422, exitCode: EXIT_REFUSED },
  INVALID_STATE: { httpStatus: 422, exitCode: EXIT_REFUSED },
  BUCKET_UNKNOWN: { httpStatus: 404, exitCode: EXIT_USAGE },
  BUCKET_EXISTS: { httpStatus: 409, exitCode: EXIT_REFUSED },
  BUCKET_CONFLICT: { httpStatus: 409, exitCode: EXIT_REFUSED },
  BUCKET_UNAVAILABLE: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  CROSS_SHARD: { httpStatus: 400, exitCode: EXIT_REFUSED },
  PEER_UNREACHABLE: { httpStatus: 503, exitCode: EXIT_UNREACHABLE, mayHaveWritten: true },
  CLOSED: { httpStatus: 503, exitCode: EXIT_UNREACHABLE, mayHaveWritten: true },
  PEER_REFUSED: { httpStatus: 502, exitCode: EXIT_REFUSED },
  CLUSTER_MISMATCH: { httpStatus: 502, exitCode: EXIT_REFUSED },
  PROTOCOL_MISMATCH: { httpStatus: 502, exitCode: EXIT_REFUSED },
  CLOCK_DRIFT: { httpStatus: 503, exitCode: EXIT_REFUSED },
  READ_ONLY: { httpStatus: 503, exitCode: EXIT_REFUSED },
  DISK_FULL: { httpStatus: 507, exitCode: EXIT_REFUSED, retryable: true, mayHaveWritten: true },
  DISK_FAILED: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true, mayHaveWritten: true },
  MEMORY_FULL: { httpStatus: 507, exitCode: EXIT_REFUSED, retryable: true },
  OVERLOADED: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  LIMIT_REACHED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  RATE_LIMITED: { httpStatus: 429, exitCode: EXIT_REFUSED, retryable: true },
  IDEMPOTENCY_LIMIT: { httpStatus: 429, exitCode: EXIT_REFUSED, retryable: true },
  WATCH_OVERFLOW: { httpStatus: 503, exitCode: EXIT_REFUSED },
  CURSOR_EXPIRED: { httpStatus: 410, exitCode: EXIT_REFUSED },
  MESSAGES_LOST: { httpStatus: 410, exitCode: EXIT_REFUSED },
  // A 2xx status, because the write has been applied and continues to replicate.
  QUORUM_NOT_REACHED: { httpStatus: 202, exitCode: EXIT_TIMED_OUT, mayHaveWritten: true },
  NOT_LEADER: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  OUTCOME_UNKNOWN: { httpStatus: 504, exitCode: EXIT_TIMED_OUT, mayHaveWritten: true },
  CONFIG_CHANGE_IN_PROGRESS: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  CATCHING_UP: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  SESSION_BEHIND: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true },
  SESSION_INVALID: { httpStatus: 400, exitCode: EXIT_REFUSED },
  LOCKED: { httpStatus: 423, exitCode: EXIT_REFUSED },
  LOCK_LOST: { httpStatus: 410, exitCode: EXIT_REFUSED },
  KEY_LOCKED: { httpStatus: 409, exitCode: EXIT_REFUSED, retryable: true },
  TRANSACTION_ABORTED: { httpStatus: 409, exitCode: EXIT_REFUSED, retryable: true },
  TIMEOUT: { httpStatus: 504, exitCode: EXIT_TIMED_OUT, mayHaveWritten: true },
  UNAUTHENTICATED: { httpStatus: 401, exitCode: EXIT_REFUSED },
  FORBIDDEN: { httpStatus: 403, exitCode: EXIT_REFUSED },
  BACKUP_INVALID: { httpStatus: 400, exitCode: EXIT_REFUSED },
  BACKUP_TARGET_FAILED: { httpStatus: 502, exitCode: EXIT_REFUSED },
  CONNECTOR_FENCED: { httpStatus: 409, exitCode: EXIT_REFUSED },
  CONNECTOR_LOOP: { httpStatus: 409, exitCode: EXIT_REFUSED },
  DRIVER_MISSING: { httpStatus: 500, exitCode: EXIT_REFUSED },
  TARGET_FAILED: { httpStatus: 502, exitCode: EXIT_REFUSED },
  TARGET_INVALID: { httpStatus: 502, exitCode: EXIT_REFUSED },
  RECORD_REJECTED: { httpStatus: 422, exitCode: EXIT_REFUSED },
  TRANSFORM_FAILED: { httpStatus: 422, exitCode: EXIT_REFUSED },
  DEAD_LETTERS_FULL: { httpStatus: 409, exitCode: EXIT_REFUSED },
  CONFIG_INVALID: { httpStatus: 500, exitCode: EXIT_USAGE },
  IN_USE: { httpStatus: 503, exitCode: EXIT_REFUSED, retryable: true, mayHaveWritten: true },
  INTERNAL: { httpStatus: 500, exitCode: EXIT_REFUSED, mayHaveWritten: true },
} satisfies Record<string, ErrorTraits>;

/** A stable error code. docs/reference/errors.md explains how to handle each code. */
export type ErrorCode = keyof typeof TRAITS_BY_CODE;

export const ERROR_TABLE: Readonly<Record<ErrorCode, ErrorTraits>> = TRAITS_BY_CODE;
