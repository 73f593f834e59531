import { ERROR_TABLE, type ErrorCode } from './error-table.ts';

export type { ErrorCode };

export const ERROR_CODES = Object.keys(ERROR_TABLE) as readonly ErrorCode[];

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
    options: { hint?: string | undefined; cause?: unknown; details?: ErrorBody['details'] } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'RumeurError';
    this.code = code;
    this.hint = options.hint;
    this.details = options.details;
  }

  /** Whether the same request may succeed later. docs/reference/errors.md lists the retryable codes. */
  get retryable(): boolean {
    // JavaScript code, such as a custom sink, can create an error with a code of its own.
    return this.code in ERROR_TABLE && ERROR_TABLE[this.code].retryable === true;
  }

  /** Serialises the error for a remote client. The code `CLOSED` is sent as `PEER_UNREACHABLE`. */
  toBody(): ErrorBody {
    const code = this.code === 'CLOSED' ? 'PEER_UNREACHABLE' : this.code;
    const body: ErrorBody = { code, message: this.message };
    if (this.hint !== undefined) body.hint = this.hint;
    if (this.retryable) body.retryable = true;
    if (this.details) body.details = this.details;
    return body;
  }
}

export const invalidArgument = (message: string, hint?: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint });

/**
 * Converts a thrown value to a `RumeurError`. Errors of other types get the code `INTERNAL`, and the original
 * error becomes the `cause`.
 */
export function toRumeurError(thrown: unknown): RumeurError {
  if (thrown instanceof RumeurError) return thrown;
  // If every address of a name fails, Node.js throws an `AggregateError` with a code and no message.
  const reason = thrown instanceof Error ? thrown.message || (thrown as { code?: unknown }).code : thrown;
  return new RumeurError('INTERNAL', String(reason ?? thrown), { cause: thrown });
}

/** Throws if an internal invariant is violated. Use it for bugs, never to validate input. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${message}`);
}
