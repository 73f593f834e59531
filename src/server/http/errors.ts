import { type ErrorBody, RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';

/** The JSON body of an HTTP error response. */
export interface HttpError extends Readonly<Omit<ErrorBody, 'message'>> {
  readonly error: string;
}

export function toHttpError(error: RumeurError): HttpError {
  const { message, ...rest } = error.toBody();
  // Clients written for the classic Raft exercise expect the leader fields at the top level.
  const leaderFields = error.code === 'NOT_LEADER' ? error.details : undefined;
  return { error: message, ...leaderFields, ...rest };
}

/** Converts any error thrown while handling a request to a `RumeurError`. */
export function normalizeError(thrown: unknown): RumeurError {
  if (thrown instanceof SyntaxError) return invalidJsonError(thrown, thrown);
  if (!(thrown instanceof RumeurError)) return fromFrameworkError(thrown);
  const { code, cause } = thrown;
  if (code === 'VALUE_INVALID' && cause instanceof SyntaxError) return invalidJsonError(cause, thrown);
  return thrown;
}

function invalidJsonError({ message }: SyntaxError, cause: Error): RumeurError {
  const hint = `${message}. To store a string, put it in double quotes or send it with content-type: text/plain`;
  return new RumeurError('VALUE_INVALID', 'Invalid JSON', { hint, cause });
}

function fromFrameworkError(thrown: unknown): RumeurError {
  const { code, statusCode, message } = thrown as Error & { code?: string; statusCode?: number };
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE') {
    return new RumeurError('TOO_LARGE', 'the request body exceeds the size limit', {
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
  const isClientError = statusCode !== undefined && statusCode < HTTP_STATUS.internalServerError;
  if (isClientError) return new RumeurError('ARGUMENT_INVALID', message, { cause: thrown });
  return new RumeurError('INTERNAL', message, { cause: thrown });
}
