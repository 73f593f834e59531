import type { ErrorBody } from '../../model/base/errors.js';
import type { ConnectFailure } from './client-platform.js';

/** What is known about a failed attempt to connect. */
export interface FailedAttempt {
  readonly url: string;
  /** The code of the system error, if the platform reveals it. */
  readonly code?: string | undefined;
  /** The error of a custom HTTP agent that failed to verify the peer's identity. */
  readonly agentError?: ErrorBody | undefined;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  readonly body: string;
  /** Replaces the hint for a peer that requires TLS. */
  readonly tlsHint?: string | undefined;
}

export function toFailedAttempt(url: string, failure: ConnectFailure, tlsHint?: string): FailedAttempt {
  const { description, context = {} } = failure;
  const { status = 0, responseText = '', statusText: pollingError } = context;
  const webSocketError = typeof description === 'object' ? description.error : undefined;
  const cause = webSocketError ?? pollingError;
  const agentError = cause?.name === 'RumeurError' ? (cause as ErrorBody) : undefined;
  return { url, code: cause?.code, agentError, status, body: responseText, tlsHint };
}
