/** Why a link ended. Fixed texts: people search logs for them. The owner's own reasons join these. */
export const CLOSE_REASONS = {
  byPeer: 'closed by the other side',
  lost: 'connection lost',
  silent: 'no answer to pings',
  badMessage: 'bad message',
  tooLarge: 'message too large',
  tooSlow: 'the other side does not read',
  stopped: 'stopped',
} as const;

/** Why a dial came to nothing. */
export const DIAL_FAILURES = {
  refused: 'refused: nothing listens there',
  nameUnknown: 'host name not found',
  unreachable: 'host unreachable',
  timeout: 'timed out',
  hungUp: 'closed before it answered',
  forbidden:
    'forbidden: its guard refused us (403); add the name by which we call it to its allowedHosts, or set its advertise to that address',
  securityRequired:
    'its cluster requires security (426): set security.mode to "required" here, and join by an invitation',
  notReady: 'not ready: it starts, stops or waits for its disk (503)',
  notAPeer: 'not a Rumeur peer',
  tooManyLinks: 'too many links',
  certificate: 'certificate not accepted',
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

/**
 * Puts what socket.io-client reports into words. The cause lies under `description.error`: its transport
 * error wraps ws's event, which wraps the error of the system.
 */
export function describeDialFailure(reported: unknown): string {
  const cause = findRootCause(reported);
  const code = getStringField(cause, 'code');
  const bySystem = BY_SYSTEM_CODE.get(code);
  if (bySystem !== undefined) return bySystem;
  if (CERTIFICATE_ERROR_CODE.test(code)) return DIAL_FAILURES.certificate;
  const message = getStringField(cause, 'message');
  if (message === DIAL_FAILURES.tooManyLinks) return message;
  // Ws tells the status of a refused upgrade in the message only.
  if (message.endsWith('server response: 403')) return DIAL_FAILURES.forbidden;
  if (message.endsWith('server response: 426')) return DIAL_FAILURES.securityRequired;
  if (message.endsWith('server response: 503')) return DIAL_FAILURES.notReady;
  return DIAL_FAILURES.notAPeer;
}

/** Puts Socket.IO's reason for the end of a conversation into words. */
export function describeDisconnect(reason: string, details: unknown): string {
  const text = getStringField(findRootCause(details), 'message');
  if (/max payload/i.test(text)) return CLOSE_REASONS.tooLarge;
  // Engine.IO's client calls a packet that it cannot read a server error.
  if (/invalid|server error/i.test(text) || reason === 'parse error') return CLOSE_REASONS.badMessage;
  if (reason === 'ping timeout') return CLOSE_REASONS.silent;
  return reason === 'transport error' ? CLOSE_REASONS.lost : CLOSE_REASONS.byPeer;
}

/** Puts WebSocket's close code into words. */
export function describeCloseCode(code: number): string {
  if (code === 1006) return CLOSE_REASONS.lost;
  return code === 1009 ? CLOSE_REASONS.tooLarge : CLOSE_REASONS.byPeer;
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
