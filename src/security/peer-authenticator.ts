import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { LogThrottle } from '../model/base/log-throttle.ts';
import { toRumeurError } from '../model/base/errors.ts';
import {
  type PeerProfile,
  listen,
  MAX_HANDSHAKE_BYTES,
  type HandshakeResult,
} from '../protocol/peer-authentication.ts';
import { isTrusted, type PeerIdentity } from '../protocol/authenticated-peer-identity.ts';
import { TLS_UPGRADE } from '../net/url-paths.ts';
import { formatAuthority } from '../model/base/host-formats.ts';
import type { SecureChannelProvider } from '../net/secure-channel-provider.ts';
import { acceptTls } from './inbound-tls.ts';
import { dialMember } from './dial-member.ts';
import { runAuthHandshake, waitForEvent } from './auth-handshake.ts';
import type { Keyring } from './keyring.ts';
import type { SecureListener } from './secure-listener.ts';
import { allowsUnauthenticated } from '../config/security-mode.ts';

/** The time allowed between the TLS upgrade and the request that opens the link. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * Authenticates inbound and outbound peer connections. No link traffic passes until both sides have proven
 * that they hold their private keys.
 */
export class PeerAuthenticator implements SecureChannelProvider {
  readonly isOptional: boolean;
  readonly innerServer: Server = createServer();
  readonly #keyring: Keyring;
  readonly #secureListener: SecureListener;
  readonly #port: () => number | undefined;
  readonly #identities = new WeakMap<Duplex, PeerIdentity>();
  readonly #deadlines = new WeakMap<Duplex, NodeJS.Timeout>();
  readonly #logThrottle = new LogThrottle();

  /**
   * @param port returns the local peer's listening port if the local peer has no URL to advertise. The remote
   *   peer then builds a URL from that port and the connection's source address.
   */
  constructor(keyring: Keyring, secureListener: SecureListener, port: () => number | undefined) {
    this.#keyring = keyring;
    this.#secureListener = secureListener;
    this.#port = port;
    this.isOptional = allowsUnauthenticated(keyring.config);
    this.innerServer.on('upgrade', (_request, socket) => clearTimeout(this.#deadlines.get(socket)));
  }

  get #profile(): PeerProfile {
    const { name, cluster } = this.#keyring.config;
    return { name, cluster: cluster.name, port: this.#port() };
  }

  getIdentity(socket: Duplex): PeerIdentity | undefined {
    return this.#identities.get(socket);
  }

  isMemberConnection(socket: Duplex): boolean {
    const identity = this.#identities.get(socket);
    return identity !== undefined && isTrusted(this.#keyring.trustStore.state, identity);
  }

  async dial(url: string, signal: AbortSignal, onStep?: () => void): Promise<TLSSocket | undefined> {
    try {
      const { socket, key, isGuest } = await dialMember(this.#keyring, {
        url,
        signal,
        onStep,
        profile: this.#profile,
      });
      this.#identities.set(socket, { key, url, isGuest });
      return socket;
    } catch (error) {
      const refused = toRumeurError(error).details?.['refused'];
      // The other peer has security off, or does not know this peer yet.
      const mayAcceptPlainLink = refused === 'upgrade' || refused === 'stranger';
      if (this.isOptional && mayAcceptPlainLink) return undefined;
      throw error;
    }
  }

  acceptUpgrade(request: IncomingMessage): boolean {
    const { address } = this.#secureListener.resolveSource(request);
    // Count the attempt as failed until it succeeds. Otherwise any number of handshakes could start at once.
    const isWithinLimit = this.#secureListener.rateLimiter.recordFailure(address);
    if (!isWithinLimit) return false;
    void this.#authenticateInbound(request.socket, address);
    return true;
  }

  async #authenticateInbound(plain: Socket, from: string): Promise<void> {
    const { credentials, config, invitations, hooks } = this.#keyring;
    plain.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${TLS_UPGRADE}\r\n\r\n`);
    const requestCert = config.tls.caFile !== undefined;
    const socket = acceptTls(plain, credentials.context, requestCert);
    const deadline = setTimeout(() => socket.destroy(), HANDSHAKE_TIMEOUT_MS);
    this.#deadlines.set(socket, deadline);
    socket.once('close', () => clearTimeout(deadline));
    try {
      await waitForEvent(socket, 'secure');
      const reception = {
        redeem: invitations.redeem,
        getLabels: invitations.getLabels,
        buckets: config.buckets,
      };
      const result = await runAuthHandshake(this.#keyring, socket, this.#profile, (context) =>
        listen(context, reception),
      );
      this.#identities.set(socket, toIdentity(result, from));
      this.innerServer.emit('connection', socket);
      this.#secureListener.rateLimiter.refundFailure(from);
    } catch (thrown) {
      const { message, hint, details } = toRumeurError(thrown);
      if (details?.['refused']) closeAfterRejection(socket);
      else socket.destroy();
      const level = this.#logThrottle.level(from, message, performance.now());
      hooks.onLog({
        level,
        event: 'peer-auth-failed',
        message: `could not authenticate the peer at ${from}: ${message}`,
        fields: { from, hint },
      });
    }
  }
}

/**
 * Closes a rejected connection. Waits for the other peer to close first, because a TCP reset could discard
 * the rejection message. The connection is dropped if it delivers more than `MAX_HANDSHAKE_BYTES` in total.
 */
function closeAfterRejection(socket: TLSSocket): void {
  socket.on('data', () => {
    if (socket.bytesRead > MAX_HANDSHAKE_BYTES) socket.destroy();
  });
  socket.once('end', () => socket.destroy());
  socket.resume();
}

function toIdentity({ key, isGuest, profile }: HandshakeResult, host: string): PeerIdentity {
  const url = profile.port === undefined ? null : `http://${formatAuthority(host, profile.port)}`;
  return { key, isGuest, url };
}
