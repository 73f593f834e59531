import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { type ErrorBody, toRumeurError } from '../../model/base/errors.ts';
import { type ListenAddress, HttpMux, type HttpMuxOptions, isPeerRequest } from './http-mux.ts';
import { createOriginCheck, type OriginCheckOptions } from './origin-check.ts';
import { listenError } from './listen-error.ts';
import { normalizeTarget } from './request-target.ts';
import { requireBodyProgress } from './require-body-progress.ts';
import { IdleConnections } from '../idle-connections.ts';
import { runInRequestOrder } from './run-in-request-order.ts';
import type { ConnectionFilter } from './connection-filter.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';

export interface StandaloneHttpServerOptions
  extends OriginCheckOptions, Omit<HttpMuxOptions, 'checkRequest'> {
  /**
   * The maximum number of peer and client connections combined. Default 1,200.
   *
   * At the limit, the server makes room by closing a connection that has not sent a request (or, at a secure
   * peer, has not authenticated). Failing that, it closes the connection that has been idle the longest. If
   * no connection qualifies, it closes the new one.
   */
  maxConnections?: number;
  /** The room for a JWT, which is added to the limit on the headers of a request. Default 0. */
  tokenBytes?: number | undefined;
}

const DEFAULT_MAX_CONNECTIONS = 1200;
const CLOSE_GRACE_MS = 300;
const HEADERS_TIMEOUT_MS = 10_000;
/** Enough for 17 MiB on the thinnest supported link. `requireBodyProgress` ends a stalled request much sooner. */
const REQUEST_TIMEOUT_MS = 2_400_000;
/**
 * The keep-alive timeout. It must exceed the idle timeout of load balancers, which is 60 s for most and 600 s
 * for Google Cloud. If the peer closed the connection first, a request sent at that moment would fail with
 * 502.
 */
const KEEP_ALIVE_MS = 620_000;
/** The URL counts too. Percent-encoding can triple the longest key, and a listing names two keys. */
const MAX_HEADER_BYTES = 65_536;

const ADDRESS_LIMITED: ErrorBody = {
  code: 'RATE_LIMITED',
  message: 'this peer closed a connection: its address has too many connections or failed authentications',
  hint: 'if many clients share that address, raise limits.connectionsPerAddress and limits.connectsPerSecond. If it is a proxy, list it in "trustedProxies"',
};

/** The HTTP server of a peer that has a port of its own. */
export class StandaloneHttpServer extends HttpMux {
  readonly #server: Server;
  #host = '';
  readonly #sockets = new Set<Socket>();
  /** Connections that have sent no request or, at a secure peer, may not have authenticated. */
  readonly #silent = new IdleConnections<Socket>();
  /**
   * Keep-alive connections that are waiting for their next request. They are closed early to make room for
   * new connections.
   */
  readonly #idle = new IdleConnections<Socket>();
  readonly #maxConnections: number;
  #closed: Promise<void> | undefined;

  constructor(options: StandaloneHttpServerOptions) {
    const checkOrigin = createOriginCheck(options);
    super({ ...options, checkRequest: ({ rawHeaders }) => checkOrigin(rawHeaders) });
    this.#maxConnections = options.maxConnections ?? DEFAULT_MAX_CONNECTIONS;
    this.#server = createServer({
      headersTimeout: HEADERS_TIMEOUT_MS,
      requestTimeout: REQUEST_TIMEOUT_MS,
      keepAliveTimeout: KEEP_ALIVE_MS,
      maxHeaderSize: MAX_HEADER_BYTES + (options.tokenBytes ?? 0),
      shouldUpgradeCallback: (request) => {
        normalizeTarget(request);
        return this.acceptsUpgrade(request);
      },
    });
    if (options.connectionFilter) this.#installFilter(options.connectionFilter);
    else this.#server.on('connection', (socket) => this.#track(socket));
    this.#server.on('request', (request, response) => this.#receive(request, response));
    // Send "100 Continue" only when a handler reads the body, so that a rejected client uploads nothing (RFC
    // 9110, 10.1.1).
    this.#server.on('checkContinue', (request, response) => {
      request.once('resume', () => {
        if (!response.headersSent) response.writeContinue();
      });
      this.#receive(request, response);
    });
    // Handle unsupported `Expect` headers here. Otherwise Node.js would respond by itself, bypassing the rate
    // limits.
    this.#server.on('checkExpectation', (request, response) => {
      options.connectionFilter?.recordRejected(request);
      response.writeHead(417, { connection: 'close' }).end();
    });
    this.#server.on('upgrade', (request, socket, head) => {
      this.#idle.delete(request.socket);
      this.upgrade(request, socket, head);
      // Remove the connection from `#silent`, so that it is not closed to make room for a new connection.
      // This is safe for a peer connection, because the peer handshake has its own timeout.
      if (!options.connectionFilter || isPeerRequest(request)) this.#silent.delete(request.socket);
    });
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    const { connectionFilter } = this.options;
    if (!connectionFilter) this.#silent.delete(socket);
    normalizeTarget(request);
    requireBodyProgress(request);
    runInRequestOrder(response, connectionFilter, () => {
      this.#idle.delete(socket);
      response.on('finish', () => {
        if (!socket.destroyed) this.#idle.add(socket);
      });
      this.request(request, response);
    });
  }

  /**
   * @param port 0 lets the system choose.
   * @returns the actual port.
   * @throws RumeurError `IN_USE` if the port is taken, `CONFIG_INVALID` if host or port cannot be used.
   */
  listen(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const onFailure = (error: Error): void => reject(listenError(error, host, port));
      this.#server.once('error', onFailure);
      // Without `exclusive`, the workers of node:cluster or pm2 would all listen on the same port, although
      // each worker has a separate database.
      this.#server.listen({ port, host, exclusive: true }, () => {
        this.#server.off('error', onFailure);
        this.#server.on('error', (error) => this.options.onError?.(toRumeurError(error)));
        this.#host = host;
        resolve(this.port);
      });
    });
  }

  override registerTables(tables: TableRegistry): void {
    tables.register('connections', this.#maxConnections, () => this.#sockets.size);
  }

  get address(): ListenAddress | undefined {
    const bound = this.#server.address() as AddressInfo | null;
    return bound ? { scheme: 'http', host: this.#host, port: bound.port } : undefined;
  }

  /** The actual port while listening, else 0. */
  get port(): number {
    return this.address?.port ?? 0;
  }

  /** Stops listening, and destroys the connections that are still open after `CLOSE_GRACE_MS`. */
  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      const grace = setTimeout(() => {
        for (const socket of this.#sockets) socket.destroy();
      }, CLOSE_GRACE_MS);
      // The callback's error only means that the server was not listening, so ignore it.
      this.#server.close(() => {
        clearTimeout(grace);
        resolve();
      });
    });
    return this.#closed;
  }

  /**
   * Inserts the filter in front of the server's HTTP parser. Filtering in a separate TCP server would not
   * work, because an HTTP server enforces its timeouts only if it is the one listening.
   */
  #installFilter(connectionFilter: ConnectionFilter): void {
    const parsers = this.#server.listeners('connection');
    const parse = (socket: Socket): void => {
      for (const parser of parsers) parser.call(this.#server, socket);
    };
    this.#server.removeAllListeners('connection');
    this.#server.on('connection', (plain: Socket) => {
      const isAccepted = connectionFilter.accept(plain, (socket) => {
        const isWrappedInTls = socket !== plain;
        if (isWrappedInTls) {
          this.#untrack(plain);
          this.#track(socket);
        }
        parse(socket);
      });
      if (isAccepted) {
        this.#track(plain);
        return;
      }
      // The client sees only a reset connection, so the log must give the cause.
      this.options.onRefused?.(plain.remoteAddress ?? '?', ADDRESS_LIMITED);
      plain.destroy();
    });
  }

  #untrack(socket: Socket): void {
    this.#sockets.delete(socket);
    this.#silent.delete(socket);
    this.#idle.delete(socket);
  }

  #takeUnauthenticated(): Socket | undefined {
    for (;;) {
      const oldest = this.#silent.takeOldest();
      if (!oldest) return undefined;
      if (!this.options.connectionFilter?.isAuthenticated(oldest)) return oldest;
    }
  }

  #track(socket: Socket): void {
    // An error on an upgraded socket would crash the process if it had no listener. The error can be ignored,
    // because a `close` event always follows.
    socket.on('error', () => undefined);
    if (this.#sockets.size >= this.#maxConnections) {
      const evicted = this.#takeUnauthenticated() ?? this.#idle.takeOldest();
      if (!evicted) {
        socket.destroy();
        return;
      }
      evicted.destroy();
      this.#untrack(evicted);
    }
    this.#sockets.add(socket);
    this.#silent.add(socket);
    socket.once('close', () => this.#untrack(socket));
  }
}
