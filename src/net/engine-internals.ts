/**
 * Every use that a peer makes of the internals of Engine.IO and Socket.IO, for its clients and for its links.
 * `test/unit/net/engine-internals.test.ts` checks each one against the installed versions. See
 * docs/internals/decisions.md for why they have no public alternative.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Socket as TcpSocket, TcpNetConnectOpts } from 'node:net';
import type { Server, Socket } from 'socket.io';
import { PacketType } from 'socket.io-parser';
import { type WebSocket, WebSocketServer } from 'ws';
import { useSmallTlsRecords } from '../model/base/tls-records.ts';
import { NodeWebSocket } from './socket-io-client.cjs';

type Connection = Socket['conn'];

/** The subset of the `ws` WebSocket API that peer links use. Engine.IO is built on `ws` on both sides. */
export interface RawSocket {
  once(event: 'upgrade', listener: (response: IncomingMessage) => void): unknown;
  once(
    event: 'unexpected-response',
    listener: (request: unknown, response: IncomingMessage) => void,
  ): unknown;
  prependOnceListener(event: 'close', listener: (code: number) => void): unknown;
  prependOnceListener(event: 'error', listener: (error: Error) => void): unknown;
  terminate(): void;
  pause(): void;
  resume(): void;
  /** The number of bytes that have not been handed to the operating system yet. */
  readonly bufferedAmount: number;
}

/** The methods and properties that Engine.IO's client and server sockets have in common. */
export interface EngineSocket {
  close(): unknown;
  on(event: 'packetCreate', listener: (packet: { data?: { length: number } }) => void): unknown;
  on(event: 'flush', listener: () => void): unknown;
}

/** The code that the Engine.IO client gives to an unreadable packet. */
export const BAD_PACKET_CODE = 'parser error';
/** The TCP socket of each WebSocket, for which `ws` has no public accessor. */
const TCP_SOCKETS = new WeakMap<object, Duplex>();

/**
 * Returns a class for the `wsEngine` option, which is the public way to reach the WebSockets of Engine.IO.
 * @param onWebSocket receives each WebSocket before Engine.IO does, however long the upgrade took
 */
export function createWebSocketEngine(
  onWebSocket: (websocket: WebSocket, request: IncomingMessage) => void,
): new () => WebSocketServer {
  return class extends WebSocketServer {
    override handleUpgrade(
      request: IncomingMessage,
      socket: Duplex,
      head: Buffer,
      accept: (websocket: WebSocket, request: IncomingMessage) => void,
    ): void {
      super.handleUpgrade(request, socket, head, (websocket) => {
        useSmallTlsRecords(socket);
        TCP_SOCKETS.set(websocket, request.socket);
        onWebSocket(websocket, request);
        accept(websocket, request);
      });
    }
  };
}

/** Returns `undefined` during long polling. */
function findTcpSocket(connection: Connection): Duplex | undefined {
  const { socket: websocket } = connection.transport as { socket?: object };
  return websocket && TCP_SOCKETS.get(websocket);
}

export function whenWebSocket(
  connection: Connection,
  listener: (tcp: Duplex, websocket: WebSocket) => void,
): void {
  const tcp = findTcpSocket(connection);
  if (tcp) listener(tcp, Reflect.get(connection.transport, 'socket') as WebSocket);
  else connection.once('upgrade', () => whenWebSocket(connection, listener));
}

interface PollingTransport {
  onRequest(request: IncomingMessage): void;
  write(body: string, options: unknown): void;
}

const findPolling = ({ transport }: Connection): PollingTransport | undefined =>
  transport.name === 'polling' ? (transport as unknown as PollingTransport) : undefined;

/** Reports each request in which a polling client sends packets, before its body is read. */
export function onPollingUpload(connection: Connection, listener: (request: IncomingMessage) => void): void {
  const polling = findPolling(connection);
  if (!polling) return;
  const onRequest = polling.onRequest.bind(polling);
  polling.onRequest = (request) => {
    if (request.method === 'POST') listener(request);
    onRequest(request);
  };
}

/** Reports each poll before Engine.IO answers it, and the upgrade that ends the polling. */
export function onPoll(connection: Connection, listener: () => void): void {
  if (!findPolling(connection)) return;
  connection.transport.prependListener('ready', listener);
  connection.once('upgrade', listener);
}

/** Reports the size of each response to a poll, in bytes. */
export function onPollingDownload(connection: Connection, listener: (bytes: number) => void): void {
  const polling = findPolling(connection);
  if (!polling) return;
  const write = polling.write.bind(polling);
  polling.write = (body, options) => {
    listener(Buffer.byteLength(body));
    write(body, options);
  };
}

export type Frame = string | Uint8Array;
export type OnSent = (error?: Error) => void;

/** Replaces the function that Engine.IO calls with each encoded packet, and returns the original one. */
export function interceptFrames(
  websocket: WebSocket,
  write: (frame: Frame, onSent: OnSent) => void,
): WebSocket['send'] {
  const send = websocket.send.bind(websocket);
  websocket.send = write as WebSocket['send'];
  return send;
}

/** Engine.IO closes a WebSocket right after it has passed the last frames. `listener` can still send them. */
export function beforeClose(websocket: WebSocket, listener: () => void): void {
  const close = websocket.close.bind(websocket);
  websocket.close = (code, reason) => {
    listener();
    close(code, reason);
  };
}

/** Returns the frame of an Engine.IO ping. */
export const encodePing = (payload: string): string => `2${payload}`;

/** Changes how long clients wait for a ping. Engine.IO has one `pingTimeout` for that, and for its own wait. */
export function advertisePingTimeout({ engine }: Server, pingTimeout: number): void {
  engine.on('flush', (_connection: Connection, [first]: { type: string; data: string }[]) => {
    if (first?.type !== 'open') return;
    first.data = JSON.stringify({ ...(JSON.parse(first.data) as object), pingTimeout });
  });
}

/**
 * Writes each batch of packets to a WebSocket with one system call, instead of one for each packet. Engine.IO
 * emits `flush` before it passes a batch to the transport, and `drain` synchronously afterwards.
 */
export function coalesceWrites(connection: Connection): void {
  connection.on('flush', (packets: readonly unknown[]) => {
    if (packets.length === 1) return;
    const tcp = findTcpSocket(connection);
    if (!tcp) return;
    tcp.cork();
    connection.once('drain', () => tcp.uncork());
  });
}

/** Reports the size of each packet that arrives, before Socket.IO parses it. */
export function onPacketReceived(connection: Connection, listener: (bytes: number) => void): void {
  connection.on('packet', ({ data }: { data?: { length: number } }) => listener(data?.length ?? 0));
}

/** Reports the size of each packet that enters the write buffer, synchronously from its `emit`. */
export function onPacketQueued(connection: EngineSocket, listener: (bytes: number) => void): void {
  connection.on('packetCreate', ({ data }) => listener(data?.length ?? 0));
}

/** Reports that the whole write buffer passes to the transport, as one batch. */
export function onFlush(connection: EngineSocket, listener: () => void): void {
  connection.on('flush', listener);
}

/** Whether the transport is still busy with the last batch. */
export const isSending = (connection: Connection): boolean => !connection.transport.writable;

/** Reports that the transport has finished a batch. The public event `drain` only reports the start of one. */
export function onBatchSent(connection: Connection, listener: () => void): void {
  connection.transport.on('ready', listener);
  connection.once('upgrade', () => {
    connection.transport.on('ready', listener);
    listener();
  });
}

/** Closes the connection and discards its backlog. A graceful close would wait for a client that does not read. */
export function terminate(connection: Connection): void {
  const { socket } = connection.transport as { socket?: { terminate?: () => void } };
  const discardsBacklog = true;
  connection.close(discardsBacklog);
  socket?.terminate?.();
}

/** Engine.IO has one ping interval for all connections, and no public method to send a ping. */
export function sendPing(connection: Connection, payload?: string): void {
  (connection as unknown as { sendPacket(type: 'ping', payload?: string): void }).sendPacket('ping', payload);
}

/** Restarts the heartbeat timeout, as if the client had answered a ping. */
export function resetHeartbeat(connection: Connection): void {
  connection.transport.emit('packet', { type: 'pong' });
}

/** Refuses a client whose handshake Socket.IO has not seen. */
export function sendConnectError(connection: Connection, { message, data }: Error & { data: unknown }): void {
  connection.write(`${PacketType.CONNECT_ERROR}${JSON.stringify({ message, data })}`);
}

/** Returns the query parameter `sid` of the further requests of a new connection. */
export const getSessionId = (connection: Connection): string => connection.transport.sid;

/** @param chunk a part of the body of a polling request */
export const countPacketSeparators = (chunk: Buffer | string): number =>
  String(chunk).split('\x1e').length - 1;

/**
 * Whether a URL query must be rejected because it could let the client bypass the throttling:
 * - With a repeated `sid` parameter, Engine.IO could pick a different session.
 * - With the `j` parameter, Engine.IO would decode JSONP, whose packets are not counted.
 * - With the wrong `transport` parameter, Engine.IO would never respond.
 */
export const isAmbiguousQuery = (query: URLSearchParams, transport: string): boolean =>
  query.getAll('sid').length > 1 ||
  query.has('j') ||
  query.getAll('transport').some((value) => value !== transport);

type Base = InstanceType<typeof NodeWebSocket>;

/**
 * Extends Engine.IO's WebSocket with a size limit. Also catches packet errors, because a malformed handshake
 * would otherwise throw an uncaught exception.
 */
export function createBoundedWebSocket(
  maxMessageBytes: number,
  getSecureSocket: () => TcpSocket | undefined,
  onCreated: (ws: RawSocket) => void,
  tcpOptions?: Partial<TcpNetConnectOpts>,
): typeof NodeWebSocket {
  return class extends NodeWebSocket {
    override createSocket(
      uri: string,
      protocols: string | string[] | undefined,
      opts: Record<string, unknown>,
    ): unknown {
      // Make `ws` use the authenticated connection, instead of opening its own.
      const connectionOptions = getSecureSocket()
        ? { agent: undefined, createConnection: getSecureSocket }
        : tcpOptions;
      const ws = super.createSocket(uri, protocols, {
        ...opts,
        ...connectionOptions,
        maxPayload: maxMessageBytes,
        perMessageDeflate: false,
      }) as RawSocket;
      onCreated(ws);
      return ws;
    }

    protected override onPacket(packet: Parameters<Base['onPacket']>[0]): void {
      try {
        super.onPacket(packet);
      } catch (error) {
        this.onError(`invalid packet: ${String(error)}`, { code: BAD_PACKET_CODE });
      }
    }
  };
}

/** A transport error of socket.io-client wraps an event of `ws`, which in turn wraps the system error. */
export function findRootCause(error: unknown): unknown {
  for (const key of ['description', 'error']) {
    const inner = (error as Record<string, unknown> | null | undefined)?.[key];
    if (typeof inner === 'object' && inner !== null) return findRootCause(inner);
  }
  return error;
}
