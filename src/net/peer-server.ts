import type { IncomingMessage, Server as HttpServer } from 'node:http';
import { Server } from 'socket.io';
import { assert } from '../model/base/errors.ts';
import {
  formatRemoteAddress,
  reportEnd,
  type PeerConnection,
  type ConnectionListener,
  wrapConnection,
} from './peer-link.ts';
import { peerParser, MESSAGE } from './peer-parser.ts';
import { DIAL_FAILURES } from '../model/links/dial-failures.ts';
import { CLOSE_REASONS, describeDisconnect } from './disconnect-reasons.ts';
import { PEERS_PATH } from './url-paths.ts';
import { createWebSocketEngine, type RawSocket } from './engine-internals.ts';
import type { Duplex } from 'node:stream';

/** How long a new connection may take to complete the Socket.IO handshake. */
const CONNECT_TIMEOUT_MS = 5000;
/**
 * One day. It is used as Engine.IO's ping interval and ping timeout, which effectively disables the Engine.IO
 * heartbeat. That heartbeat would close a link that is paused for back-pressure. It is also unnecessary,
 * because links have their own pings.
 */
const DAY_MS = 86_400_000;
/**
 * The number of extra connections that are accepted beyond `maxLinks`. The server accepts these connections
 * only so that it can send them the reason for their rejection.
 */
const SPARE_CONNECTIONS = 16;

export interface PeerServerOptions {
  maxMessageBytes: number;
  maxLinks: number;
  /** Whether one more incoming link may be opened. */
  hasCapacity(): boolean;
  /** Opens a link on a connection. */
  open(connection: PeerConnection, socket: Duplex): ConnectionListener;
}

/**
 * Creates the server side of the transport. Requests must pass the origin check before they reach `inner`.
 */
export function createPeerServer(inner: HttpServer, options: PeerServerOptions): Server {
  const websockets = new WeakMap<IncomingMessage, RawSocket>();
  const io = new Server({
    path: PEERS_PATH,
    parser: peerParser,
    transports: ['websocket'],
    wsEngine: createWebSocketEngine((websocket, request) => websockets.set(request, websocket)),
    allowUpgrades: false,
    serveClient: false,
    perMessageDeflate: false,
    maxHttpBufferSize: options.maxMessageBytes,
    connectTimeout: CONNECT_TIMEOUT_MS,
    pingInterval: DAY_MS,
    pingTimeout: DAY_MS,
    destroyUpgrade: false,
    allowRequest: (_request, callback) => {
      const hasCapacity = io.engine.clientsCount < options.maxLinks + SPARE_CONNECTIONS;
      const refusal = hasCapacity ? null : DIAL_FAILURES.tooManyLinks;
      callback(refusal, hasCapacity);
    },
  });
  io.use((_socket, next) => {
    if (options.hasCapacity()) next();
    else next(Object.assign(new Error(DIAL_FAILURES.tooManyLinks), { data: { dialCode: 'tooManyLinks' } }));
  });
  io.on('connection', (socket) => {
    const raw = websockets.get(socket.request);
    assert(raw !== undefined, 'an accepted link must have a WebSocket');
    const remote = formatRemoteAddress(socket.request.socket);
    const send = (bytes: Uint8Array): unknown => socket.emit(MESSAGE, bytes);
    const connection = wrapConnection(socket.conn, raw, { remote, send });
    const sink = options.open(connection, socket.request.socket);
    socket.request.socket.prependListener('data', () => sink.receiving());
    // Use `onAny`. Ordinary listeners run a tick later, and are skipped if the socket has disconnected by
    // then.
    socket.onAny((_event: string, bytes: Uint8Array) => sink.received(bytes));
    socket.on('error', () => sink.ended(CLOSE_REASONS.badMessage));
    socket.on('disconnect', (reason, details) => sink.ended(describeDisconnect(reason, details)));
    reportEnd(raw, sink);
  });
  io.attach(inner);
  return io;
}
