/** Converts the failures of socket.io-client, and the error bodies that a peer sends, to `RumeurError`. */
import { ERROR_CODES, RumeurError } from '../model/base/errors.js';

/** Hints that replace the library's, for a program with other options, such as the CLI. */
export interface Hints {
  /** The peer rejects the token, or needs one. */
  readonly token?: string;
  /** A secure peer refuses a connection without TLS. */
  readonly tls?: string;
  readonly connectTimeout?: string;
  readonly replyTimeout?: string;
}

/** What socket.io-client adds to a `connect_error`. It is not typed there, as it depends on the transport. */
interface ConnectFailure extends Error {
  /** The error body from the peer's middleware. */
  readonly data?: unknown;
  readonly description?: { readonly error?: { readonly code?: string } } | number;
  readonly context?: {
    readonly status?: number;
    readonly responseText?: string;
    readonly statusText?: { readonly code?: string };
  };
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the host name cannot be resolved now',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  HPE_INVALID_CONSTANT: 'the server is not a Rumeur peer',
};

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** A code that this version does not know becomes `INTERNAL` and keeps its message. */
export function parseErrorBody(body: unknown, hints: Hints): RumeurError {
  if (!isRecord(body)) return new RumeurError('PEER_REFUSED', 'the peer refused without a reason');
  const { code, message, details } = body;
  const hint = (code === 'UNAUTHENTICATED' ? hints.token : undefined) ?? body['hint'];
  return new RumeurError(ERROR_CODES.find((known) => known === code) ?? 'INTERNAL', String(message), {
    ...(typeof hint === 'string' && { hint }),
    ...(isRecord(details) && { details }),
  });
}

export function toConnectError(url: string, failure: ConnectFailure, hints: Hints): RumeurError {
  if (failure.data !== undefined) return parseErrorBody(failure.data, hints);
  const { description, context: { status = 0, responseText = '', statusText } = {} } = failure;
  const cause = (typeof description === 'object' ? description.error : undefined) ?? statusText;
  // An HTTP agent that verifies the peer rejects with its own error.
  if (cause instanceof RumeurError) return cause;
  const code = cause?.code;
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG')
    return unreachable(url, 'the server does not speak TLS', {
      hint: 'check the port; a peer with security off accepts neither tokens nor invitations, and a change of security.mode needs a restart',
    });
  if (code !== undefined && /CERT|_SIGNATURE/.test(code))
    return new RumeurError('PEER_REFUSED', `the certificate of ${url} is not trusted (${code})`, {
      hint: "pass the peer's certificate or its CA as tls.ca, and use a host name that the certificate lists",
    });
  if (status > 0) return toHttpError(url, status, responseText, hints);
  if (failure.message === 'timeout') return unanswered(url, 'in time', hints);
  return unreachable(url, REASONS[code ?? failure.message] ?? code ?? failure.message, {
    details: { absent: code === 'ECONNREFUSED' },
  });
}

function toHttpError(url: string, status: number, body: string, hints: Hints): RumeurError {
  if (status === 429)
    return new RumeurError('RATE_LIMITED', `${url} has had too many attempts from this address`, {
      hint: 'wait a few seconds',
    });
  if (status !== 403) return unreachable(url, `the server is not a Rumeur peer (HTTP ${status})`);
  // Engine.IO's own refusal, as opposed to that of the peer's host and TLS checks.
  if (body.startsWith('{"code":4'))
    return new RumeurError('OVERLOADED', `${url} is stopping, or has too many clients`, {
      hint: 'try again later, or use another peer',
    });
  if (body.includes('is not encrypted'))
    return new RumeurError(
      'FORBIDDEN',
      `${url} requires security, and answers other machines only within TLS`,
      {
        hint: url.startsWith('https:')
          ? 'name its proxy in "trustedProxies", and have that send X-Forwarded-Proto and X-Forwarded-For'
          : (hints.tls ?? 'connect with https://, a token and tls.ca'),
      },
    );
  return new RumeurError('FORBIDDEN', `${url} does not accept this host name`, {
    hint: 'use an address of the peer, or add the host name to allowedHosts in its config',
  });
}

const unreachable = (url: string, why: string, more?: ConstructorParameters<typeof RumeurError>[2]) =>
  new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: ${why}`, more);

/** The host neither accepted nor refused the connection, so the peer may be running. */
export const unanswered = (url: string, when: string, hints: Hints): RumeurError =>
  unreachable(url, `no answer ${when}`, {
    hint: hints.connectTimeout ?? 'it may be stopped, very busy or behind a firewall; timeoutMs waits longer',
  });
