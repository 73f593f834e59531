/**
 * Converts two kinds of error to `RumeurError`: failures of socket.io-client, and error bodies sent by a
 * peer.
 */
import { ERROR_CODES, RumeurError } from '../model/base/errors.ts';
import type { ClientPlatform } from './platform/client-platform.ts';
import { type ConnectFailure, toFailedAttempt } from './platform/socket-internals.ts';
import { isRecord } from '../model/base/is-json.ts';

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
 * Converts an error body from a peer to a `RumeurError`. An unknown code becomes `INTERNAL`, with the
 * original message.
 */
export function parseErrorBody(body: unknown, hints: Hints): RumeurError {
  if (!isRecord(body)) {
    return new RumeurError('PEER_REFUSED', 'the peer refused the request without a reason');
  }
  const { message, details } = body;
  const code = ERROR_CODES.find((candidate) => candidate === body['code']) ?? 'INTERNAL';
  let { hint } = body;
  if (code === 'UNAUTHENTICATED') hint = hints.token ?? hint;
  return new RumeurError(code, String(message), {
    hint: typeof hint === 'string' ? hint : undefined,
    details: isRecord(details) ? details : undefined,
  });
}

/** Whether an attempt to connect failed because the peer is down, starting or stopping. */
export const isPeerNotReady = ({ code }: RumeurError): boolean =>
  code === 'PEER_UNREACHABLE' || code === 'OVERLOADED' || code === 'CATCHING_UP';

export async function toConnectError(
  url: string,
  failure: ConnectFailure,
  hints: Hints,
  platform: ClientPlatform | undefined,
): Promise<RumeurError> {
  if (failure.data !== undefined) return parseErrorBody(failure.data, hints);
  if (!platform) return createUnreachableError(url, 'the connection failed');
  const attempt = toFailedAttempt(url, failure, hints.tls);
  return parseErrorBody(await platform.explainFailure(attempt), hints);
}

export const createLostError = (url: string): RumeurError =>
  new RumeurError('PEER_UNREACHABLE', `lost the connection to ${url}`);

const createUnreachableError = (url: string, reason: string, hint?: string) =>
  new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: ${reason}`, { hint });

/**
 * Creates the error for a connection attempt that timed out. The host neither accepted nor refused the
 * connection, so the peer may still be running.
 */
export const createNoResponseError = (url: string, timeoutMs: number, hints: Hints): RumeurError =>
  createUnreachableError(
    url,
    `no response within ${timeoutMs} ms`,
    hints.connectTimeout ??
      'the peer may be stopped, overloaded or behind a firewall. To wait longer, raise the "timeoutMs" option',
  );
