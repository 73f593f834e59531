import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.js';
import {
  type PeerProfile,
  dial,
  type HeldInvitation,
  type HandshakeResult,
} from '../protocol/peer-authentication.js';
import { PEERS_PATH, TLS_UPGRADE } from '../net/paths.js';
import { DIAL_FAILURES, describeDialFailure } from '../net/disconnect-reasons.js';
import { runAuthHandshake, waitForEvent } from './auth-handshake.js';
import type { Keyring } from './keyring.js';

export interface MemberDialOptions {
  readonly url: string;
  readonly card: PeerProfile;
  /** Gives it up; without effect once it has come about. */
  readonly signal: AbortSignal;
  readonly invited?: HeldInvitation;
}

/**
 * Opens a connection to a member. TLS begins by an upgrade (RFC 2817), so it runs from peer to peer through any proxy that passes
 * upgrades on, and at a server that is somebody else's.
 * @throws RumeurError `PEER_UNREACHABLE`, and the handshake's; with `details.refused` where somebody has answered
 */
export async function dialMember(
  keyring: Keyring,
  { url, card, signal, invited }: MemberDialOptions,
): Promise<HandshakeResult & { socket: TLSSocket }> {
  let socket: TLSSocket | undefined;
  const abort = (): unknown => socket?.destroy();
  signal.addEventListener('abort', abort);
  try {
    const plain = await requestTlsUpgrade(url, signal);
    // Not a certificate says who is there, but the handshake that follows.
    socket = connect({
      socket: plain,
      secureContext: keyring.credentials.context,
      rejectUnauthorized: false,
    });
    socket.on('error', abort);
    await waitForEvent(socket, 'secureConnect');
    return { socket, ...(await runAuthHandshake(keyring, socket, card, (side) => dial(side, invited))) };
  } catch (cause) {
    socket?.destroySoon();
    if (cause instanceof RumeurError && !signal.aborted) throw cause;
    throw new RumeurError(
      'PEER_UNREACHABLE',
      signal.aborted ? DIAL_FAILURES.timeout : describeDialFailure(cause),
      {
        cause,
      },
    );
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

function requestTlsUpgrade(url: string, signal: AbortSignal): Promise<Socket> {
  const headers = { connection: 'upgrade', upgrade: TLS_UPGRADE };
  // A proxy's own TLS protects nothing here: all that it carries is encrypted once more.
  const options = { headers, signal, agent: false, rejectUnauthorized: false };
  return new Promise((resolve, reject) => {
    (url.startsWith('https') ? https : http)
      .get(url + PEERS_PATH, options)
      .on('error', reject)
      .on('upgrade', (_response, socket) => resolve(socket.setNoDelay().on('error', () => undefined)))
      .on('response', (response) => {
        response.destroy();
        reject(upgradeError(response.statusCode ?? 0));
      });
  });
}

const UPGRADE_ERRORS: Readonly<Record<number, readonly [message: string, hint: string]>> = {
  426: [
    'a proxy before it does not forward upgrades (426)',
    'have it pass Upgrade and Connection on; nginx: proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade',
  ],
  429: ['too many attempts from this address have failed (429)', 'wait a few seconds'],
  502: [
    'a proxy answers there, and does not reach the peer (502)',
    'is the peer running, where the proxy looks for it?',
  ],
  503: [DIAL_FAILURES.notReady, 'try again later'],
};

function upgradeError(status: number): RumeurError {
  const [message, hint] = UPGRADE_ERRORS[status] ?? [
    `no peer of a secure cluster answers there (HTTP ${status})`,
    `check the port; a proxy has to pass ${PEERS_PATH} on; if security is off at that peer, turn it on first (docs/guides/security.md)`,
  ];
  const isTransient = status === 429 || status >= 500;
  return new RumeurError('PEER_UNREACHABLE', message, {
    hint,
    details: isTransient ? undefined : { refused: 'upgrade' },
  });
}
