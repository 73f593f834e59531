/**
 * One address of a client: its connection, its probes and its circuit breaker.
 *
 * The pool calls `tick` at a fixed interval. The endpoint then dials or probes as far as its circuit allows.
 * Call `send` and `openStream` only while `isUp` is true.
 */
import { type LibraryLimits, PROBE_EVENT, STOPPING_EVENT } from '../../contract/client-handshake.ts';
import type { PeerReport } from '../../contract/types/peer-report.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { Connection } from '../connection.ts';
import { createLostError } from '../connection-errors.ts';
import { RemoteStreams, type StreamReceiver } from '../remote-streams.ts';
import type { PlainSession, RemoteRequest } from '../sessions/plain-session.ts';
import { averageRtt, type BalancedEndpoint } from './balancer.ts';
import { FROZEN_AFTER_MS, getFrozenAfterMs, type ObservedEndpoint, TICK_MS } from './health.ts';
import type { EndpointInfo } from './options.ts';
import { isPeerFailure } from './retry-rules.ts';
import type { OperationName, ReplyOf, StreamName } from '../../contract/operations/operation-map.ts';
import { OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import { REDIAL_INTERVAL_MS } from '../client-limits.ts';
import { CircuitBreaker } from './circuit-breaker.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** What an endpoint needs from its pool. */
export interface EndpointHost {
  readonly timeoutMs: number;
  /** How often a probe asks for the list of peers. */
  readonly listingIntervalMs: number;
  readonly session: PlainSession;
  createConnection(url: string): Connection;
  countEndpoints(): number;
  /** Checks a report that has the cluster's identity, as the first one of a connection does. @throws `CLUSTER_MISMATCH` */
  admit(endpoint: ClusterEndpoint, report: PeerReport): void;
  /** Called after each probe, and whenever `isUp` may have changed. */
  onChange(endpoint: ClusterEndpoint, report?: PeerReport): void;
}

export class ClusterEndpoint implements BalancedEndpoint, ObservedEndpoint {
  readonly url: string;
  readonly weight: number;
  /** When a peer last listed this endpoint. `undefined` unless the endpoint was discovered. */
  listedAt: number | undefined;
  /** The connection, from its first report until it closes. */
  connection: Connection | undefined;
  limits: LibraryLimits | undefined;
  /** The last report. It outlives the connection. */
  report: PeerReport | undefined;
  /** Whether the peer had not joined a cluster when it was last admitted. */
  isJoining = false;
  /** The most recent failure. */
  error: RumeurError | undefined;
  /** When the circuit breaker last counted a failure. */
  failedAt = -Infinity;
  /** When the peer announced its shutdown. */
  stoppingAt = -Infinity;
  /** The latest time at which a write that was sent may still be executed. */
  writesExpireAt = -Infinity;
  /** When the last probe or dial started. */
  probedAt = -Infinity;
  rttMs: number | null = null;
  lastRttMs = 0;
  silentMs = 0;
  isStale = false;
  inFlight = 0;
  requests = 0;
  credit = 0;
  readonly #host: EndpointHost;
  readonly #breaker = new CircuitBreaker();
  #dialling: Connection | undefined;
  #streams: RemoteStreams | undefined;
  /** The peer's monotonic clock minus the client's. It errs on the low side, so writes expire early. */
  #clockOffsetMs = 0;
  #sinceListingMs = 0;
  /** The calls without a reply. Unlike `inFlight`, it includes those that block, such as a lock request. */
  #pendingCalls = 0;
  #isProbing = false;
  #idleMs = 0;
  /** How much longer an announced message may take. A browser cannot see it arrive, so that is no silence. */
  #transferMs = 0;
  /** How much longer a drain waits for the calls in flight. `undefined` unless the endpoint is draining. */
  #drainMs: number | undefined;

  constructor(url: string, weight: number, host: EndpointHost) {
    this.url = url;
    this.weight = weight;
    this.#host = host;
  }

  get isUp(): boolean {
    return this.connection !== undefined && this.#drainMs === undefined && this.#breaker.isClosed;
  }

  get circuit(): EndpointInfo['circuit'] {
    if (this.#breaker.isClosed) return 'closed';
    return this.#isProbing ? 'half-open' : 'open';
  }

  get isDialling(): boolean {
    return this.#isProbing && !this.connection;
  }

  get isLone(): boolean {
    return this.#host.countEndpoints() === 1;
  }

  get openStreams(): number {
    return this.#streams?.size ?? 0;
  }

  get isInUse(): boolean {
    return this.#pendingCalls > 0 || this.openStreams > 0;
  }

  tick(probeIntervalMs: number): void {
    this.#sinceListingMs += TICK_MS;
    this.#transferMs -= TICK_MS;
    if (this.#drainMs !== undefined) {
      this.#drainMs -= TICK_MS;
      if (this.#drainMs < 0) {
        this.disconnect();
        return;
      }
    }
    if (this.#isProbing) {
      // An attempt to connect has its own time limit, so it does not count as silence.
      if (this.connection && this.#transferMs < 0) this.silentMs += TICK_MS;
      return;
    }
    this.#idleMs += TICK_MS;
    if (!this.connection || this.#idleMs >= probeIntervalMs) this.probe();
  }

  /** Probes the peer if the circuit allows it, and connects first if necessary. */
  probe(): void {
    if (this.#breaker.allowsProbe(performance.now())) void this.#runProbe();
  }

  /** Probes even if the circuit is open, but at most once in `REDIAL_INTERVAL_MS`. */
  forceProbe(): void {
    if (performance.now() - this.probedAt >= REDIAL_INTERVAL_MS) void this.#runProbe();
  }

  /** Replaces the connection at once, even if the circuit is open. */
  redial(): void {
    this.disconnect();
    this.#breaker.recordSuccess();
    this.probe();
  }

  async #runProbe(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    this.#idleMs = 0;
    this.probedAt = performance.now();
    let report: PeerReport | undefined;
    try {
      report = await (this.connection ? this.#refresh(this.connection) : this.#connect());
      this.#breaker.recordSuccess();
    } catch (thrown) {
      this.#recordFailure(toRumeurError(thrown));
    }
    this.#isProbing = false;
    this.isStale = false;
    this.#host.onChange(this, report);
  }

  #recordFailure(error: RumeurError): void {
    this.error = error;
    this.failedAt = performance.now();
    this.#breaker.recordFailure(this.failedAt);
  }

  async #connect(): Promise<PeerReport> {
    const connection = this.#host.createConnection(this.url);
    this.#dialling = connection;
    connection.onEvent(STOPPING_EVENT, () => {
      this.stoppingAt = performance.now();
      if (connection === this.connection) this.drain(Infinity);
      else connection.close();
    });
    connection.onClose(() => this.#onDisconnect(connection));
    try {
      await connection.open();
      // The reply to a probe can wait behind other replies, a stream or a slow transfer.
      connection.onProgress((transferMs) => {
        this.silentMs = 0;
        this.#transferMs = transferMs;
      });
      this.limits = connection.limits;
      const listsPeers = true;
      const report = await this.#requestReport(connection, listsPeers, this.#host.timeoutMs);
      this.#host.admit(this, report);
      if (!connection.isOpen) throw createLostError(this.url);
      this.#host.session.attach(connection);
      this.#streams = new RemoteStreams(connection);
      this.connection = connection;
      this.report = report;
      this.stoppingAt = -Infinity;
      this.error = undefined;
      return report;
    } catch (error) {
      connection.close();
      throw error;
    } finally {
      this.#dialling = undefined;
    }
  }

  async #refresh(connection: Connection): Promise<PeerReport | undefined> {
    const listsPeers = this.#sinceListingMs >= this.#host.listingIntervalMs || this.isJoining;
    if (listsPeers) this.#sinceListingMs = 0;
    try {
      this.report = await this.#requestReport(connection, listsPeers, Infinity);
      if (this.report.identity) this.#readmit(this.report);
      return this.report;
    } catch (error) {
      const { code } = toRumeurError(error);
      // A peer that limits the rate of this client is alive.
      if (code === 'RATE_LIMITED') return undefined;
      // The peer is closing this connection. The next one may have a new token, so this is no refusal yet.
      if (code === 'UNAUTHENTICATED') throw createLostError(this.url);
      throw error;
    } finally {
      this.silentMs = 0;
    }
  }

  /** A peer can join another cluster while it is connected. */
  #readmit(report: PeerReport): void {
    try {
      this.#host.admit(this, report);
    } catch (error) {
      this.drain(FROZEN_AFTER_MS);
      throw error;
    }
  }

  async #requestReport(connection: Connection, listsPeers: boolean, timeoutMs: number): Promise<PeerReport> {
    const sentAt = performance.now();
    const { value: report } = await connection.callWithin(timeoutMs, PROBE_EVENT, listsPeers);
    if (!isReport(report, listsPeers)) {
      throw new RumeurError('INTERNAL', `${this.url} sent an invalid report`, {
        hint: 'check that the server is a Rumeur peer of the same version',
      });
    }
    const now = performance.now();
    this.lastRttMs = now - sentAt;
    this.rttMs = averageRtt(this.rttMs, this.lastRttMs);
    this.#clockOffsetMs = report.clockMs - now;
    return report;
  }

  /**
   * Returns the header fields `notAfter` and `deadline` for a write that is sent now.
   * @param ageAtExpiryMs the age of the write when it last expired, or 0. Twice that time is added to its
   *   allowance, so that a large write also gets through a proxy that buffers it, and so hides its progress.
   * @param deadline the time at which the caller stops waiting
   */
  reserveExpiry(ageAtExpiryMs: number, deadline: number): { notAfter: number; deadline: number } {
    // The write expires before the client gives up on a frozen peer.
    const baseMs = getFrozenAfterMs(this) - TICK_MS + 2 * ageAtExpiryMs;
    // The allowance counts from the peer's last reply, and includes one round trip.
    const allowanceMs = baseMs + this.lastRttMs - this.silentMs;
    const expiresAt = Math.min(deadline, performance.now() + allowanceMs);
    this.writesExpireAt = Math.max(this.writesExpireAt, expiresAt);
    return {
      notAfter: Math.floor(expiresAt + this.#clockOffsetMs),
      deadline: Math.floor(deadline + this.#clockOffsetMs),
    };
  }

  async send<N extends OperationName>(request: RemoteRequest<N>): Promise<ReplyOf<N, 'stored'>> {
    const load = OPERATION_TABLE[request.name].isBlocking ? 0 : 1;
    const connection = this.connection as Connection;
    this.requests++;
    this.#pendingCalls++;
    this.inFlight += load;
    try {
      const reply = await this.#host.session.call(connection, request);
      // Only a probe closes an open circuit.
      if (this.#breaker.isClosed) this.#breaker.recordSuccess();
      return reply;
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (isPeerFailure(error) && this.#breaker.isClosed && !this.isLone) {
        this.#recordFailure(error);
        this.#host.onChange(this);
      }
      throw error;
    } finally {
      this.#pendingCalls--;
      this.inFlight -= load;
      if (this.#drainMs !== undefined && this.inFlight === 0) this.disconnect();
    }
  }

  openStream(request: RemoteRequest<StreamName>, receiver: StreamReceiver): Promise<void> {
    return (this.#streams as RemoteStreams).open(request.name, this.send(request), receiver);
  }

  /** Accepts no more calls, and disconnects after the last reply or after `withinMs`. Streams then move. */
  drain(withinMs: number): void {
    this.#drainMs = withinMs;
    if (this.inFlight === 0) this.disconnect();
    else this.#host.onChange(this);
  }

  /** Closes the connection, which fails its calls and streams. The next tick dials again. */
  disconnect(): void {
    (this.connection ?? this.#dialling)?.close();
  }

  #onDisconnect(connection: Connection): void {
    if (connection !== this.connection) return;
    this.connection = undefined;
    this.#streams = undefined;
    this.#drainMs = undefined;
    this.silentMs = 0;
    this.rttMs = null;
    this.error = createLostError(this.url);
    this.#host.onChange(this);
  }
}

/** Checks the fields that the pool reads in timers, where an exception would end the process. */
function isReport(value: unknown, needsIdentity: boolean): value is PeerReport {
  if (!isRecord(value)) return false;
  if (needsIdentity && !isRecord(value['identity'])) return false;
  const { known, reachable, leaders, peers = [] } = value;
  if (!isRecord(leaders) || !Array.isArray(peers) || !peers.every(isRecord)) return false;
  const terms = Object.values(leaders).map((leader) => isRecord(leader) && leader['term']);
  return [known, reachable, ...terms].every(Number.isFinite);
}
