import {
  createServer,
  STATUS_CODES,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { Duplex } from 'node:stream';
import { toRumeurError, type ErrorBody, type RumeurError } from '../../model/base/errors.js';
import type { RequestCheckResult } from './origin-check.js';
import { lingerAfterResponse } from './lingering-close.js';
import { CLIENTS_PATH, PEERS_PATH, ATTACHED_PREFIX, TLS_UPGRADE } from '../paths.js';
import type { SecureChannelProvider } from '../secure-channel-provider.js';
import type { ConnectionFilter } from './connection-filter.js';
import type { TableRegistry } from '../../model/base/table-registry.js';

export interface HttpMuxOptions {
  /** Judges a request before anybody else sees it. */
  readonly checkRequest: (request: IncomingMessage) => RequestCheckResult;
  /** In a secure cluster. */
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly connectionFilter?: ConnectionFilter | undefined;
  /** An error that no caller waits for, as when the system runs out of file descriptors. For the log. */
  readonly onError?: ((error: RumeurError) => void) | undefined;
  /** A request was refused, by whom and why. For the log. */
  readonly onRefused?: ((from: string, error: ErrorBody) => void) | undefined;
}

/** Where a server listens. */
export interface ListenAddress {
  readonly scheme: 'http' | 'https';
  /** As one gives it to `listen`. */
  readonly host: string;
  readonly port: number;
}

/**
 * Routes the HTTP requests and upgrades of a peer by path prefix, on its own server or on that of an
 * application. Every request passes the origin check first. Socket.IO's `allowRequest` cannot do that check:
 * it misses the client bundle, and answers upgrades with 400.
 */
export abstract class HttpMux {
  protected readonly options: HttpMuxOptions;
  readonly #mounts: { readonly path: string; inner: Server | undefined }[] = [];

  protected constructor(options: HttpMuxOptions) {
    this.options = options;
    options.secureChannels?.innerServer.on('upgrade', (request, socket, head) =>
      isPeerRequest(request) ? this.#forwardUpgrade(request, socket, head) : rejectUpgrade(request, socket),
    );
  }

  /** `undefined` while it does not listen. */
  abstract readonly address: ListenAddress | undefined;

  /** Absent on a shared server, where the application manages the connections. */
  registerTables?(tables: TableRegistry): void;

  /** Lets requests in. @throws RumeurError `IN_USE`, `CONFIG_INVALID` */
  abstract listen(host: string, port: number): Promise<unknown>;

  /** Ends whatever is still under way. */
  abstract close(): Promise<void>;

  /**
   * A server that never listens and gets what comes for `path`, behind the guard: attach Socket.IO, or listen
   * to its `request` and `upgrade`. One for each, because each Engine.IO ends upgrades that it does not know.
   *
   * @param path with a slash at both ends; the longest that fits a request gets it. Of several servers for one path the
   * last one gets it.
   */
  mount(path: string): Server {
    const inner = createServer();
    const mounted = this.#mounts.find((mount) => mount.path === path);
    if (mounted) mounted.inner = inner;
    else this.#mounts.push({ path, inner });
    this.#mounts.sort((a, b) => b.path.length - a.path.length);
    return inner;
  }

  /** What comes for the path is answered with 503, until it is mounted again; open connections stay. */
  unmount(path: string): void {
    const mounted = this.#mounts.find((mount) => mount.path === path);
    if (mounted) mounted.inner = undefined;
  }

  protected request(request: IncomingMessage, response: ServerResponse): void {
    const { connectionFilter } = this.options;
    stripClientPrefix(request);
    lingerAfterResponse(request, response, connectionFilter);
    if (connectionFilter && isPeerRequest(request))
      return this.#reject(response.setHeader('upgrade', TLS_UPGRADE), 426, TLS_UPGRADE_REQUIRED);
    const refusal = this.#findRejection(request);
    if (refusal) return this.#reject(response, 403, refusal);
    try {
      const mount = this.#findMount(request);
      if (mount && !mount.inner) return rejectAsNotReady(request, response);
      if (mount?.inner?.emit('request', request, response) === true) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      if (response.headersSent) response.destroy();
      else sendError(response, 500, { code: 'INTERNAL', message: 'the request could not be handled' });
      return;
    }
    if (connectionFilter) this.#reject(response, 404, notFoundError(request));
    else sendError(response, 404, notFoundError(request));
  }

  /** @param server reads anew what asks for an upgrade that we do not make. @returns whether the connection has left it */
  protected upgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    const { secureChannels } = this.options;
    // Past the guard: no page can ask for this, and a member may call us by any name.
    if (secureChannels && request.url === PEERS_PATH && request.headers.upgrade === TLS_UPGRADE) {
      if (!secureChannels.acceptUpgrade(request)) endUpgrade(socket, 429, TOO_MANY_FAILURES);
      return true;
    }
    if (ignoreUpgradeOffer(server, request, socket, head)) return false;
    stripClientPrefix(request);
    const refusal = this.#findRejection(request);
    if (secureChannels?.isOptional === false && isPeerRequest(request))
      endUpgrade(socket, 426, TLS_UPGRADE_REQUIRED);
    else if (refusal) endUpgrade(socket, 403, refusal);
    else this.#forwardUpgrade(request, socket, head);
    return true;
  }

  #reject(response: ServerResponse, status: number, error: ErrorBody): void {
    this.options.connectionFilter?.recordRejected(response.req);
    sendError(response.setHeader('connection', 'close'), status, error);
  }

  #forwardUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    try {
      const mount = this.#findMount(request);
      if (mount && !mount.inner) return endUpgrade(socket, 503, NOT_READY);
      if (mount?.inner?.emit('upgrade', request, socket, head) === true) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      socket.destroy();
      return;
    }
    rejectUpgrade(request, socket);
  }

  #findRejection(request: IncomingMessage): ErrorBody | undefined {
    const result = (this.options.connectionFilter ?? this.options).checkRequest(request);
    if (result.ok) return undefined;
    const refusal = forbiddenError(result.reason, result.hint);
    this.options.onRefused?.(request.socket.remoteAddress ?? '?', refusal);
    return refusal;
  }

  /** A server with nothing mounted yet is starting: it does not deny what it will have. */
  #findMount({ url, method }: IncomingMessage): { readonly inner: Server | undefined } | undefined {
    if (this.#mounts.length === 0) return { inner: undefined };
    return this.#mounts.find(
      ({ path }) => url?.startsWith(path) === true || (url === '*' && method === 'OPTIONS' && path === '/'),
    );
  }
}

const forbiddenError = (reason: string, hint: string): ErrorBody => ({
  code: 'FORBIDDEN',
  message: `this peer refuses the request: ${reason}`,
  hint,
});

const notFoundError = (request: IncomingMessage): ErrorBody => ({
  code: 'NOT_FOUND',
  message: `nothing is at ${JSON.stringify(request.url?.slice(0, 100) ?? '')}`,
  hint: `clients connect with Socket.IO, at the path ${CLIENTS_PATH}`,
});

export const isPeerRequest = ({ url = '' }: IncomingMessage): boolean => url.startsWith(PEERS_PATH);

/** Routes `CLIENTS_PATH` to the Socket.IO server, which is mounted at the default path. */
function stripClientPrefix(request: IncomingMessage): void {
  if (request.url?.startsWith(CLIENTS_PATH) === true) request.url = request.url.slice(ATTACHED_PREFIX.length);
}

const TLS_UPGRADE_REQUIRED = forbiddenError(
  `its cluster requires security, and links begin with an upgrade to ${TLS_UPGRADE}`,
  'a new peer needs an invitation; a proxy has to forward the headers Upgrade and Connection',
);

const TOO_MANY_FAILURES: ErrorBody = {
  code: 'RATE_LIMITED',
  message: 'too many attempts from this address have failed',
  hint: 'wait a few seconds',
};

const NOT_READY: ErrorBody = {
  code: 'PEER_UNREACHABLE',
  message: 'this peer takes no links at present: it starts, stops or waits for its disk',
  hint: 'try again later',
};

const serializeError = ({ message, ...about }: ErrorBody): string =>
  `${JSON.stringify({ error: message, ...about })}\n`;

/** An error would silence an `EventSource` of a browser for good; where the connection just ends it comes again. */
function rejectAsNotReady(request: IncomingMessage, response: ServerResponse): void {
  if (request.headers.accept?.includes('text/event-stream') === true) response.destroy();
  else sendError(response, 503, NOT_READY);
}

const isWebSocket = ({ headers }: IncomingMessage): boolean => /^websocket$/i.test(headers.upgrade ?? '');

/**
 * Any other protocol than WebSocket is an offer that may be ignored (RFC 9110, 7.8), as HTTP/2 that of `curl --http2` and of Java's
 * client: the request is read anew without it. @returns whether it was one
 */
export function ignoreUpgradeOffer(
  server: Server,
  request: IncomingMessage,
  socket: Duplex,
  head: Uint8Array,
): boolean {
  if (isWebSocket(request)) return false;
  const { method = '', url = '', rawHeaders } = request;
  let text = `${method} ${url} HTTP/1.1\r\n`;
  for (let i = 0; i + 1 < rawHeaders.length; i += 2)
    if (!/^(?:upgrade|connection|http2-settings)$/i.test(rawHeaders[i] ?? ''))
      text += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`;
  socket.unshift(Buffer.concat([Buffer.from(`${text}\r\n`, 'latin1'), head]));
  server.emit('setSecureContext' in server ? 'secureConnection' : 'connection', socket);
  return true;
}

/** Ends an upgrade that nobody takes. */
export const rejectUpgrade = (request: IncomingMessage, socket: Duplex): void =>
  endUpgrade(socket, 404, notFoundError(request));

function sendError(response: ServerResponse, status: number, error: ErrorBody): void {
  const body = serializeError(error);
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    'x-content-type-options': 'nosniff',
  });
  response.end(body);
  // What is left of the request's body would otherwise keep the connection from its end.
  response.req.resume();
}

function endUpgrade(socket: Duplex, status: number, error: ErrorBody): void {
  const body = serializeError(error);
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    'connection: close',
    ...(status === 426 ? [`upgrade: ${TLS_UPGRADE}`] : []),
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(body)}`,
  ];
  // The other side may never close: do not wait for it.
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
}
