import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket as TcpSocket } from 'node:net';
import type { Socket } from 'socket.io';
import type { WebSocket } from 'ws';
import { RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { overloaded } from './limits.ts';
import { type Authorizer, unauthenticatedError } from '../../services/auth/authorizer.ts';
import { runAfter, getBodyBytes, charge } from '../http/auth/bandwidth-throttle.ts';
import { ThrottledSocketSession } from './throttled-socket-session.ts';
import type { TokenRefresher, TokenRefreshers } from './token-refresher.ts';
import type { AuthResult, Authenticator } from '../../services/auth/authenticator.ts';
import { getSessionId, isAmbiguousQuery } from '../../net/engine-internals.ts';

/**
 * The maximum number of Engine.IO sessions that have not authenticated yet. They do not use client slots.
 * Above the limit, the oldest one is closed.
 */
const MAX_UNAUTHENTICATED = 4096;
/** How long Engine.IO may take to accept an upgrade. It waits for no I/O meanwhile. */
const UPGRADE_TIMEOUT_MS = 500;
/** A caller whose quota demands a longer pause may not open another connection. */
const MAX_PAUSE_TO_CONNECT_MS = 1000;

const parseQuery = ({ url = '' }: IncomingMessage): URLSearchParams =>
  new URL(url, 'http://peer').searchParams;

interface AdmissionLimits {
  readonly clients: number;
  /** The size of the largest JWT, or 0 if the peer accepts none. */
  readonly tokenBytes: number;
}

/**
 * Authenticates and throttles the Socket.IO clients of a secure peer. A client sends its token only after its
 * session is open. Until then, its traffic is charged to the quota of its address.
 */
export class SocketAuthMiddleware {
  readonly #authenticator: Authenticator;
  readonly #bySid = new Map<string, ThrottledSocketSession>();
  readonly #byFirstRequest = new WeakMap<IncomingMessage, ThrottledSocketSession>();
  readonly #pendingUpgrades = new WeakMap<IncomingMessage, (websocket: WebSocket) => void>();
  readonly #unauthenticated = new Set<ThrottledSocketSession>();
  /** The free slots for clients that have a JWT or no token. Together, they get half of the client slots. */
  #publicSlots: number;
  readonly #tokenBytes: number;
  readonly #refreshers: TokenRefreshers | undefined;

  constructor(authenticator: Authenticator, limits: AdmissionLimits, refreshers?: TokenRefreshers) {
    this.#authenticator = authenticator;
    this.#publicSlots = Math.ceil(limits.clients / 2);
    this.#tokenBytes = limits.tokenBytes;
    this.#refreshers = refreshers;
  }

  /** Returns a server that receives the requests of `outer` after any throttling delay. */
  wrap(outer: Server): Server {
    const inner = createServer();
    outer.on('request', (request, response) => this.#request(inner, request, response));
    outer.on('upgrade', (request, tcpSocket: TcpSocket, head) =>
      this.#throttle(request, 'websocket', (socketSession) => {
        this.#expectWebSocket(request, tcpSocket, socketSession);
        inner.emit('upgrade', request, tcpSocket, head);
      }),
    );
    return inner;
  }

  /** Called for each new WebSocket. Adds it to the session of its upgrade request. */
  onWebSocket(websocket: WebSocket, request: IncomingMessage): void {
    this.#pendingUpgrades.get(request)?.(websocket);
  }

  #expectWebSocket(
    request: IncomingMessage,
    tcpSocket: TcpSocket,
    socketSession: ThrottledSocketSession,
  ): void {
    // A connection that never becomes a WebSocket is not throttled, so it must not stay open.
    const deadline = setTimeout(() => tcpSocket.destroy(), UPGRADE_TIMEOUT_MS).unref();
    tcpSocket.on('error', () => tcpSocket.destroy());
    this.#pendingUpgrades.set(request, (websocket) => {
      clearTimeout(deadline);
      socketSession.addWebSocket(websocket, tcpSocket);
    });
  }

  #request(inner: Server, request: IncomingMessage, response: ServerResponse): void {
    const query = parseQuery(request);
    // A proxy without WebSockets turns each attempt to upgrade into a plain request. That is not an attack.
    if (query.get('transport') === 'websocket' && this.#bySid.has(query.get('sid') ?? '')) {
      this.#throttle(request, 'websocket', ({ auth }) => {
        charge(auth.principal.quota, request, response);
        response.writeHead(HTTP_STATUS.badRequest, { connection: 'close' }).end();
      });
      return;
    }
    this.#throttle(request, 'polling', (socketSession, isOpen) => {
      // Requests that belong to an open session are charged per packet. Other requests, such as downloads of
      // the client bundle, are charged here.
      const quota = isOpen ? undefined : socketSession.auth.principal.quota;
      charge(quota, request, response);
      // Disable compression. Socket.IO would compress its client bundle on every request, using the thread
      // pool that disk I/O also needs.
      delete request.headers['accept-encoding'];
      if (isOpen && request.method === 'POST') socketSession.onPost(request, response);
      inner.emit('request', request, response);
    });
  }

  #throttle(
    request: IncomingMessage,
    transport: string,
    next: (socketSession: ThrottledSocketSession, isOpen: boolean) => void,
  ): void {
    const query = parseQuery(request);
    const existing = this.#bySid.get(query.get('sid') ?? '');
    const { auth } = existing ?? this.#authenticator.identify(request);
    const { quota } = auth.principal;
    const waitMs = quota ? quota.queue() : 0;
    const isOverQuota = waitMs === undefined;
    const isTooLarge = existing !== undefined && !existing.canReceive(getBodyBytes(request));
    if (isOverQuota || isTooLarge || isAmbiguousQuery(query, transport)) {
      this.#authenticator.secureListener.rateLimiter.recordFailure(auth.address);
      if (isTooLarge && existing.isWaiting) existing.refuseOversized(request.socket);
      else request.socket.destroy();
      return;
    }
    runAfter(waitMs, request.socket, () => {
      const isOpen = existing !== undefined;
      const socketSession = existing ?? new ThrottledSocketSession(auth, this.#tokenBytes);
      if (!isOpen) this.#byFirstRequest.set(request, socketSession);
      this.#authenticator.secureListener.setUser(request.socket, socketSession);
      next(socketSession, isOpen);
    });
  }

  /** Called for each new Engine.IO connection, before authentication. */
  onConnection(connection: Socket['conn']): void {
    const socketSession = this.#getSocketSession(connection);
    const sid = getSessionId(connection);
    this.#bySid.set(sid, socketSession);
    this.#unauthenticated.add(socketSession);
    connection.once('close', () => {
      this.#bySid.delete(sid);
      this.#unauthenticated.delete(socketSession);
    });
    socketSession.onOpen(connection);
    const [oldest] = this.#unauthenticated;
    if (this.#unauthenticated.size > MAX_UNAUTHENTICATED) oldest?.terminate();
  }

  /**
   * @param takeSlot reserves a client slot after successful authentication
   * @throws `UNAUTHENTICATED`, `RATE_LIMITED`, `OVERLOADED`
   */
  async admit(client: Socket, takeSlot: (auth: Authorizer) => void): Promise<Authorizer> {
    const socketSession = this.#getSocketSession(client.conn);
    try {
      if (!socketSession.beginAuthentication()) {
        throw unauthenticatedError('a connection may attempt to authenticate only once');
      }
      const authResult = await this.#authenticator.authenticate(
        client.request,
        client.handshake.auth,
        socketSession.auth.address,
      );
      // The quota of a closed connection would never be released.
      const hasEnded = !socketSession.isWaiting || client.conn.readyState !== 'open';
      if (hasEnded) throw unauthenticatedError('the connection ended before it was authenticated');
      const { auth } = authResult;
      const release = this.#authenticator.admit(authResult, (reason) => socketSession.end(reason));
      client.conn.once('close', release);
      this.#checkAdmission(authResult, client);
      takeSlot(auth);
      socketSession.onAuthenticated(client, auth);
      this.#unauthenticated.delete(socketSession);
      if (!auth.isAnonymous) auth.record('logins', { act: 'connect' });
      return auth;
    } catch (error) {
      socketSession.auth.principal.quota?.chargeRejectedConnection();
      socketSession.end();
      throw error;
    }
  }

  /** Call it when an admitted client has connected. Returns `undefined` if it does not refresh its token. */
  startRefresher(client: Socket): TokenRefresher | undefined {
    return this.#refreshers?.start(client, this.#getSocketSession(client.conn));
  }

  /** Calls `listener` before the peer disconnects a client whose token has ended, or that floods the peer. */
  onEnd(client: Socket, listener: (error: RumeurError) => void): void {
    this.#getSocketSession(client.conn).onEnd = listener;
  }

  #checkAdmission({ auth }: AuthResult, client: Socket): void {
    const { grants, quota } = auth.principal;
    if (!quota) return;
    if (quota.pauseMs > MAX_PAUSE_TO_CONNECT_MS) {
      this.#authenticator.secureListener.rateLimiter.recordFailure(auth.address);
      throw new RumeurError('RATE_LIMITED', 'the caller has exceeded its rate limits', {
        hint: 'connect again in ten seconds',
      });
    }
    if (auth.isAnonymous && grants.length === 0) {
      throw auth.reject({ act: 'connect' }, unauthenticatedError('this peer requires a token'));
    }
    if (auth.isAnonymous || auth.principal.jwt) this.#takePublicSlot(client);
  }

  #takePublicSlot(client: Socket): void {
    if (this.#publicSlots === 0) {
      throw overloaded(
        'this peer has reached its limit of clients that have a JWT or no token',
        'use another peer, or raise limits.clients',
      );
    }
    this.#publicSlots--;
    // During an upgrade, the connection already has as many listeners as Node.js allows without a warning.
    client.conn.setMaxListeners(client.conn.getMaxListeners() + 1);
    client.conn.once('close', () => this.#publicSlots++);
  }

  #getSocketSession({ request }: Socket['conn']): ThrottledSocketSession {
    const socketSession = this.#byFirstRequest.get(request);
    if (socketSession) return socketSession;
    throw new RumeurError('INTERNAL', 'the connection bypassed the auth middleware');
  }
}
