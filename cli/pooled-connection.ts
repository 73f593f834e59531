/**
 * Supplies a long-running command with one connection at a time, from the library's `EndpointPool`. The pool
 * dials, detects frozen peers, and checks that all peers are in one cluster. The command sends its own
 * requests, and the pool repeats none of them.
 */
import type { ClusterEndpoint } from '../src/client/cluster/cluster-endpoint.js';
import { EndpointPool } from '../src/client/cluster/endpoint-pool.js';
import { acceptsCalls } from '../src/client/cluster/health.js';
import type { Connection } from '../src/client/connection.js';
import { PlainSession } from '../src/client/sessions/plain-session.js';
import { shouldRetryIdempotent } from '../src/contract/retry.js';
import { RumeurError } from '../src/model/base/errors.js';
import { type CliEndpoint, createConnection, isReadingPaused } from './connection.js';

/** A refusal ends the command only after this time, in which the pool dials the other endpoints again. */
const REFUSAL_GRACE_MS = 2_500;
const MISMATCH_HINT =
  'pass only addresses of one cluster to --url. If the cluster was replaced, run the command again';

export interface ReconnectListener {
  readonly onLost?: (lost: Connection) => void;
  /** Receives the new connection, which may lead to another peer. */
  readonly onReconnected: (connection: Connection) => void;
  /**
   * Called when the token or the peer's certificate is no longer accepted, or only another cluster answers.
   * Reconnection stops.
   */
  readonly onRefused: (error: RumeurError) => void;
}

export class PooledConnection {
  readonly #first: Connection;
  readonly #pool: EndpointPool;

  /** @param first an open connection to one of the endpoints, which the pool takes over */
  constructor(first: Connection, endpoints: readonly CliEndpoint[], timeoutMs: number) {
    // All endpoints of a command have the same credentials.
    const access = endpoints[0]?.access;
    this.#first = first;
    this.#pool = new EndpointPool({
      endpoints: endpoints.map(({ url }) => ({ url, weight: 1 })),
      balance: 'latency',
      discover: false,
      zone: undefined,
      timeoutMs,
      session: new PlainSession(timeoutMs),
      needsTls: access !== undefined,
      createConnection(url) {
        if (url === first.url && first.isOpen) return first;
        return createConnection({ url, access }, timeoutMs);
      },
    });
  }

  /**
   * Learns the cluster from the first connection. It then replaces each lost connection, until `close`.
   * The first connection may already be lost when this method returns.
   * @throws the peer's refusal, if it is permanent
   */
  async start(listener: ReconnectListener): Promise<void> {
    const endpoint = this.#pool.listed.find(({ url }) => url === this.#first.url) as ClusterEndpoint;
    endpoint.probe();
    await this.#pool.whenChanged();
    const { error } = endpoint;
    if (error && !shouldRetryIdempotent(error)) throw error;
    this.#pool.startProbing();
    void this.#keepConnected(endpoint, this.#first, listener);
  }

  close(): void {
    this.#pool.close();
  }

  async #keepConnected(
    endpoint: ClusterEndpoint,
    connection: Connection,
    listener: ReconnectListener,
  ): Promise<void> {
    // The reply to a probe can be queued behind a long stream, so any packet counts as a sign of life.
    connection.socket.io.on('packet', () => {
      endpoint.silentMs = 0;
    });
    while (endpoint.connection === connection) {
      // No packet arrives while the command has paused reading, so that time does not count as silence.
      if (isReadingPaused(connection)) endpoint.silentMs = 0;
      await this.#pool.whenChanged();
    }
    if (this.#pool.isClosed) return;
    listener.onLost?.(connection);
    await this.#reconnect(listener);
  }

  async #reconnect(listener: ReconnectListener): Promise<void> {
    const graceEndsAt = performance.now() + REFUSAL_GRACE_MS;
    while (!this.#pool.isClosed) {
      const endpoint = this.#pool.listed.find(acceptsCalls);
      if (endpoint?.connection) {
        listener.onReconnected(endpoint.connection);
        void this.#keepConnected(endpoint, endpoint.connection, listener);
        return;
      }
      const outage = this.#pool.explainOutage();
      const isRefusal = outage.code !== 'PEER_UNREACHABLE';
      const isFinal = this.#pool.isRefused || performance.now() >= graceEndsAt;
      if (isRefusal && isFinal) {
        this.close();
        listener.onRefused(replaceLibraryHint(outage));
        return;
      }
      await this.#pool.whenChanged();
    }
  }
}

function replaceLibraryHint(error: RumeurError): RumeurError {
  if (error.code !== 'CLUSTER_MISMATCH') return error;
  return new RumeurError(error.code, error.message, { hint: MISMATCH_HINT });
}
