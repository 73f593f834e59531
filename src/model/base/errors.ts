/**
 * All error codes used by the CLI, the Socket.IO events and the library. The codes are a stable part of the
 * public API, but the messages may change.
 */
export const ERROR_CODES = [
  'ARGUMENT_INVALID',
  'EVENT_UNKNOWN',
  'KEY_EMPTY',
  'KEY_INVALID',
  'KEY_TOO_LONG',
  'VALUE_INVALID',
  'VALUE_TOO_LARGE',
  'BATCH_TOO_LARGE',
  'NOT_FOUND',
  'EXISTS',
  'PRECONDITION_FAILED',
  'UNSUPPORTED_BY_POLICY',
  'SECURITY_DISABLED',
  'INVALID_STATE',
  'BUCKET_UNKNOWN',
  'BUCKET_EXISTS',
  'BUCKET_CONFLICT',
  'BUCKET_UNAVAILABLE',
  'CROSS_SHARD',
  'PEER_UNREACHABLE',
  'CLOSED',
  'PEER_REFUSED',
  'CLUSTER_MISMATCH',
  'PROTOCOL_MISMATCH',
  'CLOCK_DRIFT',
  'READ_ONLY',
  'DISK_FULL',
  'DISK_FAILED',
  'MEMORY_FULL',
  'OVERLOADED',
  'RATE_LIMITED',
  'IDEMPOTENCY_LIMIT',
  'WATCH_OVERFLOW',
  'CURSOR_EXPIRED',
  'MESSAGES_LOST',
  'QUORUM_NOT_REACHED',
  'NOT_LEADER',
  'OUTCOME_UNKNOWN',
  'CONFIG_CHANGE_IN_PROGRESS',
  'CATCHING_UP',
  'SESSION_BEHIND',
  'SESSION_INVALID',
  'LOCKED',
  'LOCK_LOST',
  'KEY_LOCKED',
  'TRANSACTION_ABORTED',
  'TIMEOUT',
  'UNAUTHENTICATED',
  'FORBIDDEN',
  'BACKUP_INVALID',
  'BACKUP_TARGET_FAILED',
  'CONNECTOR_FENCED',
  'CONNECTOR_LOOP',
  'DRIVER_MISSING',
  'TARGET_FAILED',
  'TARGET_INVALID',
  'RECORD_REJECTED',
  'TRANSFORM_FAILED',
  'DEAD_LETTERS_FULL',
  'CONFIG_INVALID',
  'IN_USE',
  'INTERNAL',
] as const;

/** A stable error code. docs/reference/errors.md explains how to handle each code. */
export type ErrorCode = (typeof ERROR_CODES)[number];

/** Temporary failures: the same request may succeed later. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set([
  'OVERLOADED',
  'RATE_LIMITED',
  'IDEMPOTENCY_LIMIT',
  'DISK_FULL',
  'DISK_FAILED',
  'MEMORY_FULL',
  'IN_USE',
  'NOT_LEADER',
  'CONFIG_CHANGE_IN_PROGRESS',
  'CATCHING_UP',
  'SESSION_BEHIND',
  'BUCKET_UNAVAILABLE',
  'KEY_LOCKED',
  'TRANSACTION_ABORTED',
]);

/** An error as it is sent to a remote client. `hint` suggests a fix. */
export interface ErrorBody {
  code: ErrorCode;
  message: string;
  hint?: string;
  /** Present if the same request may succeed later, on this peer or another. */
  retryable?: true;
  /** Structured data with stable field names. */
  details?: Readonly<Record<string, unknown>>;
}

/** The error type of Rumeur. It has a stable `code`, a `message`, and often a `hint` that suggests a fix. */
export class RumeurError extends Error {
  readonly code: ErrorCode;
  readonly hint: string | undefined;
  /** Structured data with stable field names. docs/reference/errors.md lists the fields of each code. */
  readonly details: ErrorBody['details'];

  constructor(
    code: ErrorCode,
    message: string,
    options: { hint?: string; cause?: unknown; details?: ErrorBody['details'] } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'RumeurError';
    this.code = code;
    this.hint = options.hint;
    this.details = options.details;
  }

  /**
   * Whether the same request may succeed later. True for `OVERLOADED`, `RATE_LIMITED`,
   * `IDEMPOTENCY_LIMIT`, `DISK_FULL`, `DISK_FAILED`, `MEMORY_FULL`, `IN_USE`, `NOT_LEADER`,
   * `CONFIG_CHANGE_IN_PROGRESS`, `CATCHING_UP`, `SESSION_BEHIND`, `BUCKET_UNAVAILABLE`, `KEY_LOCKED`,
   * `TRANSACTION_ABORTED`.
   */
  get retryable(): boolean {
    return RETRYABLE.has(this.code);
  }

  /** Serialises the error for a remote client. The code `CLOSED` is sent as `PEER_UNREACHABLE`. */
  toBody(): ErrorBody {
    return {
      code: this.code === 'CLOSED' ? 'PEER_UNREACHABLE' : this.code,
      message: this.message,
      ...(this.hint === undefined ? {} : { hint: this.hint }),
      ...(this.retryable ? { retryable: true } : {}),
      ...(this.details ? { details: this.details } : {}),
    };
  }
}

/**
 * Converts a thrown value to a `RumeurError`. Errors of other types get the code `INTERNAL`, and the original
 * error becomes the `cause`.
 */
export function toRumeurError(thrown: unknown): RumeurError {
  if (thrown instanceof RumeurError) return thrown;
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return new RumeurError('INTERNAL', message, { cause: thrown });
}

/** Throws if an internal invariant is violated. Use it for bugs, never to validate input. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${message}`);
}
