/** Chooses among the endpoints of `--url`, and replaces a lost connection during a long-running command. */
import assert from 'node:assert';
import type { Connection } from '../src/client/connection.js';
import { KnownCluster } from '../src/client/sessions/known-cluster.js';
import { PROBE_EVENT } from '../src/contract/client-handshake.js';
import { type ErrorCode, RumeurError, toRumeurError } from '../src/model/base/errors.js';
import { createConnection, type CliEndpoint, isReadingPaused } from './connection.js';

/** How long an endpoint may take before the next one is tried in parallel (RFC 8305, section 5). */
const ATTEMPT_DELAY_MS = 250;
/** Delays between reconnection attempts, in milliseconds. The delay doubles after each attempt. */
const MIN_PAUSE_MS = 250;
const MAX_PAUSE_MS = 2000;
/**
 * With several endpoints, the first round of reconnection attempts is cancelled after this time, so that a
 * frozen endpoint does not delay the next attempt at the others. The limit doubles after each round.
 */
const FIRST_ROUND_MS = 2000;
/**
 * A peer that sends nothing for 2.5 s is treated as frozen. A lock with the default TTL then has time to be
 * renewed at another peer. The check counts ticks, so that a stall of this process does not count as silence.
 */
const TICK_MS = 500;
const MAX_SILENT_TICKS = 5;
const REFUSALS: readonly ErrorCode[] = ['UNAUTHENTICATED', 'PEER_REFUSED', 'CLUSTER_MISMATCH'];

export interface ReconnectListener {
  readonly onLost?: (lost: Connection) => void;
  /** Receives the new connection, which may lead to another peer. */
  readonly onRestored: (connection: Connection) => void;
  /**
   * Called when the token or the peer's certificate is no longer accepted, or only another cluster answers.
   * Reconnection stops.
   */
  readonly onRefused: (error: RumeurError) => void;
}

/** Holds one connection at a time, to any of its endpoints. It never sends or repeats a caller's request. */
export class Failover {
  readonly #endpoints: readonly CliEndpoint[];
  readonly #timeoutMs: number;
  /** The open connection, and the attempts in progress. */
  readonly #connections = new Set<Connection>();
  readonly #cluster = new KnownCluster();
  #retry: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(endpoints: readonly CliEndpoint[], timeoutMs: number) {
    this.#endpoints = endpoints;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Tries the endpoints in order, and returns the first connection that opens.
   * @param onlyUrl restricts the attempt to this endpoint
   * @throws the errors of `Connection.open`, if all endpoints fail
   */
  open(onlyUrl?: string): Promise<Connection> {
    return this.#openFirst(this.#endpoints.filter(({ url }) => url === (onlyUrl ?? url)));
  }

  async #openFirst(
    endpoints: readonly CliEndpoint[],
    check?: (connection: Connection) => Promise<void>,
  ): Promise<Connection> {
    this.#closeAllExcept(undefined);
    const attempts: Promise<Connection>[] = [];
    let timer: NodeJS.Timeout | undefined;
    try {
      for (const endpoint of endpoints) {
        const connection = createConnection(endpoint, this.#timeoutMs);
        this.#connections.add(connection);
        const attempt = connection
          .open()
          .then(() => check?.(connection))
          .then(() => connection);
        attempts.push(attempt);
        const isOpen = await new Promise<boolean>((resolve) => {
          timer = setTimeout(resolve, ATTEMPT_DELAY_MS, false);
          Promise.any(attempts).then(
            () => resolve(true),
            () => undefined,
          );
          attempt.catch(() => resolve(false));
        });
        clearTimeout(timer);
        if (isOpen || this.#isClosed) break;
      }
      const first = await Promise.any(attempts);
      this.#closeAllExcept(first);
      return first;
    } catch (thrown) {
      throw thrown instanceof AggregateError ? combineErrors(thrown.errors.map(toRumeurError)) : thrown;
    }
  }

  /** Reconnects after every disconnect, until `close` is called. The lost endpoint is tried last. */
  keepConnected(connection: Connection, listener: ReconnectListener): void {
    // The probe precedes the command's requests. If its reply is lost, so are theirs.
    this.#checkCluster(connection).catch(() => undefined);
    this.#reconnectWhenLost(connection, listener);
  }

  /** The first peer that answers determines the cluster. */
  async #checkCluster(connection: Connection): Promise<void> {
    const { value } = await connection.call(PROBE_EVENT, true);
    const { identity } = value;
    assert(identity, 'a report that lists the peers has an identity');
    try {
      this.#cluster.admit(connection.url, identity, true);
    } catch (thrown) {
      const { code, message } = toRumeurError(thrown);
      throw new RumeurError(code, message, {
        hint: 'pass only addresses of one cluster to --url. If the cluster was replaced, run the command again',
      });
    }
  }

  #reconnectWhenLost(connection: Connection, listener: ReconnectListener): void {
    const next = this.#endpoints.findIndex(({ url }) => url === connection.url) + 1;
    const endpoints = [...this.#endpoints.slice(next), ...this.#endpoints.slice(0, next)];
    const retryAfter = (pauseMs: number, roundMs: number): void => {
      const onOpen = (restored: Connection): void => {
        this.#reconnectWhenLost(restored, listener);
        listener.onRestored(restored);
      };
      const onFailure = (thrown: unknown): void => {
        const error = toRumeurError(thrown);
        if (REFUSALS.includes(error.code)) {
          listener.onRefused(error);
        } else if (!this.#isClosed) {
          retryAfter(Math.min(2 * pauseMs, MAX_PAUSE_MS), Math.min(2 * roundMs, this.#timeoutMs));
        }
      };
      const runRound = (): void => {
        const round = this.#openFirst(endpoints, (opened) => this.#checkCluster(opened));
        if (endpoints.length > 1) this.#retry = setTimeout(() => this.#closeAllExcept(undefined), roundMs);
        round.finally(() => clearTimeout(this.#retry)).then(onOpen, onFailure);
      };
      this.#retry = setTimeout(runRound, pauseMs);
    };
    if (endpoints.length > 1) disconnectWhenSilent(connection);
    connection.socket.once('disconnect', () => {
      if (connection.isClosed) return;
      listener.onLost?.(connection);
      retryAfter(MIN_PAUSE_MS, FIRST_ROUND_MS);
    });
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#retry);
    this.#closeAllExcept(undefined);
  }

  #closeAllExcept(kept: Connection | undefined): void {
    for (const connection of this.#connections) {
      if (connection !== kept) connection.close();
    }
    this.#connections.clear();
    if (kept) this.#connections.add(kept);
  }
}

/** Combines all failures. It prefers any code to `PEER_UNREACHABLE`, because the user must then act. */
function combineErrors(errors: readonly RumeurError[]): unknown {
  const cause = errors.find(({ code }) => code !== 'PEER_UNREACHABLE') ?? errors[0];
  if (!cause || errors.length === 1) return cause;
  const message = `all ${errors.length} endpoints failed: ${errors.map((one) => one.message).join('; ')}`;
  return new RumeurError(cause.code, message, {
    cause,
    ...(cause.hint !== undefined && { hint: cause.hint }),
  });
}

/** Detects a frozen peer whose TCP connection stays open. Socket.IO's own heartbeat takes 45 s. */
function disconnectWhenSilent(connection: Connection): void {
  const { socket } = connection;
  let silentTicks = 0;
  const timer = setInterval(() => {
    silentTicks = isReadingPaused(connection) ? 0 : silentTicks + 1;
    // Any response counts, even an error, so the reply needs no handler.
    if (silentTicks === 2) socket.emit('whoami', {}, () => undefined);
    if (silentTicks > MAX_SILENT_TICKS) socket.disconnect();
  }, TICK_MS);
  socket.io.on('packet', () => (silentTicks = 0));
  socket.once('disconnect', () => clearInterval(timer));
}
