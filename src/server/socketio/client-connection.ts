import type { Socket } from 'socket.io';
import { type ErrorBody, toRumeurError, RumeurError } from '../../model/base/errors.js';
import { estimateOpSize, type WriteOp } from '../../model/write-op.js';
import {
  type Services,
  type FullCaller,
  type Dispatcher,
  findOperation,
  type AuthContext,
  type LocalOwner,
  ConnectionSession,
  ConnectionWatches,
} from '../../services/dispatcher.js';
import type { WriteResult } from '../../contract/types/rows.js';
import { pingOwner } from './owner-pings.js';
import { parseCall } from './parse-call.js';
import {
  LIBRARY_HANDSHAKE,
  type LibraryLimits,
  LIMITS_EVENT,
  SESSION_EVENT,
} from '../../contract/client-handshake.js';
import { CLUSTER_HANDSHAKE, NOT_STARTED, PROBE_EVENT } from '../../contract/cluster-handshake.js';
import { STORED_CODEC, type ValueCodec, WIRE_CODEC } from '../../contract/value-codec.js';
import { type Reply, usesSession } from '../../contract/operation.js';
import type { Options } from '../../contract/shared-options.js';
import { type ClusterClients, consumeExpiry, consumeReplayCondition } from './cluster-clients.js';
import type { ConnectionLimiter } from './connection-limiter.js';
import { type EventLimits, maxBacklogBytes, maxMessageBytes, overloaded } from './limits.js';
import { Outbox, type Outboxes } from './outbox.js';
import type { TokenRefresher } from './token-refresher.js';

/** The state that all connections of one server share. */
export interface ServerState {
  readonly dispatcher: Dispatcher;
  readonly limits: EventLimits;
  /** Called with internal errors. Errors caused by a client are not reported. */
  report(error: RumeurError, event: string): void;
  readonly connectionLimiter: ConnectionLimiter;
  readonly outboxes: Outboxes;
  readonly clusterClients: ClusterClients;
  /** The pending requests of all connections. */
  readonly pending: Set<Promise<void>>;
  /** The total size of the pending writes. */
  bytes: number;
  stopping: boolean;
}

/** A client that is being rate-limited still sends an update with some of its rejected calls. */
const MAX_FREE_UPDATES = 64;
/** Errors and logs repeat at most this many characters of an event name, which the client chooses. */
const MAX_EVENT_NAME_LENGTH = 64;

type Ack = (body: object) => void;

/** Handles the events of one client. It responds through the event's ack, or with a `failed` event. */
export class ClientConnection implements FullCaller {
  readonly codec: ValueCodec;
  readonly services: Services;
  readonly router: FullCaller['router'];
  readonly limits: EventLimits;
  readonly auth: AuthContext;
  readonly watches: ConnectionWatches;
  /** Whether the client connected with `CLUSTER_HANDSHAKE`. */
  readonly isClusterClient: boolean;
  readonly #shared: ServerState;
  readonly #socket: Socket;
  readonly #outbox: Outbox;
  readonly #refresher: TokenRefresher | undefined;
  readonly #disconnected = new AbortController();
  /** Present if the client has asked for it in its handshake. */
  readonly #session: ConnectionSession | undefined;
  /** The number of session updates since the last admitted request. */
  #updates = 0;
  #owner: LocalOwner | undefined;
  #requests = 0;
  #bytes = 0;

  constructor(socket: Socket, auth: AuthContext, shared: ServerState, refresher?: TokenRefresher) {
    this.auth = auth;
    this.services = shared.dispatcher.defaultCaller.services;
    this.router = shared.dispatcher.defaultCaller.router;
    this.limits = shared.limits;
    this.#shared = shared;
    this.#socket = socket;
    this.#refresher = refresher;
    const isLibrary = socket.handshake.auth['values'] === LIBRARY_HANDSHAKE.values;
    this.codec = isLibrary ? STORED_CODEC : WIRE_CODEC;
    this.isClusterClient = socket.handshake.auth['failover'] === CLUSTER_HANDSHAKE.failover;
    if (this.isClusterClient) shared.clusterClients.add(socket);
    const outbox = new Outbox(socket.conn, shared.outboxes);
    this.#outbox = outbox;
    this.watches = new ConnectionWatches(this, {
      get backlog() {
        return outbox.size + (refresher?.backlog ?? 0);
      },
      change: (body) => this.#emitStreamEvent('change', body),
      message: (body) => this.#emitStreamEvent('message', body),
      failed: (body) => this.#emitStreamEvent('failed', body),
      internalError: (thrown, event, id) =>
        this.#emitStreamEvent('failed', { event, id, error: this.#errorBody(thrown, event) }),
    });
    // A cluster client resumes its streams at another peer, which may accept its token.
    if (refresher && !this.isClusterClient) refresher.onEnd = (error) => this.#failStreams(error);
    socket.onAny((...packet: unknown[]) => this.#receive(packet));
    socket.on('disconnect', () => {
      this.watches.stopAll();
      this.#disconnected.abort();
      if (this.#owner) this.services.ephemeral.closeOwner(this.#owner);
    });
    if (!isLibrary) return;
    const timeoutMs: unknown = socket.handshake.auth['timeoutMs'];
    if (typeof timeoutMs === 'number' && !Number.isNaN(timeoutMs)) {
      this.#session = new ConnectionSession(this.services.sessions, this, timeoutMs);
    }
    const { keyBytes, valueBytes, valueDepth } = this.limits;
    const messageBytes = maxMessageBytes(this.limits);
    socket.emit(
      LIMITS_EVENT,
      { keyBytes, valueBytes, valueDepth, messageBytes } satisfies LibraryLimits,
      this.services.status.reporter.identity,
    );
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

  write(bucket: string, ops: readonly WriteOp[], options?: Options): Promise<WriteResult[]> {
    const bytes = ops.reduce((total, op) => total + estimateOpSize(op), 0);
    return this.trackWrite(bytes, () => this.services.kv.write(bucket, ops, options));
  }

  async trackWrite<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    const max = computeShare(
      this.limits.clientBufferBytes,
      this.limits.pendingWriteBytes,
      this.#shared.bytes,
    );
    // A write that exceeds the client's limit on pending bytes is still allowed if it is the client's only
    // pending write.
    if (this.#bytes > 0 && this.#bytes + bytes > max) {
      throw overloaded(
        `this client has ${this.#bytes} bytes of pending writes, and its current limit is ${max}`,
        'wait for some acks before sending more',
      );
    }
    this.#bytes += bytes;
    this.#shared.bytes += bytes;
    try {
      return await write();
    } finally {
      this.#bytes -= bytes;
      this.#shared.bytes -= bytes;
    }
  }

  #emitStreamEvent(event: string, body: object): void {
    if (this.#refresher?.isSuspended()) this.#refresher.holdEvent(event, body);
    else this.#socket.emit(event, body);
  }

  #failStreams(error: RumeurError): void {
    for (const id of this.watches.listIds()) {
      this.#socket.emit('failed', { event: 'watch', id, error: error.toBody() });
    }
  }

  #receive(packet: readonly unknown[]): void {
    // Ignore packets that arrived in the same chunk as the client's disconnect.
    if (!this.#socket.connected) return;
    this.#shared.connectionLimiter.markActive(this.#socket.conn);
    const last = packet.at(-1);
    const ack = typeof last === 'function' ? (last as Ack) : undefined;
    const event = packet[0];
    const payload = ack ? packet.slice(1, -1) : packet.slice(1);
    const name = typeof event === 'string' ? event.slice(0, MAX_EVENT_NAME_LENGTH) : String(event);
    if (this.#refresher?.isSuspended()) {
      this.#refresher.holdRequest((error) => (error ? this.#fail(error, name, ack) : this.#receive(packet)));
      return;
    }
    if (this.#session && event === SESSION_EVENT) {
      this.#updateSession(this.#session, payload[0]);
      return;
    }
    try {
      this.auth.countRequest();
      this.#updates = 0;
      // A probe bypasses the limit on pending requests, the request metrics and the audit log.
      if (event === PROBE_EVENT) {
        const listsPeers = payload[0] === true;
        this.#probe(listsPeers, ack);
        return;
      }
      this.#admit();
      let operation = findOperation(event);
      const { args, options } = parseCall(operation, payload);
      if (this.isClusterClient) {
        consumeExpiry(options);
        operation = consumeReplayCondition(this.services.placement, operation, options);
      }
      const session = usesSession(operation) ? this.#addSession(operation.name, args, options) : undefined;
      const respond = (body: Reply): void => {
        if (!ack) return;
        const sent = session?.recordReply(body) ?? body;
        ack({ ok: true, ...sent });
      };
      const reply = this.#shared.dispatcher.dispatch(this, operation, args, options);
      if (reply instanceof Promise) this.#await(reply.then(respond), name, ack);
      else respond(reply);
    } catch (thrown) {
      this.#fail(thrown, name, ack);
    }
  }

  /** An update cannot be rejected, because the next call relies on it. So a failure ends the connection. */
  #updateSession(session: ConnectionSession, update: unknown): void {
    try {
      // An update is part of the call that follows it. Further updates count as requests.
      this.#updates++;
      if (this.#updates > MAX_FREE_UPDATES) this.auth.countRequest();
      session.receive(update);
    } catch {
      this.#outbox.terminate();
    }
  }

  /** Sets the option `session` of a plain client's call, and then returns the session. */
  #addSession(name: string, args: readonly unknown[], rawOptions: unknown): ConnectionSession | undefined {
    if (!this.#session) return undefined;
    if (typeof rawOptions !== 'object' || rawOptions === null) return undefined;
    // The call belongs to an explicit session.
    if ('session' in rawOptions) return undefined;
    const options = rawOptions as Record<string, unknown>;
    options['session'] = this.#session.getToken({ name, args, options });
    return this.#session;
  }

  #probe(listsPeers: boolean, ack: Ack | undefined): void {
    if (this.#outbox.size > maxBacklogBytes(this.limits)) {
      this.#outbox.terminate();
      return;
    }
    const { reporter } = this.services.status;
    ack?.({ ok: true, value: reporter.report(this.auth, listsPeers) });
  }

  /** @throws `OVERLOADED` */
  #admit(): void {
    const { requestsPerClient, pendingWrites, clientBufferBytes } = this.limits;
    const backlog = this.#outbox.size;
    // Disconnect a client that never reads. Rejecting its requests is not enough, because the error responses
    // would pile up too.
    if (backlog > maxBacklogBytes(this.limits)) this.#outbox.terminate();
    if (backlog > clientBufferBytes) {
      throw overloaded(
        `this client has ${backlog} bytes of unread responses`,
        'read the responses before sending more requests',
      );
    }
    const max = computeShare(requestsPerClient, pendingWrites, this.#shared.pending.size);
    if (this.#requests >= max) {
      const message = `this client has ${this.#requests} pending requests, which is its current limit`;
      throw overloaded(message, 'wait for some acks before sending more');
    }
    if (this.#shared.stopping) {
      throw new RumeurError('OVERLOADED', 'this peer is stopping', {
        hint: 'connect to another peer',
        ...(this.isClusterClient && { details: NOT_STARTED }),
      });
    }
  }

  #await(reply: Promise<void>, name: string, ack: Ack | undefined): void {
    this.#requests++;
    const done: Promise<void> = reply
      .catch((thrown: unknown) => this.#fail(thrown, name, ack))
      .finally(() => {
        this.#requests--;
        this.#shared.pending.delete(done);
      });
    this.#shared.pending.add(done);
  }

  #fail(thrown: unknown, event: string, ack: Ack | undefined): void {
    const error = this.#errorBody(thrown, event);
    if (ack !== undefined) ack({ ok: false, error });
    else this.#socket.emit('failed', { event, error });
  }

  #errorBody(thrown: unknown, event: string): ErrorBody {
    const error = toRumeurError(thrown);
    if (error.code === 'INTERNAL') this.#shared.report(error, event);
    return this.auth.redactError(error).toBody();
  }
}

/**
 * Computes one client's limit for a shared resource. The limit is `max` or the capacity that is still free,
 * whichever is smaller. One client therefore cannot use the whole resource (dynamic thresholds, Choudhury and
 * Hahne, 1998). The limit is at least 1, so an idle client can always start a request.
 */
const computeShare = (max: number, size: number, taken: number): number =>
  Math.max(1, Math.min(max, size - taken));
