import {
  createServer,
  STATUS_CODES,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { Duplex } from 'node:stream';
import { toRumeurError, type ErrorBody, type RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import type { RequestCheckResult } from './origin-check.ts';
import { hasBody } from './has-body.ts';
import { lingerAfterResponse } from './linger-after-response.ts';
import { CLIENTS_PATH, MEMBERSHIP_PATH, PEERS_PATH, ATTACHED_PREFIX, TLS_UPGRADE } from '../url-paths.ts';
import type { SecureChannelProvider } from '../secure-channel-provider.ts';
import type { ConnectionFilter } from './connection-filter.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';

export interface HttpMuxOptions {
  /** Checks a request before any handler sees it. */
  readonly checkRequest: (request: IncomingMessage) => RequestCheckResult;
  /** Present only in a secure cluster. */
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly connectionFilter?: ConnectionFilter | undefined;
  /** Logs an error that cannot be returned to any caller, such as running out of file descriptors. */
  readonly onError?: ((error: RumeurError) => void) | undefined;
  /** Logs a rejected request with its source address. */
  readonly onRefused?: ((from: string, error: ErrorBody) => void) | undefined;
}

/** Where a server listens. */
export interface ListenAddress {
  readonly scheme: 'http' | 'https';
  /** The host, in the format that `listen` accepts. */
  readonly host: string;
  readonly port: number;
}

/**
 * Routes a peer's HTTP requests and upgrades by path prefix, on either the peer's own server or an
 * application's server.
 *
 * Every request passes the origin check first. The check cannot use Socket.IO's `allowRequest` hook, for two
 * reasons. Socket.IO skips the hook for requests for its client bundle, and it responds with status 400 when
 * the hook rejects an upgrade.
 */
export abstract class HttpMux {
  protected readonly options: HttpMuxOptions;
  readonly #mounts: { readonly path: string; inner: Server | undefined }[] = [];

  protected constructor(options: HttpMuxOptions) {
    this.options = options;
    options.secureChannels?.innerServer.on('upgrade', (request, socket, head) => {
      if (isPeerRequest(request)) this.#forwardUpgrade(request, socket, head);
      else rejectUpgrade(request, socket);
    });
  }

  /** `undefined` while the server is not listening. */
  abstract readonly address: ListenAddress | undefined;

  /** Absent on a shared server, where the application manages the connections. */
  registerTables?(tables: TableRegistry): void;

  /** Starts accepting requests. @throws RumeurError `IN_USE`, `CONFIG_INVALID` */
  abstract listen(host: string, port: number): Promise<unknown>;

  /** Ends all open requests and connections. */
  abstract close(): Promise<void>;

  /**
   * Returns a non-listening server that receives the requests for `path` once they have passed the origin
   * check. Attach Socket.IO to that server, or listen to its `request` and `upgrade` events. Each path needs
   * its own server, because Engine.IO closes upgrades that it does not recognise.
   * @param path a prefix of the request's path, with a leading slash. The longest matching path wins.
   *   Mounting a path again replaces its server.
   */
  mount(path: string): Server {
    const inner = createServer();
    const mounted = this.#mounts.find((mount) => mount.path === path);
    if (mounted) mounted.inner = inner;
    else this.#mounts.push({ path, inner });
    this.#mounts.sort((a, b) => b.path.length - a.path.length);
    return inner;
  }

  /** Responds with 503 to requests for the path until it is mounted again. Open connections are kept. */
  unmount(path: string): void {
    const mounted = this.#mounts.find((mount) => mount.path === path);
    if (mounted) mounted.inner = undefined;
  }

  protected request(request: IncomingMessage, response: ServerResponse): void {
    const { connectionFilter } = this.options;
    const { url = '' } = request;
    const isFromClient = url.startsWith(CLIENTS_PATH);
    // Handlers must not mistake an ignored offer for an upgrade.
    delete request.headers.upgrade;
    stripClientPrefix(request);
    lingerAfterResponse(request, response, connectionFilter);
    if (connectionFilter && isPeerRequest(request)) {
      response.setHeader('upgrade', TLS_UPGRADE);
      this.#reject(response, HTTP_STATUS.upgradeRequired, TLS_UPGRADE_REQUIRED);
      return;
    }
    const rejection = this.#findRejection(request);
    // Without this header, a browser hides the rejection, and the client reports an unreachable peer.
    // The body contains only fixed text and parts of the request.
    if (rejection && isFromClient) response.setHeader('access-control-allow-origin', '*');
    if (rejection) {
      this.#reject(response, HTTP_STATUS.forbidden, rejection.error, rejection.page);
      return;
    }
    try {
      const mount = this.#findMount(request);
      if (mount && !mount.inner) {
        rejectAsNotReady(request, response);
        return;
      }
      const isHandled = mount?.inner?.emit('request', request, response);
      if (isHandled) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      if (response.headersSent) {
        response.destroy();
      } else {
        sendError(response, HTTP_STATUS.internalServerError, {
          code: 'INTERNAL',
          message: 'the request could not be handled',
        });
      }
      return;
    }
    if (connectionFilter) this.#reject(response, HTTP_STATUS.notFound, notFoundError(request));
    else sendError(response, HTTP_STATUS.notFound, notFoundError(request));
  }

  /**
   * Returns whether the peer switches protocols for a request. It serves any other offer as plain HTTP (RFC 9110,
   * 7.8). For example, `curl --http2` and Java's HTTP client offer an upgrade to HTTP/2.
   */
  protected acceptsUpgrade(request: IncomingMessage): boolean {
    // With a body, Node.js would pass a stream instead of the socket.
    if (hasBody(request)) return false;
    const isTlsUpgrade = request.url === PEERS_PATH && request.headers.upgrade === TLS_UPGRADE;
    return isWebSocket(request) || (isTlsUpgrade && this.options.secureChannels !== undefined);
  }

  /** Handles a request that `acceptsUpgrade` has accepted. */
  protected upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { secureChannels } = this.options;
    // Skip the origin check for the TLS upgrade. A web page cannot request this upgrade, and a cluster member
    // may use any host name.
    if (secureChannels && request.headers.upgrade === TLS_UPGRADE) {
      const isAccepted = secureChannels.acceptUpgrade(request);
      if (!isAccepted) endUpgrade(socket, HTTP_STATUS.tooManyRequests, TOO_MANY_FAILURES);
      return;
    }
    stripClientPrefix(request);
    const rejection = this.#findRejection(request);
    const requiresTls = secureChannels !== undefined && !secureChannels.isOptional;
    if (requiresTls && isPeerRequest(request)) {
      endUpgrade(socket, HTTP_STATUS.upgradeRequired, TLS_UPGRADE_REQUIRED);
    } else if (rejection) {
      endUpgrade(socket, HTTP_STATUS.forbidden, rejection.error);
    } else {
      this.#forwardUpgrade(request, socket, head);
    }
  }

  #reject(response: ServerResponse, status: number, error: ErrorBody, page?: string): void {
    this.options.connectionFilter?.recordRejected(response.req);
    response.setHeader('connection', 'close');
    sendError(response, status, error, page);
  }

  #forwardUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    try {
      const mount = this.#findMount(request);
      if (mount && !mount.inner) {
        rejectUpgradeAsNotReady(socket);
        return;
      }
      const isHandled = mount?.inner?.emit('upgrade', request, socket, head);
      if (isHandled) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      socket.destroy();
      return;
    }
    rejectUpgrade(request, socket);
  }

  #findRejection(request: IncomingMessage): { error: ErrorBody; page: string | undefined } | undefined {
    const checker = this.options.connectionFilter ?? this.options;
    const result = checker.checkRequest(request);
    if (result.ok) return undefined;
    const { reason, hint, check, page } = result;
    const error = { ...forbiddenError(reason, hint), ...(check && { details: { check } }) };
    this.options.onRefused?.(request.socket.remoteAddress ?? '?', error);
    return { error, page };
  }

  /**
   * Finds the mounted server that handles a request. If no path is mounted yet, the peer is still starting.
   * In that case, the method returns `{ inner: undefined }`, so that the response is 503 instead of 404.
   */
  #findMount({ url = '', method }: IncomingMessage): { readonly inner: Server | undefined } | undefined {
    if (this.#mounts.length === 0) return { inner: undefined };
    // `OPTIONS *` addresses the server as a whole.
    const target = url === '*' && method === 'OPTIONS' ? '/' : url;
    return this.#mounts.find(({ path }) => target.startsWith(path));
  }
}

const forbiddenError = (reason: string, hint: string): ErrorBody => ({
  code: 'FORBIDDEN',
  message: `this peer rejected the request: ${reason}`,
  hint,
});

const MAX_QUOTED_URL_LENGTH = 100;

const notFoundError = ({ url = '' }: IncomingMessage): ErrorBody => ({
  code: 'NOT_FOUND',
  message: `no route for ${JSON.stringify(url.slice(0, MAX_QUOTED_URL_LENGTH))}`,
  hint: `clients connect with Socket.IO, at the path ${CLIENTS_PATH}`,
});

export const isPeerRequest = ({ url = '' }: IncomingMessage): boolean => url.startsWith(PEERS_PATH);

/** Removes the prefix from the paths that clients use at both standalone and shared servers. */
function stripClientPrefix(request: IncomingMessage): void {
  const { url = '' } = request;
  if (url.startsWith(CLIENTS_PATH) || url.startsWith(MEMBERSHIP_PATH)) {
    request.url = url.slice(ATTACHED_PREFIX.length);
  }
}

const TLS_UPGRADE_REQUIRED = forbiddenError(
  `the cluster requires security, so connections between peers must start with an upgrade to ${TLS_UPGRADE}`,
  'a new peer needs an invitation. If there is a proxy, it must forward the Upgrade and Connection headers',
);

const TOO_MANY_FAILURES: ErrorBody = {
  code: 'RATE_LIMITED',
  message: 'too many failed attempts from this address',
  hint: 'wait a few seconds',
};

const NOT_READY: ErrorBody = {
  code: 'PEER_UNREACHABLE',
  message: 'this peer is not ready: it is starting, stopping or waiting for its disk',
  hint: 'try again later',
};

const serializeError = ({ message, ...rest }: ErrorBody): string =>
  `${JSON.stringify({ error: message, ...rest })}\n`;

/**
 * Responds with 503. If the request is for server-sent events, closes the connection instead. A browser's
 * `EventSource` gives up after an error response, but reconnects after a closed connection.
 */
function rejectAsNotReady(request: IncomingMessage, response: ServerResponse): void {
  if (request.headers.accept?.includes('text/event-stream')) response.destroy();
  else sendError(response, HTTP_STATUS.serviceUnavailable, NOT_READY);
}

const isWebSocket = ({ headers }: IncomingMessage): boolean => /^websocket$/i.test(headers.upgrade ?? '');

/** Rejects an upgrade that has no handler. */
const rejectUpgrade = (request: IncomingMessage, socket: Duplex): void =>
  endUpgrade(socket, HTTP_STATUS.notFound, notFoundError(request));

/** Rejects an upgrade with 503, which lets a load balancer try another peer. */
export const rejectUpgradeAsNotReady = (socket: Duplex): void =>
  endUpgrade(socket, HTTP_STATUS.serviceUnavailable, NOT_READY);

function sendError(response: ServerResponse, status: number, error: ErrorBody, page?: string): void {
  const body = page ?? serializeError(error);
  response.writeHead(status, {
    'content-type': page === undefined ? 'application/json' : 'text/plain; charset=utf-8',
    'content-length': Buffer.byteLength(body),
    'x-content-type-options': 'nosniff',
  });
  response.end(body);
  // Discard the rest of the request body, which would otherwise keep the connection open.
  response.req.resume();
}

function endUpgrade(socket: Duplex, status: number, error: ErrorBody): void {
  const body = serializeError(error);
  const head = [`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`, 'connection: close'];
  if (status === HTTP_STATUS.upgradeRequired) head.push(`upgrade: ${TLS_UPGRADE}`);
  head.push('content-type: application/json', `content-length: ${Buffer.byteLength(body)}`);
  // Do not wait for the client, which may never close its side.
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
}
