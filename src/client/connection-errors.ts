/**
 * Converts two kinds of error to `RumeurError`: failures of socket.io-client, and error bodies sent by a
 * peer.
 */
import { ERROR_CODES, RumeurError } from '../model/base/errors.js';

/** Overrides for the library's hints. The CLI uses them, because its options have different names. */
export interface Hints {
  /** The hint for when the peer rejects the token, or requires a token. */
  readonly token?: string;
  /** The hint to show when a secure peer refuses a connection because it does not use TLS. */
  readonly tls?: string;
  readonly connectTimeout?: string;
  readonly replyTimeout?: string;
}

/**
 * The fields that socket.io-client adds to a `connect_error`. They are untyped and depend on the transport.
 */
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
  EAI_AGAIN: 'temporary failure in name resolution',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  HPE_INVALID_CONSTANT: 'the server is not a Rumeur peer',
};

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/**
 * Converts an error body from a peer to a `RumeurError`. An unknown code becomes `INTERNAL`, with the
 * original message.
 */
export function parseErrorBody(body: unknown, hints: Hints): RumeurError {
  if (!isRecord(body))
    return new RumeurError('PEER_REFUSED', 'the peer refused the request without giving a reason');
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
  // If a custom HTTP agent fails to verify the peer's identity, its error is already a `RumeurError`.
  if (cause instanceof RumeurError) return cause;
  const code = cause?.code;
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG')
    return createUnreachableError(url, 'the server does not support TLS', {
      hint: 'check the port. A peer with security off accepts no tokens or invitations: change its security.mode',
    });
  if (code !== undefined && /CERT|_SIGNATURE/.test(code))
    return new RumeurError('PEER_REFUSED', `the certificate of ${url} is not trusted (${code})`, {
      hint: 'pass tls: trustFingerprint(...) from rumeur/tls, or pass a CA as tls.ca and use a host name that the certificate lists',
    });
  if (status > 0) return toHttpError(url, status, responseText, hints);
  if (failure.message === 'timeout') return createNoResponseError(url, 'in time', hints);
  return createUnreachableError(url, REASONS[code ?? failure.message] ?? code ?? failure.message, {
    details: { absent: code === 'ECONNREFUSED' },
  });
}

function toHttpError(url: string, status: number, body: string, hints: Hints): RumeurError {
  if (status === 429)
    return new RumeurError(
      'RATE_LIMITED',
      `${url} has received too many connection attempts from this address`,
      {
        hint: 'wait a few seconds',
      },
    );
  if (status !== 403) return createUnreachableError(url, `the server is not a Rumeur peer (HTTP ${status})`);
  // This body means that Engine.IO itself refused the request. The peer's own host and TLS checks respond
  // with different bodies.
  if (body.startsWith('{"code":4'))
    return new RumeurError('OVERLOADED', `${url} is stopping, or has too many clients`, {
      hint: 'try again later, or use another peer',
    });
  if (body.includes('is not encrypted'))
    return new RumeurError('FORBIDDEN', `${url} is a secure peer, and accepts remote clients only over TLS`, {
      hint: url.startsWith('https:')
        ? 'add the proxy to the peer\'s "trustedProxies", and make the proxy send X-Forwarded-Proto and X-Forwarded-For'
        : (hints.tls ?? 'connect with https://, a token and tls.ca'),
    });
  return new RumeurError('FORBIDDEN', `${url} does not accept this host name`, {
    hint: 'use an address of the peer, or add the host name to allowedHosts in its config',
  });
}

const createUnreachableError = (
  url: string,
  reason: string,
  more?: ConstructorParameters<typeof RumeurError>[2],
) => new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: ${reason}`, more);

/**
 * Creates the error for a connection attempt that timed out. The host neither accepted nor refused the
 * connection, so the peer may still be running.
 */
export const createNoResponseError = (url: string, when: string, hints: Hints): RumeurError =>
  createUnreachableError(url, `no response ${when}`, {
    hint:
      hints.connectTimeout ??
      'the peer may be stopped, overloaded or behind a firewall. To wait longer, raise the "timeoutMs" option',
  });
