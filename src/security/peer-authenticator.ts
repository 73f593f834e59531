import { createServer, type IncomingMessage, type Server } from 'node:http';
import { isIPv6, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { toRumeurError } from '../model/base/errors.js';
import { LogThrottle } from '../replica/core/rate-limits.js';
import {
  type PeerProfile,
  listen,
  MAX_HANDSHAKE_BYTES,
  type HandshakeResult,
} from '../protocol/peer-authentication.js';
import type { PeerIdentity } from '../protocol/peer-identity.js';
import { TLS_UPGRADE } from '../net/paths.js';
import type { SecureChannelProvider } from '../net/secure-channel-provider.js';
import { acceptTls } from './inbound-tls.js';
import { dialMember } from './secure-dial.js';
import { runAuthHandshake, waitForEvent } from './auth-handshake.js';
import type { Keyring } from './keyring.js';
import type { SecureListener } from './secure-listener.js';
import { LruMap } from '../model/base/lru-map.js';
import { allowsUnauthenticated } from '../config/security-mode.js';

/** From the upgrade until a link is asked for, milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * Authenticates inbound and outbound peer connections. No link traffic passes until both sides have proven
 * their keys.
 */
export class PeerAuthenticator implements SecureChannelProvider {
  readonly isOptional: boolean;
  readonly innerServer: Server = createServer();
  /** By url: why the last call there was refused, if it was. */
  readonly refusals = new LruMap<string, string | undefined>(512);
  readonly #keyring: Keyring;
  readonly #secureListener: SecureListener;
  readonly #port: () => number | undefined;
  readonly #identities = new WeakMap<Duplex, PeerIdentity>();
  readonly #deadlines = new WeakMap<Duplex, NodeJS.Timeout>();
  readonly #complaints = new LogThrottle();

  /** @param port where we listen, if others are to add the address that they see us at */
  constructor(keyring: Keyring, secureListener: SecureListener, port: () => number | undefined) {
    this.#keyring = keyring;
    this.#secureListener = secureListener;
    this.#port = port;
    this.isOptional = allowsUnauthenticated(keyring.config);
    this.innerServer.on('upgrade', (_request, socket) => clearTimeout(this.#deadlines.get(socket)));
  }

  get #card(): PeerProfile {
    const { name, cluster } = this.#keyring.config;
    return { name, cluster: cluster.name, port: this.#port() };
  }

  getIdentity(socket: Duplex): PeerIdentity | undefined {
    return this.#identities.get(socket);
  }

  isMemberConnection(socket: Duplex): boolean {
    const proven = this.#identities.get(socket);
    return proven !== undefined && this.#keyring.register.state.isMember(proven.key);
  }

  async dial(url: string, signal: AbortSignal): Promise<TLSSocket | undefined> {
    try {
      const { socket, key } = await dialMember(this.#keyring, { url, signal, card: this.#card });
      this.#identities.set(socket, { key, url });
      this.refusals.set(url, undefined);
      return socket;
    } catch (error) {
      const { message, details: { refused } = {} } = toRumeurError(error);
      this.refusals.set(url, refused === undefined ? undefined : message);
      if (this.isOptional && (refused === 'upgrade' || refused === 'stranger')) return undefined;
      throw error;
    }
  }

  acceptUpgrade(request: IncomingMessage): boolean {
    const { address } = this.#secureListener.resolveSource(request);
    // Failed until it has gone well: else any number could be begun at once.
    if (!this.#secureListener.rateLimiter.recordFailure(address)) return false;
    void this.#authenticateInbound(request.socket, address);
    return true;
  }

  async #authenticateInbound(plain: Socket, from: string): Promise<void> {
    const { credentials, config, invitations, hooks } = this.#keyring;
    plain.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${TLS_UPGRADE}\r\n\r\n`);
    const socket = acceptTls(plain, credentials.context, config.tls.caFile !== undefined);
    const deadline = setTimeout(() => socket.destroy(), HANDSHAKE_TIMEOUT_MS);
    this.#deadlines.set(socket, deadline);
    socket.once('close', () => clearTimeout(deadline));
    try {
      await waitForEvent(socket, 'secure');
      const reception = { redeem: invitations.redeem, buckets: config.buckets };
      const met = await runAuthHandshake(this.#keyring, socket, this.#card, (side) =>
        listen(side, reception),
      );
      this.#identities.set(socket, toIdentity(met, from));
      this.innerServer.emit('connection', socket);
      this.#secureListener.rateLimiter.refundFailure(from);
    } catch (thrown) {
      const { message, hint, details } = toRumeurError(thrown);
      if (details?.['refused']) closeAfterRejection(socket);
      else socket.destroy();
      const level = this.#complaints.level(from, message, performance.now());
      hooks.onLog({
        level,
        event: 'peer-auth-failed',
        message: `no link with ${from}: ${message}`,
        fields: { from, hint },
      });
    }
  }
}

/** Who is refused hangs up first, or the word would be lost to a reset. Until then no more is read than a handshake has. */
function closeAfterRejection(socket: TLSSocket): void {
  socket.on('data', () => socket.bytesRead > MAX_HANDSHAKE_BYTES && socket.destroy());
  socket.once('end', () => socket.destroy()).resume();
}

function toIdentity({ key, card: { port } }: HandshakeResult, host: string): PeerIdentity {
  return { key, url: port === undefined ? null : `http://${isIPv6(host) ? `[${host}]` : host}:${port}` };
}
