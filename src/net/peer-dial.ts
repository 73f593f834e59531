import { assert } from '../model/base/assert.js';
import { addressOf, reportEnd, type RawSocket, type Wire, type WireSink, wireOn } from './peer-link.js';
import { peerParser, MESSAGE } from './peer-parser.js';
import { PEERS_PATH } from './paths.js';
import { DIAL_FAILED, closeReasonOf, dialFailureOf } from './disconnect-reasons.js';
import { Manager, NodeWebSocket } from './socket-io-client.cjs';
import type { Socket } from 'node:net';
import type { Seals } from './secure-channel-provider.js';
import { toRumeurError } from '../model/base/errors.js';

export interface DialOptions {
  /** From the start until Socket.IO says that we are connected, everything included. */
  timeoutMs: number;
  maxMessageBytes: number;
  seals?: Seals | undefined;
}

export interface DialEvents {
  /** @param sealed the connection, where `seals` has made it */
  connected(wire: Wire, sealed: Socket | undefined): WireSink;
  failed(reason: string): void;
}

/**
 * One attempt to reach a peer; ends in exactly one event, never before this returns.
 *
 * @returns ends the attempt, with `failed`; without effect once it has ended.
 */
export function dialPeer(url: string, options: DialOptions, events: DialEvents): (reason: string) => void {
  let raw: RawSocket | undefined;
  let remote = url;
  let link: WireSink | undefined;
  let sealed: Socket | undefined;
  const over = new AbortController();

  const webSocket = tamedWebSocket(
    options.maxMessageBytes,
    () => sealed,
    (created) => {
      raw = created;
      raw.once('upgrade', ({ socket }) => (remote = addressOf(socket)));
      reportEnd(raw, {
        ended: (reason) => (link === undefined ? fail(DIAL_FAILED.hungUp) : link.ended(reason)),
        gone: () => link?.gone(),
      });
    },
  );
  const manager = new Manager(url, {
    path: PEERS_PATH,
    parser: peerParser,
    transports: [webSocket],
    upgrade: false,
    reconnection: false,
    autoConnect: false,
  });
  // Ours covers the Socket.IO handshake as well.
  manager.timeout(false);
  const timer = setTimeout(() => fail(DIAL_FAILED.timeout), options.timeoutMs);
  const socket = manager.socket('/');

  const fail = (reason: string): void => {
    if (over.signal.aborted || link !== undefined) return;
    over.abort();
    clearTimeout(timer);
    socket.disconnect();
    raw?.terminate();
    sealed?.destroy();
    setImmediate(() => events.failed(reason));
  };
  socket.on('connect_error', (error) => fail(dialFailureOf(error)));
  socket.on('connect', () => {
    clearTimeout(timer);
    assert(raw !== undefined, 'a connection has a socket');
    const send = (bytes: Uint8Array): unknown => socket.emit(MESSAGE, bytes);
    link = events.connected(wireOn(manager.engine, raw, { remote, send }), sealed);
  });
  socket.onAny((_event: string, bytes: Uint8Array) => link?.received(bytes));
  socket.on('disconnect', (reason, details) => {
    if (link !== undefined) link.ended(closeReasonOf(reason, details));
    else fail(reason === 'parse error' ? DIAL_FAILED.notAPeer : DIAL_FAILED.hungUp);
  });
  const begin = (connection?: Socket): unknown => {
    sealed = connection;
    return over.signal.aborted ? sealed?.destroy() : socket.connect();
  };
  if (options.seals)
    options.seals
      .call(url, over.signal)
      .then(begin)
      .catch((error: unknown) => fail(reasonOf(error)));
  else begin();
  return fail;
}

function reasonOf(thrown: unknown): string {
  const { message, hint } = toRumeurError(thrown);
  return hint === undefined ? message : `${message} (${hint})`;
}

type Base = InstanceType<typeof NodeWebSocket>;

/** Engine.IO's WebSocket with bounds, and with its errors caught: a malformed handshake would throw in the event loop. */
function tamedWebSocket(
  maxMessageBytes: number,
  sealed: () => Socket | undefined,
  created: (ws: RawSocket) => void,
): typeof NodeWebSocket {
  return class extends NodeWebSocket {
    override createSocket(
      uri: string,
      protocols: string | string[] | undefined,
      opts: Record<string, unknown>,
    ): unknown {
      const ws = super.createSocket(uri, protocols, {
        ...opts,
        ...(sealed() && { agent: undefined, createConnection: sealed }),
        maxPayload: maxMessageBytes,
        perMessageDeflate: false,
      }) as RawSocket;
      created(ws);
      return ws;
    }

    protected override onPacket(packet: Parameters<Base['onPacket']>[0]): void {
      try {
        super.onPacket(packet);
      } catch (error) {
        this.onError(`invalid packet: ${String(error)}`, undefined);
      }
    }
  };
}
