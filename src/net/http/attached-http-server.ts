import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { RumeurError } from '../../model/base/errors.ts';
import { type ListenAddress, HttpMux, type HttpMuxOptions } from './http-mux.ts';
import { createOriginCheck, type OriginCheckOptions, type RequestCheckResult } from './origin-check.ts';
import { PEERS_PATH, ATTACHED_PREFIX } from '../url-paths.ts';
import { normalizeTarget } from './request-target.ts';
import { runInRequestOrder } from './run-in-request-order.ts';

export interface AttachedHttpServerOptions extends OriginCheckOptions, Omit<HttpMuxOptions, 'checkRequest'> {
  /** Whether to serve requests even without a `connectionFilter`. */
  readonly allowsUnauthenticated: boolean;
}

/** A server keeps this option of `createServer` as a property, which the types of Node.js omit. */
interface UpgradeSelector {
  shouldUpgradeCallback: (request: IncomingMessage) => boolean;
}

/** How long `close` waits for requests to finish. */
const CLOSE_GRACE_MS = 300;

const ATTACHED_SERVERS = new WeakSet<Server>();

/**
 * Runs a peer on an application's existing HTTP server. The peer handles only paths under `/rumeur/`, which
 * carry peer links, the HTTP API and Socket.IO clients. The application receives every other request.
 */
export class AttachedHttpServer extends HttpMux {
  readonly #server: Server;
  /** The responses and upgraded sockets that `close` must end. */
  readonly #inFlight = new Set<ServerResponse | Duplex>();
  #detach: () => void = () => undefined;

  constructor(server: Server, options: AttachedHttpServerOptions) {
    const scheme = getScheme(server);
    const checkOrigin = createOriginCheck({ ...options, scheme });
    super({
      ...options,
      checkRequest: ({ rawHeaders }) =>
        options.allowsUnauthenticated ? checkOrigin(rawHeaders) : NO_CREDENTIALS,
    });
    this.#server = server;
  }

  get address(): ListenAddress | undefined {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') return undefined;
    const { port, address: host } = address;
    return { scheme: getScheme(this.#server), host, port };
  }

  /**
   * Attaches to the server, which does not have to be listening yet.
   * @throws RumeurError `IN_USE` if another peer is already attached to the server
   */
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
      throw new RumeurError('IN_USE', 'another peer is already attached to this server', { hint });
    }
    ATTACHED_SERVERS.add(server);
    let isOpen = true;
    // Wrap `emit` instead of adding a listener, because one listener cannot hide an event from the others.
    // With a plain listener, the application would also respond to the peer's requests, and `ws` would close
    // upgrades that it does not recognise.
    const originalEmit = Object.getOwnPropertyDescriptor(server, 'emit');
    const emit = server.emit.bind(server);
    const interceptingEmit = (event: string, ...args: unknown[]): boolean => {
      if (isOpen && this.#intercept(event, args)) return true;
      return emit(event, ...args);
    };
    server.emit = interceptingEmit;
    const restoreUpgrades = this.#selectUpgrades();
    this.#detach = () => {
      isOpen = false;
      restoreUpgrades();
      ATTACHED_SERVERS.delete(server);
      // If other code has wrapped `emit` in the meantime, its wrapper still calls `interceptingEmit`. Leave
      // both in place, because restoring the original would remove that wrapper.
      if (server.emit !== interceptingEmit) return;
      if (originalEmit) Object.defineProperty(server, 'emit', originalEmit);
      else Reflect.deleteProperty(server, 'emit');
    };
  }

  /** Lets the peer decide on upgrades of its own paths. Returns a function that undoes this. */
  #selectUpgrades(): () => void {
    const server = this.#server as Server & UpgradeSelector;
    const applicationCallback = server.shouldUpgradeCallback;
    // Node.js destroys an upgraded socket if the server has no listener. `#intercept` does the actual work.
    const placeholder = (): void => undefined;
    server.on('upgrade', placeholder);
    server.shouldUpgradeCallback = (request) => {
      if (isForPeer(request)) return this.acceptsUpgrade(request);
      const hasApplicationListener = server.listenerCount('upgrade') > 1;
      return hasApplicationListener && applicationCallback.call(server, request);
    };
    return () => {
      server.off('upgrade', placeholder);
      server.shouldUpgradeCallback = applicationCallback;
    };
  }

  /** Handles an event of the server if it is meant for the peer. Returns whether it was. */
  #intercept(event: string, args: unknown[]): boolean {
    if (event !== 'request' && event !== 'upgrade') return false;
    const [request, response, head] = args as [IncomingMessage, ServerResponse | Duplex, Buffer];
    if (!isForPeer(request)) return false;
    if (event === 'upgrade') {
      const socket = response as Duplex;
      // An error event without a listener would crash the process.
      socket.on('error', () => undefined);
      this.#track(socket);
      this.upgrade(request, socket, head);
      return true;
    }
    const { url = '' } = request;
    // Set `baseUrl` as Express does, so that handlers know the mount path.
    Object.assign(request, { baseUrl: ATTACHED_PREFIX, url: url.slice(ATTACHED_PREFIX.length) });
    normalizeTarget(request);
    runInRequestOrder(response as ServerResponse, this.options.connectionFilter, () => {
      this.#track(response);
      this.request(request, response as ServerResponse);
    });
    return true;
  }

  #track(response: ServerResponse | Duplex): void {
    this.#inFlight.add(response);
    response.once('close', () => this.#inFlight.delete(response));
  }

  /** Restores the server to its original state, and leaves it open. */
  async close(): Promise<void> {
    this.#detach();
    const ends = [...this.#inFlight].map(
      (response) => new Promise((resolve) => response.once('close', resolve)),
    );
    const timer = setTimeout(() => {
      for (const response of this.#inFlight) response.destroy();
    }, CLOSE_GRACE_MS);
    await Promise.all(ends);
    clearTimeout(timer);
  }
}

const isForPeer = ({ url = '' }: IncomingMessage): boolean => url.startsWith(PEERS_PATH);

const getScheme = (server: object): ListenAddress['scheme'] =>
  'setSecureContext' in server ? 'https' : 'http';

/** No address proves that a caller is local, because a proxy on this machine may forward its request. */
const NO_CREDENTIALS: RequestCheckResult = {
  ok: false,
  reason: 'a shared server needs a credential, and this peer cannot check one',
  hint: 'remove the cause that the peer has logged as security-unavailable. Set security.mode to "off" only if every visitor of the server may read and write',
};
