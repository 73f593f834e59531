import type { Server as HttpServer } from 'node:http';
import { Server, type Socket } from 'socket.io';
import { type RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { Dispatcher, AuthContext } from '../../services/dispatcher.js';
import { ALLOW_ALL } from '../../services/auth/allow-all.js';
import { ClientDecoder, ClientEncoder } from './codec.js';
import { ClientConnection, type ServerState } from './connection.js';
import { ConnectionTracker, waitAtMost } from './connection-tracker.js';
import { ConnectionLimiter } from './connection-limiter.js';
import { DEFAULT_EVENT_LIMITS, type EventLimits, maxMessageBytes, overloaded } from './limits.js';
import { Outboxes } from './outbox.js';
import type { TableRegistry } from '../../model/base/table-registry.js';

const PATH = '/socket.io';

export interface SocketIoOptions {
  readonly limits: Omit<EventLimits, keyof typeof DEFAULT_EVENT_LIMITS> & Partial<EventLimits>;
  /** Other origins whose pages may connect; none by default. The guard of the HTTP server comes before. */
  readonly allowedOrigins?: readonly string[];
  /** Of a secure peer. */
  readonly socketAuth?: SocketAuthHook | undefined;
  readonly tables?: TableRegistry;
  /** Told of errors that are no client's fault (`INTERNAL`), with the event that met them. */
  readonly report: (error: RumeurError, event: string) => void;
}

export interface SocketIoServer {
  /** How many clients are connected. */
  readonly clients: number;
  /**
   * Refuses new clients and requests, waits for the requests that are under way, then disconnects everybody. What
   * takes longer than `graceMs` (default 1,000) is cut off. The HTTP server stays open.
   */
  close(graceMs?: number): Promise<void>;
}

/**
 * Serves the Socket.IO events of the contract on an HTTP server, at the default path and namespace, beside
 * whatever else listens there.
 */
export function attachSocketIo(
  httpServer: HttpServer,
  dispatcher: Dispatcher,
  options: SocketIoOptions,
): SocketIoServer {
  const limits = { ...DEFAULT_EVENT_LIMITS, ...options.limits };
  const { report, socketAuth } = options;
  const outboxes = new Outboxes(limits.unreadBytes, (bytes) =>
    report(overloaded(`a client that leaves ${bytes} bytes unread was cut off`, 'read them'), 'answers'),
  );
  const connectionLimiter = new ConnectionLimiter(limits.clients);
  const shared: ServerState = {
    dispatcher,
    limits,
    report,
    connectionLimiter,
    outboxes,
    pending: new Set(),
    bytes: 0,
    stopping: false,
  };
  const { allowedOrigins = [] } = options;
  class BoundedDecoder extends ClientDecoder {
    constructor() {
      super(maxMessageBytes(limits));
    }
  }
  const io: Server = new Server(socketAuth?.wrap(httpServer) ?? httpServer, {
    path: PATH,
    parser: { Encoder: ClientEncoder, Decoder: BoundedDecoder },
    maxHttpBufferSize: maxMessageBytes(limits),
    perMessageDeflate: false,
    httpCompression: false,
    allowRequest: (_request, answer) =>
      answer(null, !shared.stopping && (socketAuth !== undefined || connectionLimiter.canAccept(io))),
    ...(allowedOrigins.length === 0 ? {} : { cors: { origin: [...allowedOrigins] } }),
  });
  acceptClients(io, shared, socketAuth);
  options.tables?.register('clients', limits.clients, () => io.of('/').sockets.size);
  options.tables?.register('client_backlog_bytes', limits.unreadBytes, () => outboxes.size);
  const connections = new ConnectionTracker(httpServer, io, PATH);
  return {
    get clients() {
      return io.of('/').sockets.size;
    },
    close: async (graceMs = 1000) => {
      shared.stopping = true;
      const deadline = Date.now() + graceMs;
      await waitAtMost(Promise.allSettled(shared.pending), graceMs);
      await connections.close(deadline - Date.now());
      io.engine.close();
    },
  };
}

function acceptClients(io: Server, shared: ServerState, socketAuth: SocketAuthHook | undefined): void {
  const { connectionLimiter } = shared;
  io.engine.on('connection', (connection: Socket['conn']) => {
    connectionLimiter.onConnection(connection);
    socketAuth?.onConnection(connection);
  });
  const admit = (socket: Socket): AuthContext => {
    if (socketAuth) return socketAuth.admit(socket, () => connectionLimiter.enter(socket.conn));
    connectionLimiter.enter(socket.conn);
    return ALLOW_ALL;
  };
  io.use((socket, next) => {
    try {
      socket.data = admit(socket);
    } catch (thrown) {
      const refusal = toRumeurError(thrown);
      // What a client gets to see of an error are its message and its `data`.
      return next(
        Object.assign(new Error(`${refusal.code}: ${refusal.message}`), { data: refusal.toBody() }),
      );
    }
    next();
  });
  io.on('connection', (socket) => {
    const auth = socket.data as AuthContext;
    // Who has shown a token has said enough to keep his place.
    if (auth.identity.name !== null) connectionLimiter.markActive(socket.conn);
    new ClientConnection(socket, auth, shared);
    // There is but one namespace: without it a connection is of no use, and takes a place.
    socket.on('disconnect', () => socket.conn.close());
  });
}

/** What stands before the events of a secure peer. */
export interface SocketAuthHook {
  /** @returns a server that gets what comes to this one, each request in its turn */
  wrap(outer: HttpServer): HttpServer;
  /** A connection that is no client yet. */
  onConnection(connection: Socket['conn']): void;
  /** @param seat takes a place for who may come in. @throws `UNAUTHENTICATED`, `RATE_LIMITED`, `OVERLOADED` */
  admit(client: Socket, takeSlot: () => void): AuthContext;
}
