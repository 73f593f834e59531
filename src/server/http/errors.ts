import { type ErrorBody, RumeurError } from '../../model/base/errors.js';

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
