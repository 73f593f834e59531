/**
 * One Socket.IO connection to one peer, at the level of events and replies. The remote `Database`, the CLI
 * and the console all use it.
 *
 * Call `open` before `call`, and again after a disconnect: the connection never reconnects or resends by
 * itself. Every failure is a `RumeurError`, and every call settles.
 */
import type { ManagerOptions, Socket, SocketOptions, io } from 'socket.io-client';
import { CLIENTS_PATH } from '../contract/client-handshake.js';
import type { Reply } from '../contract/operation.js';
import { RumeurError } from '../model/base/errors.js';
import {
  type Hints,
  isRecord,
  parseErrorBody,
  toConnectError,
  createNoResponseError,
} from './connection-errors.js';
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

export class Connection {
  readonly url: string;
  /** The underlying socket. Use it to listen for events that the peer sends without a request. */
  readonly socket: Socket;
  readonly #options: ConnectionOptions;
  #opening: Promise<void> | undefined;
  #settleOpen: ((error: RumeurError) => void) | undefined;
  #isClosed = false;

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
    // Discard buffered events on disconnect. Otherwise Socket.IO would send them after a reconnect, and their
    // callers would wait until then.
    this.socket.on('disconnect', () => {
      this.socket.sendBuffer = [];
    });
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
  async callWithin<N extends EventName, E extends Encoding = 'json'>(
    timeoutMs: number,
    event: N,
    ...args: EventArgs<N>
  ): Promise<ReplyOf<N, E>> {
    if (!this.isOpen) throw this.#buildDisconnectError(event);
    const reply: unknown = await this.socket
      .timeout(Math.min(timeoutMs, MAX_TIMER_MS))
      .emitWithAck<string>(event, ...args)
      .catch((cause: unknown) => {
        if (!this.isOpen) throw this.#buildDisconnectError(event, { sent: true });
        throw new RumeurError('TIMEOUT', `${this.url} did not respond to ${event} within ${timeoutMs} ms`, {
          cause,
          hint:
            this.#options.hints?.replyTimeout ?? 'try again, or raise the "timeoutMs" option of connect()',
          details: { sent: true },
        });
      });
    // The client trusts the peer to reply as `OperationMap` says.
    if (isSuccess(reply)) return reply as ReplyOf<N, E>;
    if (isRecord(reply) && reply['ok'] === false) throw this.parseError(reply['error']);
    throw new RumeurError('INTERNAL', `${this.url} sent an invalid reply to ${event}`, {
      hint: 'check that the server is a Rumeur peer of the same version',
    });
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
    this.socket.disconnect();
  }

  #buildDisconnectError(event: string, details?: { sent: true }): RumeurError {
    const message = `${this.url} closed the connection before responding to ${event}`;
    const hint = details?.sent
      ? 'the request may still have been executed. Either the peer stopped or the message was too large'
      : 'check that the peer is running';
    return new RumeurError('PEER_UNREACHABLE', message, { hint, details });
  }
}

const isSuccess = (reply: unknown): boolean => isRecord(reply) && reply['ok'] === true && 'value' in reply;

/** Returns whether a failed call got no reply, but may still have reached the peer. */
export const isUnanswered = (error: unknown): error is RumeurError =>
  error instanceof RumeurError && error.details?.['sent'] === true;
