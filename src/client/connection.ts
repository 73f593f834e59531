/**
 * One Socket.IO connection to one peer, at the level of events and replies. The remote `Database`, the CLI
 * and the console all use it.
 *
 * Call `open` before `call`, and again after a disconnect: the connection never reconnects or resends by
 * itself. Every failure is a `RumeurError`, and every call settles.
 *
 * If the peer supports pipelining, the calls of one tick share a packet. Call `flush` before you emit an event
 * on `socket`, or the event overtakes those calls.
 */
import type { ManagerOptions, Socket, SocketOptions, io } from 'socket.io-client';
import { CLIENTS_PATH, type LibraryLimits, LIMITS_EVENT } from '../contract/client-handshake.js';
import type { Reply } from '../contract/operation.js';
import {
  CALLS_EVENT,
  MIN_ATTACHED_LENGTH,
  PacketBuilder,
  REPLIES_EVENT,
  type ReplyPacket,
  splitValues,
} from '../contract/pipelining.js';
import { toValueBytes, toValueText } from '../model/base/stored-value.js';
import type { ClusterIdentity } from '../contract/types/peer-report.js';
import { RumeurError, toRumeurError } from '../model/base/errors.js';
import {
  type Hints,
  isRecord,
  parseErrorBody,
  toConnectError,
  createNoResponseError,
} from './connection-errors.js';
import { checkRequestSize } from './request-checks.js';
import type { ClientPlatform } from './platform/client-platform.js';
import type {
  Encoding,
  EventArgs,
  EventName,
  LookupName,
  RawEventArgs,
  ReplyOf,
  SiblingsEventArgs,
  SiblingsReplyOf,
} from '../contract/operations/operation-map.js';
import { MAX_TIMER_MS } from '../contract/limits.js';

export interface ConnectionOptions {
  /** Time limit for connecting, and default time limit for each reply, in milliseconds. */
  readonly timeoutMs: number;
  /** Passed to socket.io-client: `auth`, TLS settings, transports. */
  readonly socket?: Partial<ManagerOptions & SocketOptions>;
  /** `open` resolves when this event arrives from the peer. Default: `connect`. */
  readonly readyEvent?: string;
  readonly hints?: Hints;
  /** Without it, a network failure has no explanation, and a silent peer can keep a closed socket open. */
  readonly platform?: ClientPlatform | Promise<ClientPlatform>;
}

/** Receives the body of a reply, or nothing if the call has timed out or lost its connection. */
type SettleCall = (reply?: unknown) => void;

export class Connection {
  readonly url: string;
  /** The underlying socket. Use it to listen for events that the peer sends without a request. */
  readonly socket: Socket;
  /** A peer sends these two to a library client whenever the connection opens. */
  limits: LibraryLimits | undefined;
  identity: ClusterIdentity | undefined;
  readonly #options: ConnectionOptions;
  #opening: Promise<void> | undefined;
  #settleOpen: ((error: RumeurError) => void) | undefined;
  #isClosed = false;
  /**
   * The calls that wait for a reply, by id. In V8, a long-lived `Map` would keep many settled calls in memory
   * until the next full garbage collection.
   */
  readonly #pending: Record<number, SettleCall> = {};
  #nextId = 0;
  #packet = new PacketBuilder();

  /**
   * @param createSocket the `io` function of socket.io-client. It is a parameter so that the CLI can pass the
   *   CommonJS build, which loads faster.
   */
  constructor(createSocket: typeof io, url: string, options: ConnectionOptions) {
    this.url = url;
    this.#options = options;
    this.socket = createSocket(url, {
      path: CLIENTS_PATH,
      transports: ['websocket', 'polling'],
      tryAllTransports: true,
      forceNew: true,
      reconnection: false,
      autoConnect: false,
      ...options.socket,
    });
    // `open` has its own timer, which also covers the Socket.IO handshake.
    this.socket.io.timeout(false);
    this.socket.on('disconnect', () => {
      // Socket.IO would otherwise send its buffered events after a reconnect.
      this.socket.sendBuffer = [];
      this.#packet = new PacketBuilder();
      for (const settle of Object.values(this.#pending)) settle();
    });
    this.socket.on(LIMITS_EVENT, (limits: LibraryLimits, identity: ClusterIdentity) => {
      this.limits = limits;
      this.identity = identity;
    });
    this.socket.on(REPLIES_EVENT, (packet: ReplyPacket) => {
      try {
        this.#receiveReplies(packet);
      } catch {
        // An exception in this listener would end the process. The pending calls fail instead.
        this.socket.disconnect();
      }
    });
  }

  #receiveReplies(packet: ReplyPacket): void {
    const values = packet.values ? splitValues(packet.values) : [];
    for (const [i, [id, reply]] of packet.replies.entries()) {
      const value = values[i];
      this.#pending[id]?.(value ? { ...(reply as object), value: toValueText(value) } : reply);
    }
  }

  get isOpen(): boolean {
    return this.socket.connected && !this.#opening;
  }

  /**
   * Connects, unless the connection is open. Concurrent callers share one attempt.
   * @throws `PEER_UNREACHABLE`; `UNAUTHENTICATED`, `FORBIDDEN` or `RATE_LIMITED` if the peer refuses the
   *   client
   */
  open(timeoutMs = this.#options.timeoutMs): Promise<void> {
    if (this.isOpen) return Promise.resolve();
    this.#opening ??= this.#dial(timeoutMs);
    return this.#opening;
  }

  async #dial(timeoutMs: number): Promise<void> {
    const { socket, url } = this;
    const { hints = {}, readyEvent = 'connect' } = this.#options;
    const platform = await this.#options.platform;
    if (this.#isClosed) throw this.#buildDisconnectError('the handshake');
    platform?.trackSockets?.(socket.io, url, this.#options.socket?.agent);
    return new Promise((resolve, reject) => {
      const settle = (error?: RumeurError): void => {
        // Ignore a late result, such as an explanation that arrives after the timeout. `#settleOpen` identifies
        // the current attempt.
        if (this.#settleOpen !== settle) return;
        clearTimeout(timer);
        socket.off(readyEvent, onReady).off('connect_error', onError).off('disconnect', onDisconnect);
        this.#opening = undefined;
        this.#settleOpen = undefined;
        if (error) {
          socket.disconnect();
          reject(error);
        } else {
          resolve();
        }
      };
      const onReady = (): void => settle();
      const onError = (failure: Error): void =>
        void toConnectError(url, failure, hints, platform).then(settle);
      const onDisconnect = (): void => settle(this.#buildDisconnectError('the handshake'));
      const timer = setTimeout(() => settle(createNoResponseError(url, timeoutMs, hints)), timeoutMs);
      this.#settleOpen = settle;
      socket.on(readyEvent, onReady).on('connect_error', onError).on('disconnect', onDisconnect).connect();
    });
  }

  /**
   * Sends an event and returns the peer's reply.
   * @throws the peer's error; `TIMEOUT` if no reply arrives; `PEER_UNREACHABLE` if there is no connection.
   *   `TIMEOUT` and `PEER_UNREACHABLE` include `details.sent` if the peer may have received the event.
   */
  call<N extends LookupName>(event: N, ...args: SiblingsEventArgs<N>): Promise<SiblingsReplyOf<N, 'raw'>>;
  call<N extends EventName>(event: N, ...args: RawEventArgs<N>): Promise<ReplyOf<N, 'raw'>>;
  call<N extends EventName>(event: N, ...args: EventArgs<N>): Promise<ReplyOf<N>>;
  call<N extends EventName>(event: N, ...args: EventArgs<N>): Promise<Reply> {
    return this.callWithin(this.#options.timeoutMs, event, ...args);
  }

  /**
   * Like `call`, but with its own timeout in milliseconds. Even if the timeout is `Infinity`, the call fails
   * when the connection closes.
   */
  callWithin<N extends EventName, E extends Encoding = 'json'>(
    timeoutMs: number,
    event: N,
    ...args: EventArgs<N>
  ): Promise<ReplyOf<N, E>> {
    return new Promise((resolve, reject) => {
      if (!this.isOpen) throw this.#buildDisconnectError(event);
      const id = this.#nextId++;
      // Serializing the call now keeps its failure, or a later change of its arguments, out of the packet.
      const { text, value } = this.#serialize(id, event, args);
      const settle: SettleCall = (reply) => {
        clearTimeout(timer);
        // eslint-disable-next-line @typescript-eslint/no-dynamic-delete
        delete this.#pending[id];
        try {
          // The client trusts the peer to reply as `OperationMap` says.
          if (isSuccess(reply)) resolve(reply as ReplyOf<N, E>);
          else reject(this.#buildCallError(event, timeoutMs, reply));
        } catch (thrown) {
          // A malformed error must not end the process.
          reject(toRumeurError(thrown));
        }
      };
      const timer = setTimeout(settle, Math.min(timeoutMs, MAX_TIMER_MS));
      this.#pending[id] = settle;
      if (this.limits?.packetCalls) this.#enqueue(text, value);
      else this.socket.emit<string>(event, ...args, (reply: unknown = null) => settle(reply));
    });
  }

  #buildCallError(event: string, timeoutMs: number, reply: unknown): RumeurError {
    if (isRecord(reply) && reply['ok'] === false) return this.parseError(reply['error']);
    if (reply !== undefined) {
      return new RumeurError('INTERNAL', `${this.url} sent an invalid reply to ${event}`, {
        hint: 'check that the server is a Rumeur peer of the same version',
      });
    }
    if (!this.isOpen) return this.#buildDisconnectError(event, { sent: true });
    return new RumeurError('TIMEOUT', `${this.url} did not respond to ${event} within ${timeoutMs} ms`, {
      hint: this.#options.hints?.replyTimeout ?? 'try again, or raise the "timeoutMs" option',
      details: { sent: true },
    });
  }

  /** @throws `TOO_LARGE`, `KEY_INVALID` */
  #serialize(
    id: number,
    event: EventName,
    args: readonly unknown[],
  ): { text: string; value?: Uint8Array | undefined } {
    if (!this.limits) return { text: '' };
    const value = this.limits.packetCalls ? toAttachedValue(event, args) : undefined;
    const sentArgs = value ? [args[0], null, ...args.slice(2)] : args;
    const text = JSON.stringify([id, event, ...sentArgs]);
    checkRequestSize(this.limits, text, args, value?.length);
    return { text, value };
  }

  #enqueue(call: string, value: Uint8Array | undefined): void {
    if (!this.#packet.hasRoom(call, value)) this.flush();
    const packet = this.#packet;
    packet.add(call, value);
    if (packet.count === 1) void Promise.resolve().then(() => this.flush());
    if (packet.count === this.limits?.packetCalls) this.flush();
  }

  /** Sends the queued calls now. */
  flush(): void {
    const packet = this.#packet;
    if (packet.count === 0) return;
    this.#packet = new PacketBuilder();
    const { engine } = this.socket.io;
    const calls = `"${CALLS_EVENT}",${packet.formatItems()}`;
    const values = packet.joinValues();
    // These are the encoded forms of a Socket.IO event. `emit` would serialize the calls a second time.
    if (!values) {
      engine.write(`2[${calls}]`);
      return;
    }
    engine.write(`51-[${calls},[${values.lengths.join()}],{"_placeholder":true,"num":0}]`);
    engine.write(values.bytes);
  }

  /** Converts the `error` of a reply or of a `failed` event. */
  parseError(body: unknown): RumeurError {
    return parseErrorBody(body, this.#options.hints ?? {});
  }

  /** Ends the current attempt to connect, if there is one. */
  failOpen(error: RumeurError): void {
    this.#settleOpen?.(error);
  }

  /** Disconnects permanently. Pending calls reject. */
  close(): void {
    this.#isClosed = true;
    this.failOpen(this.#buildDisconnectError('the handshake'));
    this.flush();
    this.socket.disconnect();
  }

  #buildDisconnectError(event: string, details?: { sent: true }): RumeurError {
    const message = `${this.url} closed the connection before responding to ${event}`;
    const hint = details?.sent
      ? 'the request may still have been executed. The peer stopped, or the message was too large'
      : 'check that the peer is running';
    return new RumeurError('PEER_UNREACHABLE', message, { hint, details });
  }
}

/** Returns the value of a `set` as bytes, unless it is short. */
function toAttachedValue(event: EventName, [, value]: readonly unknown[]): Uint8Array | undefined {
  if (event !== 'set' || typeof value !== 'string') return undefined;
  return value.length < MIN_ATTACHED_LENGTH ? undefined : toValueBytes(value);
}

const isSuccess = (reply: unknown): boolean => isRecord(reply) && reply['ok'] === true && 'value' in reply;

/** Returns whether a failed call got no reply, but may still have reached the peer. */
export const isUnanswered = (error: unknown): error is RumeurError =>
  error instanceof RumeurError && error.details?.['sent'] === true;
