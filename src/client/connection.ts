/**
 * One Socket.IO connection to one peer, at the level of events and replies. It owns the socket.
 *
 * Call `open` once, before any call. The connection never reconnects or resends: `EndpointPool` replaces it. Every
 * failure is a `RumeurError`, and every call settles.
 *
 * The connection of a library client pipelines its calls. A one-shot CLI command is a plain Socket.IO client.
 */
import type { ManagerOptions, Socket, io } from 'socket.io-client';
import {
  type CallHeader,
  CLIENTS_PATH,
  createClientMismatchError,
  ITEMS_HANDSHAKE,
  LIBRARY_HANDSHAKE,
  type LibraryLimits,
  LIMITS_EVENT,
} from '../contract/client-handshake.ts';
import type { Reply } from '../contract/operation.ts';
import {
  CALLS_EVENT,
  MAX_PACKET_CALLS,
  PacketBuilder,
  REPLIES_EVENT,
  type ReplyPacket,
  splitValues,
} from '../contract/pipelining.ts';
import { toValueBytes } from '../model/base/stored-value.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { type Hints, parseErrorBody, toConnectError, createNoResponseError } from './connection-errors.ts';
import { checkRequestSize } from './request-checks.ts';
import type { ClientPlatform } from './platform/client-platform.ts';
import type {
  Encoding,
  EventArgs,
  EventName,
  LookupName,
  RawEventArgs,
  ReplyOf,
  SiblingsEventArgs,
  SiblingsReplyOf,
} from '../contract/operations/operation-map.ts';
import { encodeClamp, explainBoundRefusal } from '../contract/operations/clamp-option.ts';
import { MAX_TIMER_MS, MIN_ATTACHED_LENGTH } from '../contract/limits.ts';
import {
  observeProgress,
  retryWebSocket,
  shortenPingTimeout,
  trackPolls,
  writeEvent,
} from './platform/socket-internals.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { isRecord } from '../model/base/is-json.ts';

export interface ConnectionOptions {
  /** Time limit for each handshake, and default time limit for each reply, in milliseconds. */
  readonly timeoutMs: number;
  /** Passed to socket.io-client: TLS settings, transports, headers. */
  readonly socket?: Partial<ManagerOptions>;
  /** Whether to connect with `LIBRARY_HANDSHAKE`. */
  readonly isLibrary?: boolean;
  /**
   * Returns the credentials for the handshake, such as `token`. It is called once the peer has been reached. If it
   * fails, `open` rejects with its error.
   */
  readonly getCredentials?: () => MaybePromise<object>;
  readonly hints?: Hints;
  /** Without it, a network failure has no explanation, and a silent peer can keep a closed socket open. */
  readonly platform?: ClientPlatform;
}

/** Receives the body of a reply, or nothing if the call has timed out or lost its connection. */
type SettleCall = (reply?: unknown) => void;

export class Connection {
  readonly url: string;
  /** Set once the connection of a library client is open. */
  limits: LibraryLimits | undefined;
  readonly #socket: Socket;
  readonly #options: ConnectionOptions;
  /** Present while `open` is pending. */
  #settleOpen: ((error?: RumeurError) => void) | undefined;
  /**
   * The calls that wait for a reply, by id. In V8, a long-lived `Map` would keep many settled calls in memory
   * until the next full garbage collection.
   */
  readonly #pending: Record<number, SettleCall> = {};
  #pendingCount = 0;
  #nextId = 0;
  #packet = new PacketBuilder();

  /**
   * @param createSocket the `io` function of socket.io-client. It is a parameter so that the CLI can pass the
   *   CommonJS build, which loads faster.
   */
  constructor(createSocket: typeof io, url: string, options: ConnectionOptions) {
    this.url = url;
    this.#options = options;
    this.#socket = createSocket(url, {
      path: CLIENTS_PATH,
      transports: ['websocket', 'polling'],
      tryAllTransports: true,
      forceNew: true,
      reconnection: false,
      autoConnect: false,
      auth: (send) => void this.#authenticate(send),
      ...options.socket,
    });
    // `open` has its own timer, which also covers the Socket.IO handshake.
    this.#socket.io.timeout(false);
    this.onClose(() => {
      this.#settleOpen?.(this.#buildDisconnectError('the handshake'));
      this.#packet = new PacketBuilder();
      for (const settle of Object.values(this.#pending)) settle();
    });
    this.onEvent(REPLIES_EVENT, (packet: ReplyPacket) => this.#receiveReplies(packet));
  }

  /** Listens for an event of the peer. If the listener throws, the connection closes and its calls fail. */
  onEvent(event: string, listener: (argument: never) => void): void {
    this.#socket.on(event, (argument: unknown) => {
      try {
        listener(argument as never);
      } catch {
        // A malformed event must not end the process.
        this.close();
      }
    });
  }

  /** Calls `listener` when an open connection closes, at either end. */
  onClose(listener: () => void): void {
    this.#socket.on('disconnect', listener);
  }

  /**
   * Calls `listener` for each message of the peer, and while a slow transfer is moving. Call it after `open`.
   * @param listener receives the time that the next message may take without any sign of progress
   */
  onProgress(listener: (transferMs: number) => void): void {
    observeProgress(this.#socket.io, listener);
  }

  #receiveReplies(packet: ReplyPacket): void {
    const values = packet.values ? splitValues(packet.values) : [];
    for (const [i, [id, reply]] of packet.replies.entries()) {
      const value = values[i];
      this.#pending[id]?.(value ? { ...(reply as object), value } : reply);
    }
  }

  get isOpen(): boolean {
    return this.#socket.connected && !this.#settleOpen;
  }

  /**
   * @throws `PEER_UNREACHABLE`; `UNAUTHENTICATED`, `FORBIDDEN`, `RATE_LIMITED` or `PROTOCOL_MISMATCH` if the peer
   *   refuses the client
   */
  open(): Promise<void> {
    const { url } = this;
    const { hints = {}, isLibrary, platform, timeoutMs } = this.#options;
    platform?.trackSockets?.(this.#socket.io, url, this.#options.socket?.agent);
    if (isLibrary) this.onEvent(LIMITS_EVENT, (limits: LibraryLimits) => this.#receiveLimits(limits));
    else this.onEvent('connect', () => this.#settleOpen?.());
    this.onEvent('connect_error', (failure: Error) => {
      const explained = toConnectError(url, failure, hints, platform).catch(toRumeurError);
      void explained.then((error) => this.#settleOpen?.(error));
    });
    return new Promise((resolve, reject) => {
      let timer: ReturnType<typeof setTimeout> | undefined;
      const restartTimer = (): void => {
        clearTimeout(timer);
        if (!this.#settleOpen) return;
        timer = setTimeout(() => this.#settleOpen?.(createNoResponseError(url, timeoutMs, hints)), timeoutMs);
      };
      // With long polling, each handshake needs a new connection, which takes up to four round trips.
      this.#socket.io.on('open', restartTimer);
      this.#socket.on('connect', restartTimer);
      this.#settleOpen = (error) => {
        clearTimeout(timer);
        this.#settleOpen = undefined;
        if (error) {
          this.#socket.disconnect();
          reject(error);
        } else {
          shortenPingTimeout(this.#socket.io);
          if (platform?.isBrowser) trackPolls(this.#socket.io);
          retryWebSocket(this.#socket.io, timeoutMs);
          resolve();
        }
      };
      restartTimer();
      this.#socket.connect();
    });
  }

  async #authenticate(send: (auth: object) => void): Promise<void> {
    const { getCredentials, isLibrary, platform, timeoutMs } = this.#options;
    try {
      const credentials = await getCredentials?.();
      const handshake = isLibrary
        ? { ...LIBRARY_HANDSHAKE, ...ITEMS_HANDSHAKE, timeoutMs, isBrowser: platform?.isBrowser }
        : { timeoutMs };
      if (this.#settleOpen) send({ ...handshake, ...credentials });
    } catch (thrown) {
      this.#settleOpen?.(toRumeurError(thrown));
    }
  }

  #receiveLimits(limits: LibraryLimits): void {
    this.limits = limits;
    const isCompatible = limits.protocol === LIBRARY_HANDSHAKE.protocol;
    this.#settleOpen?.(isCompatible ? undefined : createClientMismatchError());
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
  callWithin<N extends EventName>(timeoutMs: number, event: N, ...args: EventArgs<N>): Promise<ReplyOf<N>> {
    return this.send<N, 'json'>(event, args, {}, timeoutMs);
  }

  /** Like `callWithin`, with a header. Only a library client sends the header. */
  send<N extends EventName, E extends Encoding>(
    event: N,
    args: readonly unknown[],
    header: CallHeader,
    timeoutMs: number,
  ): Promise<ReplyOf<N, E>> {
    return new Promise((resolve, reject) => {
      if (!this.isOpen) throw this.#buildDisconnectError(event);
      const id = this.#nextId++;
      // Serializing the call now keeps its failure, or a later change of its arguments, out of the packet.
      const serialized = this.limits && serializeCall([id, event, header], args, this.limits);
      const settle: SettleCall = (reply) => {
        clearTimeout(timer);
        // eslint-disable-next-line @typescript-eslint/no-dynamic-delete
        delete this.#pending[id];
        this.#pendingCount--;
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
      this.#pendingCount++;
      if (serialized) this.#enqueue(serialized);
      else this.#socket.emit<string>(event, ...args, (reply: unknown = null) => settle(reply));
    });
  }

  #buildCallError(event: string, timeoutMs: number, reply: unknown): RumeurError {
    if (isRecord(reply) && reply['ok'] === false) {
      return explainBoundRefusal(event, this.parseError(reply['error']));
    }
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

  #enqueue({ text, value }: SerializedCall): void {
    if (!this.#packet.hasRoom(text, value)) this.#flush();
    const packet = this.#packet;
    packet.add(text, value);
    if (packet.count === 1) this.#scheduleFlush();
    if (packet.count === MAX_PACKET_CALLS) this.#flush();
  }

  /** A lone call leaves at once. In a busy server, the calls of several requests share a packet. */
  #scheduleFlush(): void {
    const flush = (): void => this.#flush();
    const runAfterIo = this.#options.platform?.runAfterIo;
    if (runAfterIo && this.#pendingCount > 1) runAfterIo(flush);
    else void Promise.resolve().then(flush);
  }

  #flush(): void {
    const packet = this.#packet;
    if (packet.count === 0) return;
    this.#packet = new PacketBuilder();
    writeEvent(this.#socket.io, CALLS_EVENT, packet.formatItems(), packet.joinValues());
  }

  /** Sends an event that has no reply, after the calls that were made before it. */
  notify(event: string, argument: object): void {
    this.#flush();
    writeEvent(this.#socket.io, event, JSON.stringify(argument));
  }

  /** Converts the `error` of a reply or of a `failed` event. */
  parseError(body: unknown): RumeurError {
    return parseErrorBody(body, this.#options.hints ?? {});
  }

  /** Disconnects permanently. Pending calls reject. */
  close(): void {
    this.#settleOpen?.(this.#buildDisconnectError('the handshake'));
    this.#flush();
    this.#socket.disconnect();
  }

  #buildDisconnectError(event: string, details?: { sent: true }): RumeurError {
    const message = `${this.url} closed the connection before responding to ${event}`;
    const hint = details?.sent
      ? 'the request may still have been executed. The peer stopped, or the message was too large'
      : 'check that the peer is running';
    return new RumeurError('PEER_UNREACHABLE', message, { hint, details });
  }
}

interface SerializedCall {
  readonly text: string;
  readonly value: Uint8Array | undefined;
}

/** @throws `TOO_LARGE`, `KEY_INVALID` */
function serializeCall(
  [id, event, header]: [number, EventName, CallHeader],
  args: readonly unknown[],
  limits: LibraryLimits,
): SerializedCall {
  const value = toAttachedValue(event, args);
  const sentArgs = value ? [args[0], null, ...args.slice(2)] : args.map((arg) => encodeClamp(event, arg));
  const text = JSON.stringify([id, event, header, ...sentArgs]);
  checkRequestSize(limits, text, args, value?.length);
  return { text, value };
}

/** Returns the value of a `set` as bytes, unless it is short. */
function toAttachedValue(event: EventName, [, value]: readonly unknown[]): Uint8Array | undefined {
  if (event !== 'set') return undefined;
  if (value instanceof Uint8Array) return value;
  if (typeof value !== 'string') return undefined;
  return value.length < MIN_ATTACHED_LENGTH ? undefined : toValueBytes(value);
}

const isSuccess = (reply: unknown): boolean => isRecord(reply) && reply['ok'] === true && 'value' in reply;

/** Returns whether a failed call got no reply, but may still have reached the peer. */
export const isUnanswered = (error: unknown): error is RumeurError =>
  error instanceof RumeurError && error.details?.['sent'] === true;
