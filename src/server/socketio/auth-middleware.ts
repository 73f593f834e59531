import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket as TcpSocket } from 'node:net';
import type { Socket } from 'socket.io';
import type { WebSocket } from 'ws';
import { RumeurError } from '../../model/base/errors.js';
import { overloaded } from './limits.js';
import type { SocketAuthHook } from './attach.js';
import { type Authorizer, unauthenticatedError } from '../../services/auth/authorizer.js';
import { runAfter, getBodyBytes, charge } from '../http/auth/throttle.js';
import { ThrottledSession } from './throttled-session.js';
import type { AuthResult, Authenticator } from '../../services/auth/authenticator.js';

/** Sessions that are not let in yet. They take no places of clients; for one more the oldest goes. */
const MAX_UNAUTHENTICATED = 4096;

/** Engine.IO would take another session than we do, unpack JSONP whose packets nobody has counted, or never answer. */
const isAmbiguous = (query: URLSearchParams, transport: string): boolean =>
  query.getAll('sid').length > 1 ||
  query.has('j') ||
  query.getAll('transport').some((named) => named !== transport);

/** The Socket.IO door of a secure peer. A token comes within a session, so until then its address pays. */
export class SocketAuthMiddleware implements SocketAuthHook {
  readonly #authenticator: Authenticator;
  readonly #bySession = new Map<string, ThrottledSession>();
  readonly #byFirstRequest = new WeakMap<IncomingMessage, ThrottledSession>();
  readonly #unauthenticated = new Set<ThrottledSession>();
  /** Left for callers without a token: from however many addresses, they leave half of all to others. */
  #anonymousSlots: number;

  constructor(authenticator: Authenticator, maxClients: number) {
    this.#authenticator = authenticator;
    this.#anonymousSlots = Math.ceil(maxClients / 2);
  }

  wrap(outer: Server): Server {
    const inner = createServer();
    outer.on('request', (request, response) => this.#request(inner, request, response));
    outer.on('upgrade', (request: IncomingMessage & { websocket?: WebSocket }, tcpSocket: TcpSocket, head) =>
      this.#throttle(request, 'websocket', (session) => {
        inner.emit('upgrade', request, tcpSocket, head);
        // Where Engine.IO leaves it. One that we cannot pace must not stay.
        if (request.websocket) session.addWebSocket(request.websocket, tcpSocket);
        else tcpSocket.destroySoon();
      }),
    );
    return inner;
  }

  #request(inner: Server, request: IncomingMessage, response: ServerResponse): void {
    this.#throttle(request, 'polling', (session, isKnown) => {
      // A session pays for its packets; a file of the client, or an error, is paid for here.
      charge(isKnown ? undefined : session.auth.principal.quota, request, response);
      // Socket.IO would compress its client anew each time, in the threads that the disk needs.
      delete request.headers['accept-encoding'];
      inner.emit('request', request, response);
      // A poll that is read to its end counts as given up.
      if (isKnown && request.method === 'POST') session.onPost(request);
    });
  }

  #throttle(
    request: IncomingMessage,
    transport: string,
    next: (session: ThrottledSession, isKnown: boolean) => void,
  ): void {
    const query = new URL(request.url ?? '', 'http://peer').searchParams;
    const known = this.#bySession.get(query.get('sid') ?? '');
    const { auth } = known ?? this.#authenticator.identify(request);
    const bytes = getBodyBytes(request);
    const waitMs = auth.principal.quota ? auth.principal.quota.queue() : 0;
    if (waitMs === undefined || isAmbiguous(query, transport) || known?.canReceive(bytes) === false) {
      this.#authenticator.secureListener.rateLimiter.recordFailure(auth.address);
      return void request.socket.destroy();
    }
    runAfter(waitMs, request.socket, () => {
      const session = known ?? new ThrottledSession(auth);
      if (!known) this.#byFirstRequest.set(request, session);
      this.#authenticator.secureListener.setUser(request.socket, session);
      next(session, known !== undefined);
    });
  }

  onConnection(connection: Socket['conn']): void {
    const session = this.#getSession(connection);
    const { sid } = connection.transport;
    this.#bySession.set(sid, session);
    this.#unauthenticated.add(session);
    connection.once('close', () => {
      this.#bySession.delete(sid);
      this.#unauthenticated.delete(session);
    });
    session.onOpen(connection);
    const [oldest] = this.#unauthenticated;
    if (this.#unauthenticated.size > MAX_UNAUTHENTICATED) oldest?.terminate();
  }

  admit(client: Socket, takeSlot: () => void): Authorizer {
    const session = this.#getSession(client.conn);
    try {
      if (!session.isWaiting || client.conn.readyState !== 'open')
        throw unauthenticatedError('a connection has one attempt');
      const authResult = this.#authenticator.identify(
        client.request,
        client.handshake.auth,
        session.auth.address,
      );
      const { auth } = authResult;
      client.conn.once(
        'close',
        this.#authenticator.admit(authResult, (why) => session.end(why)),
      );
      this.#checkAdmission(authResult, client);
      takeSlot();
      session.onAuthenticated(client, auth);
      this.#unauthenticated.delete(session);
      if (!auth.isAnonymous) auth.record('logins', { act: 'connect' });
      return auth;
    } catch (error) {
      session.auth.principal.quota?.chargeRejectedConnection();
      session.end();
      throw error;
    }
  }

  #checkAdmission({ auth }: AuthResult, client: Socket): void {
    const { grants, quota } = auth.principal;
    if (!quota) return;
    if (quota.pauseMs > 1000) {
      this.#authenticator.secureListener.rateLimiter.recordFailure(auth.address);
      throw new RumeurError('RATE_LIMITED', 'this caller has to pause', {
        hint: 'connect again in ten seconds',
      });
    }
    if (!auth.isAnonymous) return;
    if (grants.length === 0)
      throw auth.refuse({ act: 'connect' }, unauthenticatedError('this peer needs a token'));
    if (this.#anonymousSlots === 0)
      throw overloaded('all places for clients without a token are taken', 'use a token, or another peer');
    this.#anonymousSlots--;
    client.conn.once('close', () => this.#anonymousSlots++);
  }

  #getSession({ request }: Socket['conn']): ThrottledSession {
    const session = this.#byFirstRequest.get(request);
    if (session) return session;
    throw new RumeurError('INTERNAL', 'a connection has come past the usher');
  }
}
