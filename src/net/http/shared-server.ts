import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { isAnywhere, isLoopbackHost } from '../../model/base/addresses.js';
import { RumeurError } from '../../model/base/errors.js';
import { type Address, Doors, type DoorsOptions, ignoreOffer, refuseUpgrade } from './http-mux.js';
import { createGuard, type GuardOptions, type Verdict } from './origin-check.js';
import { PEERS_PATH, SHARED_PREFIX } from '../paths.js';
import { normalizeTarget } from './request-target.js';
import { inTurn } from './pipelining.js';

export interface SharedHttpServerOptions extends GuardOptions, Omit<DoorsOptions, 'judge'> {
  /** Whether others than this machine may come, although nobody has to log in. */
  readonly allowsUnauthenticated: boolean;
}

/** How long requests may take to end by themselves in `close`, milliseconds. */
const CLOSE_GRACE_MS = 300;

const SHARED = new WeakSet<Server>();

/**
 * The HTTP server of an application. The peer handles only paths under `/rumeur/`: links to other peers, the
 * HTTP API and Socket.IO clients. The application receives every other request.
 */
export class SharedHttpServer extends Doors {
  readonly #server: Server;
  readonly #isForOthers: boolean;
  /** What is to end with us. */
  readonly #underWay = new Set<ServerResponse | Duplex>();
  #leave: () => void = () => undefined;

  constructor(server: Server, options: SharedHttpServerOptions) {
    const scheme = schemeOf(server);
    const guard = createGuard({ ...options, scheme });
    super({
      ...options,
      judge: ({ rawHeaders, socket }) =>
        options.allowsUnauthenticated || isFromHere(server, socket) ? guard(rawHeaders) : FROM_AFAR,
    });
    this.#server = server;
    this.#isForOthers = options.allowsUnauthenticated || options.fence !== undefined;
  }

  get address(): Address | undefined {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') return undefined;
    const { port, address: host } = address;
    const isForUsAlone = !this.#isForOthers && isAnywhere(host);
    return { scheme: schemeOf(this.#server), host: isForUsAlone ? '127.0.0.1' : host, port };
  }

  /** The server may listen already, or later. @throws RumeurError `IN_USE` where another peer shares it */
  listen(): Promise<void> {
    return new Promise((resolve) => {
      this.#enter();
      resolve();
    });
  }

  #enter(): void {
    const server = this.#server;
    if (SHARED.has(server)) {
      const hint = 'use that peer, or close it first';
      throw new RumeurError('IN_USE', 'another peer shares this server already', { hint });
    }
    SHARED.add(server);
    let isOpen = true;
    // Listeners cannot keep each other from answering: an app answers everything, and ws ends upgrades that are not its own.
    const former = Object.getOwnPropertyDescriptor(server, 'emit');
    const emit = server.emit.bind(server);
    const sieve = (event: string, ...args: unknown[]): boolean =>
      (isOpen && this.#takes(event, args)) || emit(event, ...args);
    server.emit = sieve;
    // Where nobody listens to upgrades Node.js takes them for requests.
    const refuse = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
      const isOurs = server.listenerCount('upgrade') === 1;
      if (isOurs && !ignoreOffer(server, request, socket, head)) refuseUpgrade(request, socket);
    };
    server.on('upgrade', refuse);
    this.#leave = () => {
      isOpen = false;
      server.off('upgrade', refuse);
      SHARED.delete(server);
      // Who has put something before it since then still needs it.
      if (server.emit !== sieve) return;
      if (former) Object.defineProperty(server, 'emit', former);
      else Reflect.deleteProperty(server, 'emit');
    };
  }

  #takes(event: string, args: unknown[]): boolean {
    if (event !== 'request' && event !== 'upgrade') return false;
    const [request, answer, head] = args as [IncomingMessage, ServerResponse | Duplex, Buffer];
    const { url = '' } = request;
    if (!url.startsWith(PEERS_PATH)) return false;
    if (event === 'upgrade') {
      // Without a listener an error would end the process.
      if (this.upgrade(this.#server, request, answer as Duplex, head))
        this.#keep(answer.on('error', () => undefined));
      return true;
    }
    // As Express does it, so that who answers can tell where it is.
    Object.assign(request, { baseUrl: SHARED_PREFIX, url: url.slice(SHARED_PREFIX.length) });
    normalizeTarget(request);
    inTurn(answer as ServerResponse, this.options.fence, () => {
      this.#keep(answer);
      this.request(request, answer as ServerResponse);
    });
    return true;
  }

  #keep(answer: ServerResponse | Duplex): void {
    this.#underWay.add(answer);
    answer.once('close', () => this.#underWay.delete(answer));
  }

  /** Leaves the server as it was found, and open. */
  async close(): Promise<void> {
    this.#leave();
    const ends = [...this.#underWay].map((answer) => new Promise((resolve) => answer.once('close', resolve)));
    const timer = setTimeout(() => this.#underWay.forEach((answer) => answer.destroy()), CLOSE_GRACE_MS);
    await Promise.all(ends);
    clearTimeout(timer);
  }
}

const schemeOf = (server: object): Address['scheme'] => ('setSecureContext' in server ? 'https' : 'http');

/** Whether a connection comes from this machine. That of a local socket has no address, but nor has one that is over. */
const isFromHere = (server: Server, { localAddress = '' }: Socket): boolean =>
  isLoopbackHost(localAddress.replace(/^::ffff:/i, '')) || typeof server.address() === 'string';

const FROM_AFAR: Verdict = {
  ok: false,
  reason: 'it comes from another machine, and nobody has to log in',
  hint: 'set security.mode to "required" in the config of the peer, or to "off" if everyone who reaches this server may read and write',
};
