import { RumeurError } from '../model/base/errors.ts';
import { HTTP_STATUS } from '../model/base/http-status.ts';
import {
  createDialFailure,
  DIAL_CODES,
  type DialCode,
  type DialFailure,
} from '../model/links/dial-failures.ts';
import { BAD_PACKET_CODE, findRootCause } from './engine-internals.ts';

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

const BY_SYSTEM_CODE: ReadonlyMap<string, DialCode> = new Map([
  ['ECONNREFUSED', 'refused'],
  ['ENOTFOUND', 'nameUnknown'],
  ['EAI_AGAIN', 'nameUnknown'],
  ['EHOSTUNREACH', 'unreachable'],
  ['ENETUNREACH', 'unreachable'],
  ['EADDRNOTAVAIL', 'unreachable'],
  ['ETIMEDOUT', 'timeout'],
  ['ECONNRESET', 'hungUp'],
  ['EPIPE', 'hungUp'],
]);
const BY_HTTP_STATUS: ReadonlyMap<unknown, DialCode> = new Map([
  [HTTP_STATUS.forbidden, 'forbidden'],
  [HTTP_STATUS.upgradeRequired, 'securityRequired'],
  [HTTP_STATUS.serviceUnavailable, 'notReady'],
]);
/** The keys are values of `details.refused`, which an error of the secure handshake has. */
const BY_REFUSAL: ReadonlyMap<unknown, DialCode> = new Map([
  ['stranger', 'notMembers'],
  ['cluster', 'otherClusterName'],
  ['full', 'clusterFull'],
]);
const CERTIFICATE_ERROR_CODE = /^(CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_|ERR_TLS_)/;

// WebSocket close codes (RFC 6455, section 7.4.1).
const ABNORMAL_CLOSURE = 1006;
const MESSAGE_TOO_BIG = 1009;

/** Classifies the error of a dial. */
export function describeDialFailure(reported: unknown): DialFailure {
  if (reported instanceof RumeurError) return describeSecureDialFailure(reported);
  const code = getStringField(findRootCause(reported), 'code');
  const bySystem = BY_SYSTEM_CODE.get(code);
  if (bySystem !== undefined) return createDialFailure(bySystem);
  if (CERTIFICATE_ERROR_CODE.test(code)) return createDialFailure('certificate');
  const sentCode = getStringField(getField(reported, 'data'), 'dialCode');
  return createDialFailure(sentCode === 'tooManyLinks' ? sentCode : 'notAPeer');
}

function describeSecureDialFailure({ message: reason, details = {} }: RumeurError): DialFailure {
  const dialCode = DIAL_CODES.find((code) => code === details['dialCode']);
  if (dialCode) return { reason, dialCode };
  const { refused } = details;
  // A refused upgrade precedes the handshake.
  if (refused === undefined || refused === 'upgrade') return { reason };
  return { reason, dialCode: BY_REFUSAL.get(refused) ?? 'handshakeRefused' };
}

/** Classifies an HTTP response to the request for a WebSocket. */
export const describeRefusedUpgrade = (status: number | undefined): DialFailure =>
  createDialFailure(BY_HTTP_STATUS.get(status) ?? 'notAPeer');

/** Converts an error of the `ws` package to a close reason, if the other side has broken the protocol. */
export function describeWebSocketError(error: Error): string | undefined {
  const code = getStringField(error, 'code');
  if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') return CLOSE_REASONS.tooLarge;
  return code.startsWith('WS_ERR_') ? CLOSE_REASONS.badMessage : undefined;
}

/** Converts a Socket.IO disconnect reason to a close reason. */
export function describeDisconnect(reason: string, details: unknown): string {
  const code = getStringField(findRootCause(details), 'code');
  if (code === BAD_PACKET_CODE || reason === 'parse error') return CLOSE_REASONS.badMessage;
  if (reason === 'ping timeout') return CLOSE_REASONS.silent;
  return reason === 'transport error' ? CLOSE_REASONS.lost : CLOSE_REASONS.byPeer;
}

/** Converts a WebSocket close code to a close reason. */
export function describeCloseCode(code: number): string {
  if (code === ABNORMAL_CLOSURE) return CLOSE_REASONS.lost;
  return code === MESSAGE_TOO_BIG ? CLOSE_REASONS.tooLarge : CLOSE_REASONS.byPeer;
}

function getStringField(value: unknown, key: string): string {
  const found = getField(value, key);
  return typeof found === 'string' ? found : '';
}

const getField = (value: unknown, key: string): unknown =>
  typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>)[key] : undefined;
