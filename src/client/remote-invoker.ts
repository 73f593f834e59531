/**
 * The `Invoker` of a remote database. It sends operations as Socket.IO events over one `Connection`.
 *
 * A call reconnects if the connection is down, and is sent at most once. If no reply arrives, a write fails
 * with `OUTCOME_UNKNOWN`, and a read fails with `PEER_UNREACHABLE` or `TIMEOUT`.
 */
import type { LibraryLimits } from '../contract/client-handshake.js';
import type { CallKind, Invoker, StreamSource } from '../contract/invoker.js';
import type { ClusterIdentity } from '../contract/types/peer-report.js';
import { RumeurError, toRumeurError } from '../model/base/errors.js';
import { READ } from './call-guard.js';
import { type Connection, isUnanswered } from './connection.js';
import { isPeerNotReady, isRecord } from './connection-errors.js';
import { RemoteStreams } from './remote-streams.js';
import { checkInput } from './request-checks.js';
import type { PlainSession } from './sessions/plain-session.js';
import { sleep } from '../contract/abort.js';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from '../contract/operations/operation-map.js';
import { REDIAL_INTERVAL_MS, MAX_IN_FLIGHT } from './client-limits.js';
import { CallScheduler } from './flow/call-scheduler.js';
import { CallWindow, drainCalls, getRemainingMs, measureArguments } from './flow/call-window.js';

export class RemoteInvoker implements Invoker {
  readonly #connection: Connection;
  readonly #timeoutMs: number;
  readonly #session: PlainSession;
  readonly #streams: RemoteStreams;
  readonly #reconnectListeners = new Set<() => void>();
  readonly #scheduler = new CallScheduler(
    new CallWindow(MAX_IN_FLIGHT),
    (bucket) => this.limits.orderedBuckets?.includes(bucket) ?? false,
  );
  #inFlight = 0;
  #onIdle: (() => void) | undefined;
  #opening: Promise<void> | undefined;
  #dialledAt = -Infinity;
  #closing: Promise<void> | undefined;

  /** @param timeoutMs the timeout for each reply. A call's own `timeoutMs` option is added to it. */
  constructor(connection: Connection, timeoutMs: number, session: PlainSession) {
    this.#session = session;
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
    this.#streams = new RemoteStreams(connection, (name, args, options) =>
      this.call(name, args, options, READ),
    );
    connection.socket.on('disconnect', () => void this.#reconnectForListeners());
  }

  /** The peer's limits on keys, values and messages. They are known once the connection has opened. */
  get limits(): LibraryLimits {
    return this.#connection.limits as LibraryLimits;
  }

  /** Connects. Concurrent callers share one attempt, and continue in the order of their calls. */
  open(timeoutMs?: number): Promise<void> {
    this.#opening ??= this.#dial(timeoutMs).finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  /** Connects, and retries within the client's time limit while the peer is not ready. */
  async openWhenReady(): Promise<void> {
    let remainingMs = this.#timeoutMs;
    const deadline = performance.now() + remainingMs;
    for (;;) {
      try {
        await this.open(remainingMs);
        return;
      } catch (error) {
        remainingMs = Math.ceil(deadline - performance.now());
        if (remainingMs < REDIAL_INTERVAL_MS || !isPeerNotReady(toRumeurError(error))) throw error;
      }
    }
  }

  async #dial(timeoutMs?: number): Promise<void> {
    const pauseMs = this.#dialledAt + REDIAL_INTERVAL_MS - performance.now();
    if (pauseMs > 0) await sleep(pauseMs);
    this.#dialledAt = performance.now();
    await this.#connection.open(timeoutMs);
    try {
      const isOnlyChoice = true;
      this.#session.cluster.admit(
        this.#connection.url,
        this.#connection.identity as ClusterIdentity,
        isOnlyChoice,
      );
    } catch (error) {
      this.#connection.socket.disconnect();
      throw error;
    }
    for (const listener of this.#reconnectListeners) listener();
  }

  onPinnedReconnect(listener: () => void): () => void {
    this.#reconnectListeners.add(listener);
    return () => this.#reconnectListeners.delete(listener);
  }

  async #reconnectForListeners(): Promise<void> {
    while (this.#reconnectListeners.size > 0 && !this.#closing && !this.#connection.isOpen) {
      const error = await this.open().catch(toRumeurError);
      // The peer blocks an address that keeps sending a bad token. The next call tries again.
      if (error?.code === 'UNAUTHENTICATED') return;
    }
  }

  async call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown = {},
    { isWrite, isLong }: CallKind,
    signal?: AbortSignal,
  ): Promise<ReplyOf<N, 'stored'>> {
    checkInput([...args, options]);
    const waitMs = isRecord(options) && typeof options['timeoutMs'] === 'number' ? options['timeoutMs'] : 0;
    const timeoutMs = isLong ? Infinity : this.#timeoutMs + Math.max(0, waitMs);
    this.#inFlight++;
    try {
      if (this.#opening !== undefined || !this.#connection.isOpen) await this.open();
      signal?.throwIfAborted();
      const deadline = performance.now() + timeoutMs;
      const call = { name, args, options, isWrite, signal, deadline, bytes: measureArguments(args) };
      return await this.#scheduler.run(call, () =>
        this.#session.call(this.#connection, getRemainingMs(deadline), name, args, options),
      );
    } catch (cause) {
      if (!isWrite || !isUnanswered(cause)) throw cause;
      throw new RumeurError('OUTCOME_UNKNOWN', `${name} may or may not have been applied: ${cause.message}`, {
        hint: 'read the current state, or retry with the same idempotencyKey',
        cause,
      });
    } finally {
      this.#inFlight--;
      if (this.#inFlight === 0) this.#onIdle?.();
    }
  }

  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown): StreamSource {
    return this.#streams.open(name, args, options);
  }

  #whenIdle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      if (this.#inFlight === 0) resolve();
    });
  }

  close(): Promise<void> {
    this.#closing ??= drainCalls(this.#whenIdle(), () => this.#inFlight).then(() => this.#connection.close());
    return this.#closing;
  }
}
