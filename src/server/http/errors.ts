import { type ErrorBody, type ErrorCode, RumeurError } from '../../model/base/errors.js';

/** The HTTP status of each error code. */
export const HTTP_STATUSES: Readonly<Record<ErrorCode, number>> = {
  ARGUMENT_INVALID: 400,
  EVENT_UNKNOWN: 400,
  KEY_EMPTY: 400,
  KEY_INVALID: 400,
  KEY_TOO_LONG: 400,
  VALUE_INVALID: 400,
  VALUE_TOO_LARGE: 413,
  BATCH_TOO_LARGE: 413,
  NOT_FOUND: 404,
  EXISTS: 409,
  PRECONDITION_FAILED: 412,
  UNSUPPORTED_BY_POLICY: 422,
  SECURITY_DISABLED: 422,
  INVALID_STATE: 422,
  BUCKET_UNKNOWN: 404,
  BUCKET_EXISTS: 409,
  BUCKET_CONFLICT: 409,
  BUCKET_UNAVAILABLE: 503,
  CROSS_SHARD: 400,
  PEER_UNREACHABLE: 503,
  CLOSED: 503,
  PEER_REFUSED: 502,
  CLUSTER_MISMATCH: 502,
  PROTOCOL_MISMATCH: 502,
  CLOCK_DRIFT: 503,
  READ_ONLY: 503,
  DISK_FULL: 507,
  DISK_FAILED: 503,
  MEMORY_FULL: 507,
  OVERLOADED: 503,
  RATE_LIMITED: 429,
  IDEMPOTENCY_LIMIT: 429,
  WATCH_OVERFLOW: 503,
  CURSOR_EXPIRED: 410,
  // A 2xx status, because the write has been applied and continues to replicate.
  MESSAGES_LOST: 410,
  QUORUM_NOT_REACHED: 202,
  NOT_LEADER: 503,
  OUTCOME_UNKNOWN: 504,
  CONFIG_CHANGE_IN_PROGRESS: 503,
  CATCHING_UP: 503,
  SESSION_BEHIND: 503,
  SESSION_INVALID: 400,
  LOCKED: 423,
  LOCK_LOST: 410,
  KEY_LOCKED: 409,
  TRANSACTION_ABORTED: 409,
  TIMEOUT: 504,
  UNAUTHENTICATED: 401,
  FORBIDDEN: 403,
  BACKUP_INVALID: 400,
  BACKUP_TARGET_FAILED: 502,
  CONNECTOR_FENCED: 409,
  CONNECTOR_LOOP: 409,
  DRIVER_MISSING: 500,
  TARGET_FAILED: 502,
  TARGET_INVALID: 502,
  RECORD_REJECTED: 422,
  TRANSFORM_FAILED: 422,
  DEAD_LETTERS_FULL: 409,
  CONFIG_INVALID: 500,
  IN_USE: 503,
  INTERNAL: 500,
};

/** The JSON body of an HTTP error response. */
export interface HttpError extends Readonly<Omit<ErrorBody, 'message'>> {
  readonly error: string;
}

export function toHttpError(error: RumeurError): HttpError {
  const { message, ...rest } = error.toBody();
  // Clients written for the classic Raft exercise expect the leader fields at the top level.
  return { error: message, ...(error.code === 'NOT_LEADER' ? error.details : {}), ...rest };
}

/** Converts any error thrown while handling a request to a `RumeurError`. */
export function normalizeError(thrown: unknown): RumeurError {
  const isRumeurError = thrown instanceof RumeurError;
  const cause = isRumeurError ? thrown.cause : thrown;
  if (cause instanceof SyntaxError && (!isRumeurError || thrown.code === 'VALUE_INVALID')) {
    const hint = `${cause.message}. To store a string, put it in double quotes or send it with content-type: text/plain`;
    return new RumeurError('VALUE_INVALID', 'Invalid JSON', { hint, cause: thrown });
  }
  return isRumeurError ? thrown : fromFrameworkError(thrown);
}

function fromFrameworkError(thrown: unknown): RumeurError {
  const { code, statusCode = 500, message } = thrown as Error & { code?: string; statusCode?: number };
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE') {
    return new RumeurError('VALUE_TOO_LARGE', 'the request body exceeds the size limit', {
      hint: 'split the data across several keys, or raise limits.valueBytes on every peer',
      cause: thrown,
    });
  }
  if (code === 'FST_ERR_BAD_URL' || thrown instanceof URIError) {
    return new RumeurError('KEY_INVALID', 'the path is not percent-encoded UTF-8', {
      hint: 'encode the key with encodeURIComponent; a percent sign is %25',
      cause: thrown,
    });
  }
  return new RumeurError(statusCode < 500 ? 'ARGUMENT_INVALID' : 'INTERNAL', message, { cause: thrown });
}
