import {
  createServer,
  STATUS_CODES,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { Duplex } from 'node:stream';
import { toRumeurError, type ErrorBody, type RumeurError } from '../../model/base/errors.js';
import type { Verdict } from './origin-check.js';
import { lingerAfterResponse } from './lingering-close.js';
import { CLIENTS_PATH, PEERS_PATH, SHARED_PREFIX, TO_TLS } from '../paths.js';
import type { Seals } from '../secure-channel-provider.js';
import type { Fence } from './connection-filter.js';
import type { TableRegistry } from '../../model/base/table-registry.js';

export interface DoorsOptions {
  /** Judges a request before anybody else sees it. */
  readonly judge: (request: IncomingMessage) => Verdict;
  /** In a secure cluster. */
  readonly seals?: Seals | undefined;
  readonly fence?: Fence | undefined;
  /** An error that no caller waits for, as when the system runs out of file descriptors. For the log. */
  readonly onError?: ((error: RumeurError) => void) | undefined;
  /** A request was refused, by whom and why. For the log. */
  readonly onRefused?: ((from: string, error: ErrorBody) => void) | undefined;
}

/** Where a server listens. */
export interface Address {
  readonly scheme: 'http' | 'https';
  /** As one gives it to `listen`. */
  readonly host: string;
  readonly port: number;
}

/**
 * What a peer answers over HTTP, at a server of its own or at one that it shares. Every request and upgrade passes the guard first, then goes to whom its path
 * is mounted for. Socket.IO's own `allowRequest` would miss its client bundle and answers upgrades with 400.
 */
export abstract class Doors {
  protected readonly options: DoorsOptions;
  readonly #mounts: { readonly path: string; inner: Server | undefined }[] = [];

  protected constructor(options: DoorsOptions) {
    this.options = options;
    options.seals?.inside.on('upgrade', (request, socket, head) =>
      isForPeers(request) ? this.#pass(request, socket, head) : refuseUpgrade(request, socket),
    );
  }

  /** `undefined` while it does not listen. */
  abstract readonly address: Address | undefined;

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
    const { fence } = this.options;
    stripClientPrefix(request);
    lingerAfterResponse(request, response, fence);
    if (fence && isForPeers(request))
      return this.#refuse(response.setHeader('upgrade', TO_TLS), 426, NO_UPGRADE);
    const refusal = this.#refusalOf(request);
    if (refusal) return this.#refuse(response, 403, refusal);
    try {
      const mount = this.#mountFor(request);
      if (mount && !mount.inner) return refuseForNow(request, response);
      if (mount?.inner?.emit('request', request, response) === true) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      if (response.headersSent) response.destroy();
      else answerError(response, 500, { code: 'INTERNAL', message: 'the request could not be handled' });
      return;
    }
    if (fence) this.#refuse(response, 404, notFound(request));
    else answerError(response, 404, notFound(request));
  }

  /** @param server reads anew what asks for an upgrade that we do not make. @returns whether the connection has left it */
  protected upgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    const { seals } = this.options;
    // Past the guard: no page can ask for this, and a member may call us by any name.
    if (seals && request.url === PEERS_PATH && request.headers.upgrade === TO_TLS) {
      if (!seals.answer(request)) endUpgrade(socket, 429, TOO_OFTEN);
      return true;
    }
    if (ignoreOffer(server, request, socket, head)) return false;
    stripClientPrefix(request);
    const refusal = this.#refusalOf(request);
    if (seals?.isOptional === false && isForPeers(request)) endUpgrade(socket, 426, NO_UPGRADE);
    else if (refusal) endUpgrade(socket, 403, refusal);
    else this.#pass(request, socket, head);
    return true;
  }

  #refuse(response: ServerResponse, status: number, error: ErrorBody): void {
    this.options.fence?.wasted(response.req);
    answerError(response.setHeader('connection', 'close'), status, error);
  }

  #pass(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    try {
      const mount = this.#mountFor(request);
      if (mount && !mount.inner) return endUpgrade(socket, 503, NOT_READY);
      if (mount?.inner?.emit('upgrade', request, socket, head) === true) return;
    } catch (error) {
      this.options.onError?.(toRumeurError(error));
      socket.destroy();
      return;
    }
    refuseUpgrade(request, socket);
  }

  #refusalOf(request: IncomingMessage): ErrorBody | undefined {
    const verdict = (this.options.fence ?? this.options).judge(request);
    if (verdict.ok) return undefined;
    const refusal = forbidden(verdict.reason, verdict.hint);
    this.options.onRefused?.(request.socket.remoteAddress ?? '?', refusal);
    return refusal;
  }

  /** A server with nothing mounted yet is starting: it does not deny what it will have. */
  #mountFor({ url, method }: IncomingMessage): { readonly inner: Server | undefined } | undefined {
    if (this.#mounts.length === 0) return { inner: undefined };
    return this.#mounts.find(
      ({ path }) => url?.startsWith(path) === true || (url === '*' && method === 'OPTIONS' && path === '/'),
    );
  }
}

const forbidden = (reason: string, hint: string): ErrorBody => ({
  code: 'FORBIDDEN',
  message: `this peer refuses the request: ${reason}`,
  hint,
});

const notFound = (request: IncomingMessage): ErrorBody => ({
  code: 'NOT_FOUND',
  message: `nothing is at ${JSON.stringify(request.url?.slice(0, 100) ?? '')}`,
  hint: `clients connect with Socket.IO, at the path ${CLIENTS_PATH}`,
});

export const isForPeers = ({ url = '' }: IncomingMessage): boolean => url.startsWith(PEERS_PATH);

/** Routes `CLIENTS_PATH` to the Socket.IO server, which is mounted at the default path. */
function stripClientPrefix(request: IncomingMessage): void {
  if (request.url?.startsWith(CLIENTS_PATH) === true) request.url = request.url.slice(SHARED_PREFIX.length);
}

const NO_UPGRADE = forbidden(
  `its cluster requires security, and links begin with an upgrade to ${TO_TLS}`,
  'a new peer needs an invitation; a proxy has to forward the headers Upgrade and Connection',
);

const TOO_OFTEN: ErrorBody = {
  code: 'RATE_LIMITED',
  message: 'too many attempts from this address have failed',
  hint: 'wait a few seconds',
};

const NOT_READY: ErrorBody = {
  code: 'PEER_UNREACHABLE',
  message: 'this peer takes no links at present: it starts, stops or waits for its disk',
  hint: 'try again later',
};

const jsonOf = ({ message, ...about }: ErrorBody): string =>
  `${JSON.stringify({ error: message, ...about })}\n`;

/** An error would silence an `EventSource` of a browser for good; where the connection just ends it comes again. */
function refuseForNow(request: IncomingMessage, response: ServerResponse): void {
  if (request.headers.accept?.includes('text/event-stream') === true) response.destroy();
  else answerError(response, 503, NOT_READY);
}

const isWebSocket = ({ headers }: IncomingMessage): boolean => /^websocket$/i.test(headers.upgrade ?? '');

/**
 * Any other protocol than WebSocket is an offer that may be ignored (RFC 9110, 7.8), as HTTP/2 that of `curl --http2` and of Java's
 * client: the request is read anew without it. @returns whether it was one
 */
export function ignoreOffer(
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
export const refuseUpgrade = (request: IncomingMessage, socket: Duplex): void =>
  endUpgrade(socket, 404, notFound(request));

function answerError(response: ServerResponse, status: number, error: ErrorBody): void {
  const body = jsonOf(error);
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
  const body = jsonOf(error);
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    'connection: close',
    ...(status === 426 ? [`upgrade: ${TO_TLS}`] : []),
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(body)}`,
  ];
  // The other side may never close: do not wait for it.
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
}
