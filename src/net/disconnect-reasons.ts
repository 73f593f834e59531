import { DIAL_FAILURES } from '../model/links/dial-failures.js';

/** Why the transport closed a link. Keep the texts stable, because operators search logs for them. */
export const CLOSE_REASONS = {
  byPeer: 'closed by the other side',
  lost: 'connection lost',
  silent: 'no response to pings',
  badMessage: 'bad message',
  tooLarge: 'message too large',
  tooSlow: 'the other side is not reading',
  stopped: 'stopped',
} as const;

const BY_SYSTEM_CODE: ReadonlyMap<string, string> = new Map([
  ['ECONNREFUSED', DIAL_FAILURES.refused],
  ['ENOTFOUND', DIAL_FAILURES.nameUnknown],
  ['EAI_AGAIN', DIAL_FAILURES.nameUnknown],
  ['EHOSTUNREACH', DIAL_FAILURES.unreachable],
  ['ENETUNREACH', DIAL_FAILURES.unreachable],
  ['EADDRNOTAVAIL', DIAL_FAILURES.unreachable],
  ['ETIMEDOUT', DIAL_FAILURES.timeout],
  ['ECONNRESET', DIAL_FAILURES.hungUp],
  ['EPIPE', DIAL_FAILURES.hungUp],
]);
const CERTIFICATE_ERROR_CODE = /^(CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_|ERR_TLS_)/;

// WebSocket close codes (RFC 6455, section 7.4.1).
const ABNORMAL_CLOSURE = 1006;
const MESSAGE_TOO_BIG = 1009;

/**
 * Converts a socket.io-client error to a dial failure text. The root cause is nested in `description.error`,
 * because the transport error wraps an event from the `ws` package, which in turn wraps the system error.
 */
export function describeDialFailure(reported: unknown): string {
  const cause = findRootCause(reported);
  const code = getStringField(cause, 'code');
  const bySystem = BY_SYSTEM_CODE.get(code);
  if (bySystem !== undefined) return bySystem;
  if (CERTIFICATE_ERROR_CODE.test(code)) return DIAL_FAILURES.certificate;
  const message = getStringField(cause, 'message');
  if (message === DIAL_FAILURES.tooManyLinks) return message;
  // The `ws` package reports the HTTP status of a refused upgrade only in the error message.
  if (message.endsWith('server response: 403')) return DIAL_FAILURES.forbidden;
  if (message.endsWith('server response: 426')) return DIAL_FAILURES.securityRequired;
  if (message.endsWith('server response: 503')) return DIAL_FAILURES.notReady;
  return DIAL_FAILURES.notAPeer;
}

/** Converts a Socket.IO disconnect reason to a close reason. */
export function describeDisconnect(reason: string, details: unknown): string {
  const text = getStringField(findRootCause(details), 'message');
  if (/max payload/i.test(text)) return CLOSE_REASONS.tooLarge;
  // The Engine.IO client reports an unreadable packet as a server error.
  if (/invalid|server error/i.test(text) || reason === 'parse error') return CLOSE_REASONS.badMessage;
  if (reason === 'ping timeout') return CLOSE_REASONS.silent;
  return reason === 'transport error' ? CLOSE_REASONS.lost : CLOSE_REASONS.byPeer;
}

/** Converts a WebSocket close code to a close reason. */
export function describeCloseCode(code: number): string {
  if (code === ABNORMAL_CLOSURE) return CLOSE_REASONS.lost;
  return code === MESSAGE_TOO_BIG ? CLOSE_REASONS.tooLarge : CLOSE_REASONS.byPeer;
}

function findRootCause(error: unknown): unknown {
  for (const key of ['description', 'error']) {
    const inner = getField(error, key);
    if (typeof inner === 'object' && inner !== null) return findRootCause(inner);
  }
  return error;
}

function getStringField(value: unknown, key: string): string {
  const found = getField(value, key);
  return typeof found === 'string' ? found : '';
}

const getField = (value: unknown, key: string): unknown =>
  typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>)[key] : undefined;
