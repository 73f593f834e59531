import { createServer, type IncomingMessage, type Server } from 'node:http';
import { isIPv6, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { toRumeurError } from '../model/base/errors.js';
import { Complaints } from '../replica/core/log-throttle.js';
import { type Card, listen, MAX_HANDSHAKE_BYTES, type Met } from '../protocol/handshake.js';
import type { Proven } from '../protocol/peer-identity.js';
import { TO_TLS } from '../net/paths.js';
import type { Seals } from '../net/secure-channel-provider.js';
import { acceptTls } from './accept-tls.js';
import { call } from './secure-dial.js';
import { converse, unlessEnded } from './auth-handshake.js';
import type { Keyring } from './keyring.js';
import type { Perimeter } from './secure-listener.js';
import { RecentMap } from '../model/base/lru-map.js';
import { allowsUnauthenticated } from '../config/security-mode.js';

/** From the upgrade until a link is asked for, milliseconds. */
const WITHIN_MS = 10_000;

/** Where a peer with a key meets others, coming and going: nothing passes before both sides are proven. */
export class Porch implements Seals {
  readonly isOptional: boolean;
  readonly inside: Server = createServer();
  /** By url: why the last call there was refused, if it was. */
  readonly refusals = new RecentMap<string, string | undefined>(512);
  readonly #keyring: Keyring;
  readonly #perimeter: Perimeter;
  readonly #port: () => number | undefined;
  readonly #proven = new WeakMap<Duplex, Proven>();
  readonly #deadlines = new WeakMap<Duplex, NodeJS.Timeout>();
  readonly #complaints = new Complaints();

  /** @param port where we listen, if others are to add the address that they see us at */
  constructor(keyring: Keyring, perimeter: Perimeter, port: () => number | undefined) {
    this.#keyring = keyring;
    this.#perimeter = perimeter;
    this.#port = port;
    this.isOptional = allowsUnauthenticated(keyring.config);
    this.inside.on('upgrade', (_request, socket) => clearTimeout(this.#deadlines.get(socket)));
  }

  get #card(): Card {
    const { name, cluster } = this.#keyring.config;
    return { name, cluster: cluster.name, port: this.#port() };
  }

  provenOn(socket: Duplex): Proven | undefined {
    return this.#proven.get(socket);
  }

  isOfMember(socket: Duplex): boolean {
    const proven = this.#proven.get(socket);
    return proven !== undefined && this.#keyring.register.standing.isMember(proven.key);
  }

  async call(url: string, signal: AbortSignal): Promise<TLSSocket | undefined> {
    try {
      const { socket, key } = await call(this.#keyring, { url, signal, card: this.#card });
      this.#proven.set(socket, { key, url });
      this.refusals.set(url, undefined);
      return socket;
    } catch (error) {
      const { message, details: { refused } = {} } = toRumeurError(error);
      this.refusals.set(url, refused === undefined ? undefined : message);
      if (this.isOptional && (refused === 'upgrade' || refused === 'stranger')) return undefined;
      throw error;
    }
  }

  answer(request: IncomingMessage): boolean {
    const { address } = this.#perimeter.visitorOf(request);
    // Failed until it has gone well: else any number could be begun at once.
    if (!this.#perimeter.manners.failed(address)) return false;
    void this.#hear(request.socket, address);
    return true;
  }

  async #hear(plain: Socket, from: string): Promise<void> {
    const { credentials, config, invitations, around } = this.#keyring;
    plain.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${TO_TLS}\r\n\r\n`);
    const socket = acceptTls(plain, credentials.context, config.tls.caFile !== undefined);
    const deadline = setTimeout(() => socket.destroy(), WITHIN_MS);
    this.#deadlines.set(socket, deadline);
    socket.once('close', () => clearTimeout(deadline));
    try {
      await unlessEnded(socket, 'secure');
      const reception = { redeem: invitations.redeem, buckets: config.buckets };
      const met = await converse(this.#keyring, socket, this.#card, (side) => listen(side, reception));
      this.#proven.set(socket, provenOf(met, from));
      this.inside.emit('connection', socket);
      this.#perimeter.manners.forgive(from);
    } catch (thrown) {
      const { message, hint, details } = toRumeurError(thrown);
      if (details?.['refused']) seeOff(socket);
      else socket.destroy();
      const level = this.#complaints.level(from, message, performance.now());
      around.onNote({
        level,
        event: 'peer-auth-failed',
        message: `no link with ${from}: ${message}`,
        fields: { from, hint },
      });
    }
  }
}

/** Who is refused hangs up first, or the word would be lost to a reset. Until then no more is read than a handshake has. */
function seeOff(socket: TLSSocket): void {
  socket.on('data', () => socket.bytesRead > MAX_HANDSHAKE_BYTES && socket.destroy());
  socket.once('end', () => socket.destroy()).resume();
}

function provenOf({ key, card: { port } }: Met, host: string): Proven {
  return { key, url: port === undefined ? null : `http://${isIPv6(host) ? `[${host}]` : host}:${port}` };
}
