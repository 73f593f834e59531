import type { Socket } from 'node:net';
import { useSmallTlsRecords } from '../model/base/tls-records.ts';
import { assert, toRumeurError } from '../model/base/errors.ts';
import {
  formatRemoteAddress,
  reportEnd,
  type PeerConnection,
  type ConnectionListener,
  wrapConnection,
} from './peer-link.ts';
import { peerParser, MESSAGE } from './peer-parser.ts';
import { PEERS_PATH } from './url-paths.ts';
import { createDialFailure, type DialFailure } from '../model/links/dial-failures.ts';
import { describeDisconnect, describeDialFailure, describeRefusedUpgrade } from './disconnect-reasons.ts';
import { Manager, type NodeWebSocket } from './socket-io-client.cjs';
import type { SecureChannelProvider } from './secure-channel-provider.ts';
import { createBoundedWebSocket, type RawSocket } from './engine-internals.ts';
import { createDialOptions, isLookupPending } from '../plumbing/host-lookup.ts';

export interface DialOptions {
  /** The time limit up to Socket.IO's `connect` event. Each step of a secure handshake restarts it. */
  timeoutMs: number;
  maxMessageBytes: number;
  secureChannels?: SecureChannelProvider | undefined;
}

export interface DialEvents {
  /** @param secureSocket the TLS socket, if `secureChannels` created one */
  connected(connection: PeerConnection, secureSocket: Socket | undefined): ConnectionListener;
  failed(failure: DialFailure): void;
}

/**
 * Makes one attempt to connect to a peer. Emits exactly one event, always after this function has returned.
 *
 * @returns a function that cancels the attempt and emits `failed`. It does nothing if the attempt has already
 *   ended.
 */
export function dialPeer(
  url: string,
  options: DialOptions,
  events: DialEvents,
): (failure: DialFailure) => void {
  let raw: RawSocket | undefined;
  let remote = url;
  /** Set once the dial has succeeded. A failure then ends the link instead of the dial. */
  let link: ConnectionListener | undefined;
  let secureSocket: Socket | undefined;
  let upgradedSocket: Socket | undefined;
  const aborter = new AbortController();

  const onCreated = (created: RawSocket): void => {
    raw = created;
    raw.once('upgrade', ({ socket }) => {
      remote = formatRemoteAddress(socket);
      upgradedSocket = socket;
      useSmallTlsRecords(socket);
    });
    raw.once('unexpected-response', (_request, { statusCode }) => fail(describeRefusedUpgrade(statusCode)));
    reportEnd(raw, {
      ended: (reason) => {
        if (link === undefined) fail(createDialFailure('hungUp'));
        else link.ended(reason);
      },
      closed: () => link?.closed(),
    });
  };
  const tcp = createDialOptions(aborter.signal);
  const webSocket = createBoundedWebSocket(options.maxMessageBytes, () => secureSocket, onCreated, tcp);
  const manager = createManager(url, webSocket);
  const timer = setTimeout(() => fail(describeTimeout(url)), options.timeoutMs);
  const socket = manager.socket('/');

  const fail = (failure: DialFailure): void => {
    if (aborter.signal.aborted || link !== undefined) return;
    aborter.abort();
    clearTimeout(timer);
    socket.disconnect();
    raw?.terminate();
    secureSocket?.destroy();
    setImmediate(() => events.failed(failure));
  };
  socket.on('connect_error', (error) => fail(describeDialFailure(error)));
  socket.on('connect', () => {
    clearTimeout(timer);
    assert(raw !== undefined, 'a connected dial must have a WebSocket');
    const send = (bytes: Uint8Array): unknown => socket.emit(MESSAGE, bytes);
    const connection = wrapConnection(manager.engine, raw, { remote, send });
    link = events.connected(connection, secureSocket);
    upgradedSocket?.prependListener('data', () => link?.receiving());
  });
  socket.onAny((_event: string, bytes: Uint8Array) => link?.received(bytes));
  socket.on('disconnect', (reason, details) => {
    if (link !== undefined) link.ended(describeDisconnect(reason, details));
    else if (reason === 'parse error') fail(createDialFailure('notAPeer'));
    else fail(createDialFailure('hungUp'));
  });
  const begin = (connection?: Socket): void => {
    secureSocket = connection;
    if (aborter.signal.aborted) secureSocket?.destroy();
    else socket.connect();
  };
  if (options.secureChannels) {
    const secured = options.secureChannels.dial(url, aborter.signal, () => timer.refresh());
    secured.then(begin).catch((error: unknown) => fail(describeError(error)));
  } else {
    begin();
  }
  return fail;
}

function createManager(url: string, webSocket: typeof NodeWebSocket): InstanceType<typeof Manager> {
  const manager = new Manager(url, {
    path: PEERS_PATH,
    parser: peerParser,
    transports: [webSocket],
    upgrade: false,
    reconnection: false,
    autoConnect: false,
  });
  // The dial has its own timer, which also covers the Socket.IO handshake.
  manager.timeout(false);
  return manager;
}

function describeTimeout(url: string): DialFailure {
  if (!isLookupPending(new URL(url).hostname)) return createDialFailure('timeout');
  return { reason: 'the lookup of the host name timed out', dialCode: 'nameUnknown' };
}

function describeError(thrown: unknown): DialFailure {
  const error = toRumeurError(thrown);
  const failure = describeDialFailure(error);
  return error.hint === undefined ? failure : { ...failure, reason: `${failure.reason} (${error.hint})` };
}
