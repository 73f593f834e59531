import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { isWildcardHost, isLoopbackHost } from '../../model/base/addresses.js';
import { RumeurError } from '../../model/base/errors.js';
import {
  type ListenAddress,
  HttpMux,
  type HttpMuxOptions,
  ignoreUpgradeOffer,
  rejectUpgrade,
} from './http-mux.js';
import { createOriginCheck, type OriginCheckOptions, type RequestCheckResult } from './origin-check.js';
import { PEERS_PATH, ATTACHED_PREFIX } from '../paths.js';
import { normalizeTarget } from './request-target.js';
import { runInRequestOrder } from './pipelining.js';

export interface AttachedHttpServerOptions extends OriginCheckOptions, Omit<HttpMuxOptions, 'checkRequest'> {
  /** Whether others than this machine may come, although nobody has to log in. */
  readonly allowsUnauthenticated: boolean;
}

/** How long requests may take to end by themselves in `close`, milliseconds. */
const CLOSE_GRACE_MS = 300;

const ATTACHED_SERVERS = new WeakSet<Server>();

/**
 * The HTTP server of an application. The peer handles only paths under `/rumeur/`: links to other peers, the
 * HTTP API and Socket.IO clients. The application receives every other request.
 */
export class AttachedHttpServer extends HttpMux {
  readonly #server: Server;
  readonly #servesRemoteCallers: boolean;
  /** What is to end with us. */
  readonly #inFlight = new Set<ServerResponse | Duplex>();
  #detach: () => void = () => undefined;

  constructor(server: Server, options: AttachedHttpServerOptions) {
    const scheme = getScheme(server);
    const checkOrigin = createOriginCheck({ ...options, scheme });
    super({
      ...options,
      checkRequest: ({ rawHeaders, socket }) =>
        options.allowsUnauthenticated || isLocalConnection(server, socket)
          ? checkOrigin(rawHeaders)
          : REMOTE_REJECTED,
    });
    this.#server = server;
    this.#servesRemoteCallers = options.allowsUnauthenticated || options.connectionFilter !== undefined;
  }

  get address(): ListenAddress | undefined {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') return undefined;
    const { port, address: host } = address;
    const isLoopbackOnly = !this.#servesRemoteCallers && isWildcardHost(host);
    return { scheme: getScheme(this.#server), host: isLoopbackOnly ? '127.0.0.1' : host, port };
  }

  /** The server may listen already, or later. @throws RumeurError `IN_USE` where another peer shares it */
  listen(): Promise<void> {
    return new Promise((resolve) => {
      this.#attach();
      resolve();
    });
  }

  #attach(): void {
    const server = this.#server;
    if (ATTACHED_SERVERS.has(server)) {
      const hint = 'use that peer, or close it first';
      throw new RumeurError('IN_USE', 'another peer shares this server already', { hint });
    }
    ATTACHED_SERVERS.add(server);
    let isOpen = true;
    // Listeners cannot keep each other from answering: an app answers everything, and ws ends upgrades that are not its own.
    const former = Object.getOwnPropertyDescriptor(server, 'emit');
    const emit = server.emit.bind(server);
    const interceptingEmit = (event: string, ...args: unknown[]): boolean =>
      (isOpen && this.#intercept(event, args)) || emit(event, ...args);
    server.emit = interceptingEmit;
    // Where nobody listens to upgrades Node.js takes them for requests.
    const refuse = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
      const isOurs = server.listenerCount('upgrade') === 1;
      if (isOurs && !ignoreUpgradeOffer(server, request, socket, head)) rejectUpgrade(request, socket);
    };
    server.on('upgrade', refuse);
    this.#detach = () => {
      isOpen = false;
      server.off('upgrade', refuse);
      ATTACHED_SERVERS.delete(server);
      // Who has put something before it since then still needs it.
      if (server.emit !== interceptingEmit) return;
      if (former) Object.defineProperty(server, 'emit', former);
      else Reflect.deleteProperty(server, 'emit');
    };
  }

  #intercept(event: string, args: unknown[]): boolean {
    if (event !== 'request' && event !== 'upgrade') return false;
    const [request, answer, head] = args as [IncomingMessage, ServerResponse | Duplex, Buffer];
    const { url = '' } = request;
    if (!url.startsWith(PEERS_PATH)) return false;
    if (event === 'upgrade') {
      // Without a listener an error would end the process.
      if (this.upgrade(this.#server, request, answer as Duplex, head))
        this.#track(answer.on('error', () => undefined));
      return true;
    }
    // As Express does it, so that who answers can tell where it is.
    Object.assign(request, { baseUrl: ATTACHED_PREFIX, url: url.slice(ATTACHED_PREFIX.length) });
    normalizeTarget(request);
    runInRequestOrder(answer as ServerResponse, this.options.connectionFilter, () => {
      this.#track(answer);
      this.request(request, answer as ServerResponse);
    });
    return true;
  }

  #track(answer: ServerResponse | Duplex): void {
    this.#inFlight.add(answer);
    answer.once('close', () => this.#inFlight.delete(answer));
  }

  /** Leaves the server as it was found, and open. */
  async close(): Promise<void> {
    this.#detach();
    const ends = [...this.#inFlight].map((answer) => new Promise((resolve) => answer.once('close', resolve)));
    const timer = setTimeout(() => this.#inFlight.forEach((answer) => answer.destroy()), CLOSE_GRACE_MS);
    await Promise.all(ends);
    clearTimeout(timer);
  }
}

const getScheme = (server: object): ListenAddress['scheme'] =>
  'setSecureContext' in server ? 'https' : 'http';

/** Whether a connection comes from this machine. That of a local socket has no address, but nor has one that is over. */
const isLocalConnection = (server: Server, { localAddress = '' }: Socket): boolean =>
  isLoopbackHost(localAddress.replace(/^::ffff:/i, '')) || typeof server.address() === 'string';

const REMOTE_REJECTED: RequestCheckResult = {
  ok: false,
  reason: 'it comes from another machine, and nobody has to log in',
  hint: 'set security.mode to "required" in the config of the peer, or to "off" if everyone who reaches this server may read and write',
};
