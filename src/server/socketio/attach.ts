import type { Server as HttpServer } from 'node:http';
import { Server, type Socket } from 'socket.io';
import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import { ALL_KEYS, EVERYWHERE } from '../../model/security/grant.ts';
import { COMMAND_HANDSHAKE } from '../../contract/client-handshake.ts';
import { MAX_VALUE_TRANSFER_MS } from '../../model/base/supported-links.ts';
import { advertisePingTimeout, coalesceWrites, createWebSocketEngine } from '../../net/engine-internals.ts';
import { rejectUpgradeAsNotReady } from '../../net/http/http-mux.ts';
import type { Dispatcher, AuthContext } from '../../services/dispatcher.ts';
import { ALLOW_ALL } from '../../services/auth/allow-all.ts';
import { checkProtocol, LibraryClients, MAX_DRAIN_MS } from './library-clients.ts';
import { ClientDecoder, ClientEncoder } from './codec.ts';
import { ClientConnection, type ServerState } from './client-connection.ts';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { wakeWaiting } from './connection-flow.ts';
import { ConnectionTracker } from './connection-tracker.ts';
import { ConnectionLimiter } from './connection-limiter.ts';
import { DEFAULT_EVENT_LIMITS, type EventLimits, maxMessageBytes, overloaded, toRefusal } from './limits.ts';
import { followTransfers } from './heartbeats.ts';
import { getPollingOptions, limitPolledPackets } from './polling-limits.ts';
import { Outboxes } from './outbox.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { SocketAuthMiddleware } from './auth-middleware.ts';
import { waitAtMost } from '../../plumbing/async/abort.ts';

const PATH = '/socket.io';
/** A client on this host needs less time than this to react to the shutdown notice, unless it is blocked. */
const MAX_LOCAL_DRAIN_MS = 250;

export interface SocketIoOptions {
  /** The limits that `DEFAULT_EVENT_LIMITS` contains are optional, and the others are required. */
  readonly limits: Omit<EventLimits, keyof typeof DEFAULT_EVENT_LIMITS> & Partial<EventLimits>;
  /**
   * The other origins whose web pages may connect; none by default. A request must first pass the HTTP
   * server's own origin check.
   */
  readonly allowedOrigins?: readonly string[];
  /** Set only on a secure peer. */
  readonly socketAuth?: SocketAuthMiddleware | undefined;
  readonly tables?: TableRegistry;
  /**
   * Called with each `INTERNAL` error and the name of the event that failed. Errors caused by a client are
   * not reported.
   */
  readonly report: (error: RumeurError, event: string) => void;
}

export interface SocketIoServer {
  /** Makes the library clients finish their calls and reconnect. Behind a proxy, that leads to another peer. */
  moveClients(): Promise<void>;
  /**
   * Finishes the pending calls of library clients on this host, so that the peer can stop before a blocked
   * client has disconnected. That client stays connected until `close`, and its further calls are refused as
   * not started. On a closed connection, the outcome of those calls would be unknown to it.
   */
  stopServing(): Promise<void>;
  /**
   * Rejects new clients, and lets the library clients move to other peers. Then rejects new requests, waits at
   * most `graceMs` (default 1,000) for pending requests, and disconnects all clients. The HTTP server stays
   * open.
   */
  close(graceMs?: number): Promise<void>;
}

/**
 * Serves the operations as Socket.IO events on an HTTP server, at the default path and namespace. Other
 * listeners of the server keep working.
 */
export function attachSocketIo(
  httpServer: HttpServer,
  dispatcher: Dispatcher,
  options: SocketIoOptions,
): SocketIoServer {
  const limits = { ...DEFAULT_EVENT_LIMITS, ...options.limits };
  const { allowedOrigins = [], report, socketAuth } = options;
  const reportBacklog = (bytes: number): void => {
    const message = `disconnected a client that had ${bytes} unread bytes`;
    report(overloaded(message, 'clients must read their responses'), 'responses');
  };
  const outboxes = new Outboxes(limits.unreadBytes, reportBacklog);
  const connectionLimiter = new ConnectionLimiter(limits.clients);
  const shared: ServerState = {
    dispatcher,
    limits,
    report,
    connectionLimiter,
    outboxes,
    subjectOutboxes: new Outboxes(limits.unreadBytes / 2, reportBacklog),
    libraryClients: new LibraryClients(),
    heldBytes: new FairShare(limits.pendingWriteBytes),
    waiting: new Set(),
    requests: 0,
    blockingRequests: 0,
    bytes: 0,
    stopping: false,
  };
  class BoundedDecoder extends ClientDecoder {
    constructor() {
      super(maxMessageBytes(limits));
    }
  }
  const canAccept = (): boolean => {
    if (shared.libraryClients.isDraining) return false;
    // A secure peer has a separate limit for connections that have not authenticated.
    if (socketAuth) return true;
    return connectionLimiter.canAccept(io);
  };
  const corsOptions = allowedOrigins.length === 0 ? {} : { cors: { origin: [...allowedOrigins] } };
  const io: Server = new Server(socketAuth?.wrap(httpServer) ?? httpServer, {
    path: PATH,
    parser: { Encoder: ClientEncoder, Decoder: BoundedDecoder },
    maxHttpBufferSize: maxMessageBytes(limits),
    ...getPollingOptions(maxMessageBytes(limits)),
    perMessageDeflate: false,
    httpCompression: false,
    allowRequest: ({ headers, socket }, callback) => {
      // After Engine.IO's 400, the client would fall back to long polling, which a load balancer breaks.
      if (shared.libraryClients.isDraining && headers.upgrade) rejectUpgradeAsNotReady(socket);
      else callback(null, canAccept());
    },
    wsEngine: createWebSocketEngine((websocket, request) => socketAuth?.onWebSocket(websocket, request)),
    ...corsOptions,
  });
  acceptClients(io, shared, socketAuth);
  options.tables?.register('clients', limits.clients, () => io.of('/').sockets.size);
  options.tables?.register('client_backlog_bytes', limits.unreadBytes, () => outboxes.size);
  const connections = new ConnectionTracker(httpServer, io, PATH);
  return {
    moveClients: () => shared.libraryClients.move(),
    stopServing: () => stopServing(shared),
    close: async (graceMs = 1000) => {
      await closeConnections(shared, connections, graceMs);
      io.engine.close();
    },
  };
}

async function closeConnections(
  shared: ServerState,
  connections: ConnectionTracker,
  graceMs: number,
): Promise<void> {
  const drained = shared.libraryClients.drain();
  if (drained) await drained;
  shared.stopping = true;
  wakeWaiting(shared);
  const deadline = Date.now() + graceMs;
  const idle = waitForRequests(shared, () => shared.requests === 0);
  await waitAtMost(idle, graceMs);
  await connections.close(deadline - Date.now());
}

async function stopServing(shared: ServerState): Promise<void> {
  await shared.libraryClients.drain(MAX_LOCAL_DRAIN_MS);
  shared.stopping = true;
  wakeWaiting(shared);
  const finished = waitForRequests(shared, () => shared.requests === shared.blockingRequests);
  await waitAtMost(finished, MAX_DRAIN_MS);
  shared.libraryClients.endWaits();
}

async function waitForRequests(shared: ServerState, isDone: () => boolean): Promise<void> {
  const requestEnded = new ConditionVariable();
  while (!isDone()) {
    shared.waiting.add(requestEnded);
    await requestEnded.wait();
  }
}

/** Any client can claim to be a command, so it must also have the grant that `doctor` needs. */
function isOperator({ handshake }: Socket, auth: AuthContext): boolean {
  if (handshake.auth['command'] !== COMMAND_HANDSHAKE.command) return false;
  // A stranger must not fill the spare slots of a peer that anonymous clients may read.
  const isPublic =
    auth.quota !== undefined && (auth.identity.name === null || auth.subjectGrants !== undefined);
  return !isPublic && auth.isAllowed('read', EVERYWHERE, ALL_KEYS);
}

function acceptClients(io: Server, shared: ServerState, socketAuth: SocketAuthMiddleware | undefined): void {
  const { connectionLimiter } = shared;
  // A plain client cannot see that a large value is arriving, and no ping can overtake that value.
  advertisePingTimeout(io, MAX_VALUE_TRANSFER_MS);
  io.engine.on('connection', (connection: Socket['conn']) => {
    connectionLimiter.onConnection(connection);
    socketAuth?.onConnection(connection);
    coalesceWrites(connection);
    limitPolledPackets(connection);
  });
  const admit = async (socket: Socket): Promise<AuthContext> => {
    const takeSlot = (auth: AuthContext): void => {
      checkProtocol(socket);
      connectionLimiter.enter(socket.conn, isOperator(socket, auth));
    };
    if (socketAuth) return socketAuth.admit(socket, takeSlot);
    takeSlot(ALLOW_ALL);
    return ALLOW_ALL;
  };
  io.use((socket, next) => {
    const accept = (auth: AuthContext): void => {
      socket.data = auth;
      next();
    };
    admit(socket).then(accept, (thrown: unknown) => next(toRefusal(toRumeurError(thrown))));
  });
  io.on('connection', (socket) => {
    const auth = socket.data as AuthContext;
    // A client with a token is never disconnected for being idle.
    if (auth.identity.name !== null) connectionLimiter.markActive(socket.conn);
    const connection = new ClientConnection(socket, auth, shared, socketAuth?.startRefresher(socket));
    socketAuth?.onEnd(socket, (error) => connection.failStreams(error));
    followTransfers(socket, connection.expiry);
    // Also close the underlying connection. There is only one namespace, so after the client leaves that
    // namespace, its connection would only waste a client slot.
    socket.on('disconnect', () => socket.conn.close());
  });
}
