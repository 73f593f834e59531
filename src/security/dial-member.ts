import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.ts';
import { HTTP_STATUS } from '../model/base/http-status.ts';
import {
  type PeerProfile,
  dial,
  type HeldInvitation,
  type HandshakeResult,
} from '../protocol/peer-authentication.ts';
import { PEERS_PATH, TLS_UPGRADE } from '../net/url-paths.ts';
import { DIAL_FAILURES } from '../model/links/dial-failures.ts';
import { describeDialFailure } from '../net/disconnect-reasons.ts';
import { runAuthHandshake, waitForEvent } from './auth-handshake.ts';
import type { Keyring } from './keyring.ts';
import { createDialOptions } from '../plumbing/host-lookup.ts';

export interface MemberDialOptions {
  readonly url: string;
  readonly profile: PeerProfile;
  /** Cancels the dial. It has no effect once the dial has succeeded. */
  readonly signal: AbortSignal;
  /** Called after the upgrade, the TLS handshake and the authentication. Together, they take six round trips. */
  readonly onStep?: (() => void) | undefined;
  readonly invited?: HeldInvitation;
}

/**
 * Opens an authenticated connection to a member. TLS is started by an HTTP upgrade (RFC 2817). The encryption
 * is therefore end-to-end through any proxy that forwards upgrades, and it also works on a shared HTTP
 * server.
 * @throws RumeurError `PEER_UNREACHABLE` or a handshake error; `details.refused` is set if the server
 *   responded with a refusal
 */
export async function dialMember(
  keyring: Keyring,
  { url, profile, signal, onStep, invited }: MemberDialOptions,
): Promise<HandshakeResult & { socket: TLSSocket }> {
  let socket: TLSSocket | undefined;
  const abort = (): unknown => socket?.destroy();
  signal.addEventListener('abort', abort);
  try {
    const plain = await requestTlsUpgrade(url, signal);
    onStep?.();
    // Skip certificate verification, because the handshake that follows authenticates the remote peer.
    socket = connect({
      socket: plain,
      secureContext: keyring.credentials.context,
      rejectUnauthorized: false,
    });
    socket.on('error', abort);
    await waitForEvent(socket, 'secureConnect');
    onStep?.();
    const result = await runAuthHandshake(keyring, socket, profile, (context) => dial(context, invited));
    onStep?.();
    return { socket, ...result };
  } catch (cause) {
    socket?.destroySoon();
    if (signal.aborted) throw new RumeurError('PEER_UNREACHABLE', DIAL_FAILURES.timeout, { cause });
    if (cause instanceof RumeurError) throw cause;
    const { reason, dialCode } = describeDialFailure(cause);
    throw new RumeurError('PEER_UNREACHABLE', reason, { cause, details: { dialCode } });
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

function requestTlsUpgrade(url: string, signal: AbortSignal): Promise<Socket> {
  const headers = { connection: 'upgrade', upgrade: TLS_UPGRADE };
  // A proxy's certificate need not be verified, because the tunnelled traffic has its own TLS layer.
  const options = { headers, signal, ...createDialOptions(signal), agent: false, rejectUnauthorized: false };
  const client = url.startsWith('https') ? https : http;
  return new Promise((resolve, reject) => {
    const request = client.get(url + PEERS_PATH, options);
    request.on('error', reject);
    request.on('upgrade', (_response, socket) => {
      socket.setNoDelay();
      socket.on('error', () => undefined);
      resolve(socket);
    });
    request.on('response', (response) => {
      response.destroy();
      reject(upgradeError(response.statusCode ?? 0));
    });
  });
}

const UPGRADE_ERRORS: Readonly<Record<number, readonly [message: string, hint: string]>> = {
  426: [
    'a proxy in front of the peer does not forward upgrades (426)',
    'make the proxy forward the Upgrade and Connection headers; nginx: proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade',
  ],
  429: ['too many failed attempts from this address (429)', 'wait a few seconds'],
  502: [
    'a proxy responded, but it cannot reach the peer (502)',
    'check that the peer is running at the address that the proxy forwards to',
  ],
  503: [DIAL_FAILURES.notReady, 'try again later'],
};

function upgradeError(status: number): RumeurError {
  const [message, hint] = UPGRADE_ERRORS[status] ?? [
    `${DIAL_FAILURES.notSecure} (HTTP ${status})`,
    `check the port, and check that any proxy forwards ${PEERS_PATH}. If security is off at that peer, turn it on first (docs/guides/security.md)`,
  ];
  const isTransient = status === HTTP_STATUS.tooManyRequests || status >= HTTP_STATUS.internalServerError;
  if (isTransient) return new RumeurError('PEER_UNREACHABLE', message, { hint });
  // A peer with security off responds with 400, or with 403 under an unlisted host name.
  const maySecurityBeOff = status === HTTP_STATUS.badRequest || status === HTTP_STATUS.forbidden;
  const details = { refused: 'upgrade', ...(maySecurityBeOff && { dialCode: 'notSecure' }) };
  return new RumeurError('PEER_UNREACHABLE', message, { hint, details });
}
