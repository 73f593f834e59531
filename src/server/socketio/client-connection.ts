import type { Socket } from 'socket.io';
import { type ErrorBody, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { estimateOpSize, type RawWriteOp } from '../../model/write-op.ts';
import {
  type Services,
  type FullCaller,
  type Dispatcher,
  findOperation,
  type AuthContext,
  type LocalOwner,
  type ClientUsage,
  ConnectionOrder,
  ConnectionSession,
  ConnectionWatches,
  type Operation,
  toAttemptMs,
  withReplayCondition,
} from '../../services/dispatcher.ts';
import type { WriteResult } from '../../contract/types/rows.ts';
import { ConnectionFlow, type ServerLoad } from './connection-flow.ts';
import { pingOwner } from './heartbeats.ts';
import { AttachedValue } from '../../contract/attached-value.ts';
import {
  type CallList,
  createCallListError,
  isPipelinedCall,
  parseCall,
  parseCallList,
  parseHeader,
} from './parse-call.ts';
import { ReplyQueue } from './reply-queue.ts';
import { CALLS_EVENT } from '../../contract/pipelining.ts';
import {
  ITEMS_EVENT,
  LIBRARY_HANDSHAKE,
  type LibraryLimits,
  LIMITS_EVENT,
  NOT_STARTED,
  PROBE_EVENT,
  SESSION_EVENT,
  type SessionUpdate,
  WAIT_SHARE,
} from '../../contract/client-handshake.ts';
import { decodeClamp } from '../../contract/operations/clamp-option.ts';
import { STORED_CODEC, type ValueCodec, WIRE_CODEC } from '../../contract/value-codec.ts';
import type { Reply } from '../../contract/operation.ts';
import type { Options } from '../../contract/shared-options.ts';
import { ItemQueue } from './item-queue.ts';
import { acceptsItems, type LibraryClients, isLibraryClient, RequestExpiry } from './library-clients.ts';
import type { ConnectionLimiter } from './connection-limiter.ts';
import { type EventLimits, maxMessageBytes } from './limits.ts';
import { Outbox, type Outboxes } from './outbox.ts';
import { trackClient } from './track-client.ts';
import type { TokenRefresher } from './token-refresher.ts';
import { MAX_TIMER_MS, MIN_ATTACHED_LENGTH } from '../../contract/limits.ts';

/** The state that all connections of one server share. */
export interface ServerState extends ServerLoad {
  readonly dispatcher: Dispatcher;
  /** Called with internal errors. Errors caused by a client are not reported. */
  report(error: RumeurError, event: string): void;
  readonly connectionLimiter: ConnectionLimiter;
  /** The clients with a JWT. They are also in `outboxes`, and may fill half of it. */
  readonly subjectOutboxes: Outboxes;
  readonly libraryClients: LibraryClients;
}

/** A client that is being rate-limited still sends an update with some of its rejected calls. */
const MAX_FREE_UPDATES = 64;
/** Errors and logs repeat at most this many characters of an event name, which the client chooses. */
const MAX_EVENT_NAME_LENGTH = 64;

type Ack = (body: object) => void;
const IGNORE_REPLY: Ack = () => undefined;

/**
 * Handles the events of one client. It responds through the event's ack, or with a `failed` event. Each call of
 * a pipelined packet passes the same checks as an event of its own.
 */
export class ClientConnection implements FullCaller {
  readonly codec: ValueCodec;
  readonly minValueBytes: number | undefined;
  readonly services: Services;
  readonly router: FullCaller['router'];
  readonly limits: EventLimits;
  readonly auth: AuthContext;
  readonly usage: ClientUsage;
  readonly watches: ConnectionWatches;
  /** Whether the client connected with `LIBRARY_HANDSHAKE`. */
  readonly isLibrary: boolean;
  /** Present for a library client. */
  readonly expiry: RequestExpiry | undefined;
  /** Present if the client has asked for it in its handshake. */
  readonly session: ConnectionSession | undefined;
  /** Absent for a library client, which orders its own calls. */
  readonly order: ConnectionOrder | undefined;
  readonly replyWithinMs: number | undefined;
  readonly attemptMs: number | undefined;
  readonly #shared: ServerState;
  readonly #socket: Socket;
  readonly #outbox: Outbox;
  readonly #refresher: TokenRefresher | undefined;
  readonly #disconnected = new AbortController();
  /** Present for a library client. */
  readonly #replies: ReplyQueue | undefined;
  readonly #items: ItemQueue | undefined;
  readonly #flow: ConnectionFlow;
  /** The number of session updates since the last admitted request. */
  #updates = 0;
  #owner: LocalOwner | undefined;

  constructor(socket: Socket, auth: AuthContext, shared: ServerState, refresher?: TokenRefresher) {
    this.auth = auth;
    this.services = shared.dispatcher.defaultCaller.services;
    this.router = shared.dispatcher.defaultCaller.router;
    this.limits = shared.limits;
    this.usage = trackClient(this.services, socket, auth);
    this.#shared = shared;
    this.#socket = socket;
    this.#refresher = refresher;
    const isLibrary = isLibraryClient(socket);
    this.codec = isLibrary ? STORED_CODEC : WIRE_CODEC;
    this.minValueBytes = isLibrary ? MIN_ATTACHED_LENGTH : undefined;
    this.isLibrary = isLibrary;
    const groups = auth.subjectGrants ? [shared.subjectOutboxes, shared.outboxes] : [shared.outboxes];
    const outbox = new Outbox(socket.conn, groups);
    this.#outbox = outbox;
    this.#flow = new ConnectionFlow(shared, outbox, {
      isLibrary,
      callerId: auth.callerId ?? socket.id,
      quota: auth.quota,
      run: (call, value, receivedAt) => this.#runCall(call, value, receivedAt),
    });
    if (acceptsItems(socket)) this.#items = new ItemQueue((groups) => this.#emitOrHold(ITEMS_EVENT, groups));
    this.watches = new ConnectionWatches(this, {
      items: this.#items,
      backlog: {
        get bytes() {
          // The replies to a burst of a library client must not end its streams.
          return (isLibrary ? outbox.streamSize : outbox.size) + (refresher?.backlog ?? 0);
        },
        whenDrained: () => outbox.drained.wait(),
      },
      emit: (event, body) => this.#emitStreamEvent(event, body),
      internalError: (thrown, event, id) =>
        this.#emitStreamEvent('failed', { event, id, error: this.#errorBody(thrown, event) }),
    });
    socket.onAny((...packet: unknown[]) => this.#receivePacket(packet));
    socket.on('disconnect', () => {
      this.#flow.close();
      this.#endWaits();
      if (this.#owner) this.services.ephemeral.closeOwner(this.#owner);
    });
    const timeoutMs = readClientTimeout(socket);
    this.replyWithinMs = timeoutMs && Math.ceil(WAIT_SHARE * timeoutMs);
    if (!isLibrary) {
      this.order = new ConnectionOrder();
      return;
    }
    if (timeoutMs !== undefined) {
      this.session = new ConnectionSession(this.services.sessions);
      this.attemptMs = toAttemptMs(timeoutMs);
    }
    this.#replies = new ReplyQueue(socket, () => this.#takeUpdate());
    this.expiry = new RequestExpiry();
    shared.libraryClients.add(socket, () => this.#endWaits());
    const { valueBytes, valueDepth } = this.limits;
    const messageBytes = maxMessageBytes(this.limits);
    const { protocol } = LIBRARY_HANDSHAKE;
    socket.emit(LIMITS_EVENT, { protocol, valueBytes, valueDepth, messageBytes } satisfies LibraryLimits);
  }

  #endWaits(): void {
    this.watches.stopAll();
    this.#disconnected.abort();
  }

  getOwner(): LocalOwner {
    if (this.#owner) return this.#owner;
    const { ephemeral } = this.services;
    const owner = ephemeral.openOwner(this.auth.callerId ?? this.#socket.id);
    this.#owner = owner;
    // A request may run after its connection has ended, if it had to wait first.
    if (this.#socket.connected) {
      const hasKeys = (): boolean => owner.keys.size > 0 || ephemeral.remoteKeys.count(owner) > 0;
      pingOwner(this.#socket, hasKeys, () => this.#outbox.terminate());
    } else {
      ephemeral.closeOwner(owner);
    }
    return owner;
  }

  disconnectSignal(): AbortSignal {
    return this.#disconnected.signal;
  }

  write(bucket: string, ops: readonly RawWriteOp[], options?: Options): Promise<WriteResult[]> {
    const bytes = ops.reduce((total, op) => total + estimateOpSize(op), 0);
    return this.trackWrite(bytes, () => this.services.kv.write(bucket, ops, options));
  }

  trackWrite<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    return this.#flow.trackWrite(bytes, write);
  }

  #emitStreamEvent(event: string, body: object): void {
    this.#items?.flush();
    this.#emitOrHold(event, body);
  }

  #emitOrHold(event: string, body: object): void {
    if (this.#refresher?.isSuspended()) this.#refresher.holdEvent(event, body);
    else this.#outbox.countAsStream(() => this.#socket.emit(event, body));
  }

  /** Fails each stream with the error, if the client's token is about to end the connection. */
  failStreams(error: RumeurError): void {
    // A library client resumes its streams on a new connection, which may have a valid token.
    if (this.isLibrary || error.code !== 'UNAUTHENTICATED') return;
    for (const id of this.watches.listIds()) {
      this.#socket.emit('failed', { event: 'watch', id, error: error.toBody() });
    }
  }

  #receivePacket([event, ...payload]: readonly unknown[]): void {
    if (this.#socket.connected) this.#shared.connectionLimiter.markActive(this.#socket.conn);
    const list = event === CALLS_EVENT ? parseCallList(payload) : undefined;
    if (list && this.#replies) {
      this.#receiveCalls(list, this.#replies);
      return;
    }
    const ack = typeof payload.at(-1) === 'function' ? (payload.pop() as Ack) : undefined;
    this.#receive(event, payload, ack);
  }

  #receiveCalls({ calls, values }: CallList, replies: ReplyQueue): void {
    this.services.status.countPacket(calls.length);
    for (const [i, call] of calls.entries()) {
      if (isPipelinedCall(call)) {
        const [, event] = call;
        const isHeld = this.#flow.tryHold(event, call, values[i]);
        if (!isHeld) this.#runCall(call, values[i]);
      } else {
        // No reply can name a call without an id, so it fails like a malformed packet.
        this.#receive(CALLS_EVENT, [], undefined);
      }
    }
    replies.flush();
  }

  #runCall(call: readonly unknown[], value?: Uint8Array, receivedAt?: number): void {
    const [id, event, header, ...payload] = call;
    // Only a `set` has an attached value, which follows its key.
    if (value) payload[1] = new AttachedValue(value);
    this.#receive(event, payload, (body) => this.#reply(id as number, body), header, receivedAt);
  }

  #reply(id: number, body: object): void {
    // A client has its own message when `publish` returns.
    this.#items?.flush();
    this.#replies?.add(id, body);
  }

  #receive(
    event: unknown,
    payload: readonly unknown[],
    ack: Ack | undefined,
    rawHeader: unknown = {},
    receivedAt?: number,
  ): void {
    // Ignore packets that arrived in the same chunk as the client's disconnect.
    if (!this.#socket.connected) return;
    const name = describeEvent(event);
    if (this.#refresher?.isSuspended()) {
      const heldAt = receivedAt ?? performance.now();
      this.#refresher.holdRequest((error) =>
        error ? this.#fail(error, name, ack) : this.#receive(event, payload, ack, rawHeader, heldAt),
      );
      return;
    }
    if (this.session && event === SESSION_EVENT && !ack) {
      this.#updateSession(this.session, payload[0]);
      return;
    }
    try {
      this.auth.countRequest(this.#flow.requestsInShare);
      this.#updates = 0;
      this.#flow.disconnectIfNotReading();
      // The decoder has refused to parse the arguments.
      if (payload[0] instanceof RumeurError) throw payload[0];
      // A probe bypasses the limit on pending requests, the request metrics and the audit log.
      if (event === PROBE_EVENT) {
        const listsPeers = payload[0] === true;
        this.#probe(listsPeers, ack);
        return;
      }
      // `#receivePacket` unpacks every valid list of calls, so this one is malformed, too long or nested.
      if (this.isLibrary && event === CALLS_EVENT) throw createCallListError();
      this.#flow.admit(event);
      let operation = findOperation(event);
      const header = parseHeader(rawHeader);
      const { args, options: sentOptions } = parseCall(operation, payload, header);
      const options = this.isLibrary ? decodeClamp(operation.name, sentOptions) : sentOptions;
      this.expiry?.check(header);
      const { requires, elapsedMs } = header;
      if (requires) operation = withReplayCondition(this.services.placement, operation, requires);
      const session = this.session?.covers(operation, options) ? this.session : undefined;
      const respond = (body: Reply): void => {
        if (!ack) return;
        const sent = session?.recordReply(body) ?? this.#shortenToken(body);
        ack({ ok: true, ...sent });
      };
      const reply = this.#shared.dispatcher.dispatch(this, operation, args, options, receivedAt, elapsedMs);
      if (reply instanceof Promise) void this.#await(reply, respond, operation, ack);
      else respond(reply);
    } catch (thrown) {
      this.#fail(thrown, name, ack);
    }
  }

  /** A library client keeps the rows of a session itself. Any other client stores the token as it is. */
  #shortenToken(reply: Reply): Reply {
    if (reply.session === undefined || this.isLibrary) return reply;
    return { ...reply, session: this.services.sessions.shorten(reply.session) };
  }

  /** An update cannot be rejected, because the next call relies on it. So a failure ends the connection. */
  #updateSession(session: ConnectionSession, update: unknown): void {
    try {
      // An update is part of the call that follows it. Further updates count as requests.
      this.#updates++;
      if (this.#updates > MAX_FREE_UPDATES) this.auth.countRequest();
      if (update instanceof RumeurError) throw update;
      session.receive(update);
    } catch {
      this.#outbox.terminate();
    }
  }

  /** A failure ends the connection, because no reply may arrive without its update. */
  #takeUpdate(): SessionUpdate | undefined {
    try {
      return this.session?.takeUpdate();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (error.code === 'INTERNAL') this.#shared.report(error, SESSION_EVENT);
      this.#outbox.terminate();
      return undefined;
    }
  }

  #probe(listsPeers: boolean, ack: Ack | undefined): void {
    const { reporter } = this.services.status;
    ack?.({ ok: true, value: reporter.report(this.auth, listsPeers) });
  }

  async #await(
    reply: Promise<Reply>,
    respond: (body: Reply) => void,
    operation: Operation,
    ack: Ack | undefined,
  ): Promise<void> {
    this.#flow.onStart(operation);
    try {
      const body = await reply;
      this.#flow.admitReply(operation);
      respond(body);
      this.#flow.onEnd(operation);
    } catch (thrown) {
      // End it first, so that a lone call does not look like a burst.
      this.#flow.onEnd(operation);
      // The client repeats a call that `#endWaits` has ended, so it must not receive that error.
      const isEnded = this.#disconnected.signal.aborted;
      this.#fail(thrown, operation.name, isEnded ? IGNORE_REPLY : ack);
    }
  }

  #fail(thrown: unknown, event: string, ack: Ack | undefined): void {
    const error = this.#errorBody(thrown, event);
    if (ack !== undefined) ack({ ok: false, error });
    else this.#socket.emit('failed', { event, error });
  }

  #errorBody(thrown: unknown, event: string): ErrorBody {
    const error = toRumeurError(thrown);
    if (error.code === 'INTERNAL') this.#shared.report(error, event);
    const body = this.auth.redactError(error).toBody();
    return this.#flow.isBurstRefusal(error, event) ? { ...body, details: NOT_STARTED } : body;
  }
}

/** Returns how long the client waits for a reply, if its handshake states that. */
function readClientTimeout({ handshake }: Socket): number | undefined {
  const timeoutMs: unknown = handshake.auth['timeoutMs'];
  if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs)) return undefined;
  return Math.min(Math.max(1, timeoutMs), MAX_TIMER_MS);
}

function describeEvent(event: unknown): string {
  if (typeof event === 'string') return event.slice(0, MAX_EVENT_NAME_LENGTH);
  // The name of a pipelined call can be any JSON value, and converting an object can throw.
  return typeof event === 'number' ? String(event) : typeof event;
}
