/**
 * The endpoints of one remote client. The pool probes them, discovers more, and selects one for each call.
 *
 * Call `open` first. `select` returns `undefined` while a call must wait. The caller then waits for
 * `whenChanged` and selects again.
 *
 * `connect(url)` is a pool of one endpoint without discovery. A lone endpoint has three special rules, because the
 * client has nowhere else to go:
 * 1. It receives calls while it is silent, and is given up much later (health.ts).
 * 2. Failed calls do not open its circuit (`ClusterEndpoint.send`).
 * 3. Without discovery, it is probed only while it receives calls (`#getProbeIntervalMs`).
 *
 * With `keepsOneConnection`, the pool probes only its connected endpoint, and `SingleConnection` dials the others.
 */
import type { LibraryLimits } from '../../contract/client-handshake.ts';
import type {
  ClusterIdentity,
  PeerReport,
  ReportedLeader,
  ReportedPeer,
} from '../../contract/types/peer-report.ts';
import { isSameAddress } from '../../model/base/address-checks.ts';
import { type ErrorCode, RumeurError } from '../../model/base/errors.ts';
import type { Connection } from '../connection.ts';
import { isPeerNotReady } from '../connection-errors.ts';
import { Balancer } from './balancer.ts';
import type { CallRoute } from './call-route.ts';
import {
  type ClientSecurity,
  DEPARTED_AFTER_MS,
  listDialablePeers,
  MAX_DISCOVERED_ENDPOINTS,
} from './discovery.ts';
import { ClusterEndpoint, type EndpointHost } from './cluster-endpoint.ts';
import {
  acceptsCalls,
  FROZEN_AFTER_MS,
  isFrozen,
  isImpaired,
  judgeState,
  mergeLeaders,
  reachesMajority,
  PROBE_INTERVAL_MS,
  SUSPECT_AFTER_MS,
  TICK_MS,
} from './health.ts';
import { isOnlyHolder, listCommonHolders, listHolders } from './holders.ts';
import type { ClusterSettings, EndpointInfo } from './options.ts';
import { SingleConnection } from './single-connection.ts';
import {
  IDLE_PROBE_INTERVAL_MS,
  LISTING_INTERVAL_MS,
  MAX_QUOTED_FAILURES,
  MAX_STEP_DOWN_MS,
  RARE_LISTING_INTERVAL_MS,
  REBALANCE_MS,
  UNUSED_AFTER_MS,
} from '../client-limits.ts';
import type { ConnectOptions } from '../connect-options.ts';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { isTokenFunctionError } from '../../plumbing/async/retry.ts';

/** The errors of a peer that does not accept this client, or that this client does not accept. */
const REFUSALS: readonly ErrorCode[] = [
  'UNAUTHENTICATED',
  'FORBIDDEN',
  'PEER_REFUSED',
  'CLUSTER_MISMATCH',
  'PROTOCOL_MISMATCH',
];
const OUTAGE_HINT = 'nothing was executed. Check that the peers are running; endpoints() returns their state';

export interface PoolOptions
  extends ClusterSettings, ClientSecurity, Pick<EndpointHost, 'timeoutMs' | 'session' | 'createConnection'> {
  /** Replaces the hint for a call that finds no endpoint. */
  readonly outageHint?: string;
  /** Whether to connect to one endpoint at a time. Default: to all. */
  readonly keepsOneConnection?: boolean;
}

const isDiscovered = (endpoint: ClusterEndpoint): boolean => endpoint.listedAt !== undefined;
const hasRefused = ({ error }: ClusterEndpoint): boolean =>
  error !== undefined && REFUSALS.includes(error.code);

export class EndpointPool {
  /** The limits of the peer that connected last. All peers of a cluster should have the same limits. */
  limits!: LibraryLimits;
  isClosed = false;
  readonly pinnedListeners = new Set<() => void>();
  readonly #options: PoolOptions;
  readonly #host: EndpointHost;
  readonly #balancer: Balancer<ClusterEndpoint>;
  readonly #single: SingleConnection | undefined;
  #endpoints: ClusterEndpoint[];
  /** The endpoints that accept calls, and the healthy ones among them. */
  #available: ClusterEndpoint[] = [];
  #healthy: ClusterEndpoint[] = [];
  #leaders = new Map<string, ReportedLeader>();
  #pinned: { readonly endpoint: ClusterEndpoint; readonly connection: Connection | undefined } | undefined;
  /** How long each endpoint has been impaired while a healthy one was available. */
  readonly #impairedMs = new WeakMap<ClusterEndpoint, number>();
  readonly #change = new ConditionVariable();
  #timer: ReturnType<typeof setInterval> | undefined;
  #ticks = 0;
  /** How long the client has had no call, no stream and no ephemeral key. */
  #unusedMs = 0;
  #hasCallsSinceTick = false;
  #hasWaitsSinceTick = false;
  /** When a peer that reaches a majority last listed the others. */
  #listedAt = -Infinity;

  constructor(options: PoolOptions) {
    this.#options = options;
    this.#balancer = new Balancer(options.balance ?? 'latency', Math.random);
    const hasChoice = options.discover === true || options.endpoints.length > 1;
    if (options.keepsOneConnection && hasChoice) {
      this.#single = new SingleConnection(options.endpoints.length);
    }
    this.#host = {
      ...options,
      listingIntervalMs: this.#single ? RARE_LISTING_INTERVAL_MS : LISTING_INTERVAL_MS,
      countEndpoints: () => this.#endpoints.length,
      admit: (endpoint, report) => this.#admit(endpoint, report),
      onChange: (endpoint, report) => {
        if (options.discover && report?.peers && !this.isClosed) this.#discover(endpoint.url, report);
        this.#update();
      },
    };
    this.#endpoints = options.endpoints.map(
      ({ url, weight = 1 }) => new ClusterEndpoint(url, weight, this.#host),
    );
  }

  /**
   * Dials all endpoints. Resolves when each has connected or failed, or one second after the first has
   * connected. With `keepsOneConnection`, it dials them in turn until one connects.
   * @throws `CLUSTER_MISMATCH`; the errors of `Connection.open` if no endpoint connects
   */
  async open({ waitForReady = true }: Pick<ConnectOptions, 'waitForReady'> = {}): Promise<void> {
    const waitMs = waitForReady ? this.#options.timeoutMs : 0;
    const deadline = performance.now() + waitMs;
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
    this.#dialNow();
    let deadlineTick = Infinity;
    while (this.#ticks < deadlineTick && this.#isOpening(deadline)) {
      if (waitForReady) this.probeDuringOutage();
      await this.whenChanged();
      if (this.#available.length > 0) {
        // Once an endpoint has connected, the others get only a grace period.
        const graceEndTick = this.#ticks + SUSPECT_AFTER_MS / TICK_MS;
        deadlineTick = Math.min(deadlineTick, graceEndTick);
      }
    }
    const mismatch = this.#listed.find(({ error }) => error?.code === 'CLUSTER_MISMATCH')?.error;
    if (!mismatch && this.#endpoints.some(({ report }) => report)) return;
    const [first] = this.#listed;
    const onlyError = first?.isLone ? first.error : undefined;
    const error = mismatch ?? onlyError ?? this.explainOutage(first?.error?.hint);
    this.close();
    throw error;
  }

  #isOpening(deadline: number): boolean {
    if (this.#single && this.#endpoints.some(({ report }) => report)) return false;
    // The first attempt at each endpoint has its own time limit.
    if (this.#endpoints.some(({ report, error }) => !report && !error)) return true;
    if (performance.now() >= deadline) return false;
    return this.#endpoints.every(({ error }) => error && isPeerNotReady(error));
  }

  /** The endpoints from the options, as opposed to the discovered ones. */
  get #listed(): ClusterEndpoint[] {
    return this.#endpoints.slice(0, this.#options.endpoints.length);
  }

  get isConnected(): boolean {
    return this.#endpoints.some(({ isUp }) => isUp);
  }

  /** While every endpoint is down, a waiting caller matters more than the backoff of the open circuits. */
  probeDuringOutage(): void {
    if (this.isConnected) return;
    this.#dialNow();
  }

  #dialNow(): void {
    if (this.#single) {
      const isCallerWaiting = true;
      this.#single.dial(this.#endpoints, isCallerWaiting);
    } else {
      for (const endpoint of this.#endpoints) endpoint.forceProbe();
    }
  }

  /** Returns whether a connection to an endpoint outside `tried` is being opened for a call. */
  dialUntried(tried: ReadonlySet<ClusterEndpoint>): boolean {
    return this.#single?.dialForCall(this.#endpoints.filter((endpoint) => !tried.has(endpoint))) ?? false;
  }

  /** Resolves at the next tick, or sooner if an endpoint has changed. */
  whenChanged(): Promise<void> {
    return this.#change.wait();
  }

  /**
   * Returns the endpoint for a call. It returns one from `tried` only if the call has no other choice.
   * @param preferred the endpoint to use in place of the balancing rule, if it accepts calls
   */
  select(
    route: CallRoute,
    tried?: ReadonlySet<ClusterEndpoint>,
    preferred?: ClusterEndpoint,
  ): ClusterEndpoint | undefined {
    this.#markUsed();
    const endpoint = this.#choose(route, tried, preferred);
    if (!this.#single) return endpoint;
    if (endpoint) this.#single.lastUsed = endpoint;
    else this.#hasWaitsSinceTick = true;
    if (route.target === 'first') this.#single.dialForCall(this.#endpoints.slice(0, 1));
    return endpoint;
  }

  #choose(
    route: CallRoute,
    tried: ReadonlySet<ClusterEndpoint> | undefined,
    preferred: ClusterEndpoint | undefined,
  ): ClusterEndpoint | undefined {
    const { target } = route;
    if (target === 'pinned' && !this.#pinned) this.#pin();
    if (target === 'pinned' || target === 'first') {
      const endpoint = target === 'first' ? this.#endpoints[0] : this.#findPinned();
      return endpoint && acceptsCalls(endpoint) ? endpoint : undefined;
    }
    if (target === 'first-available') {
      return this.#available.find((endpoint) => !tried?.has(endpoint)) ?? this.#available[0];
    }
    const leaderId = target === 'leader' ? this.#findLeader(route)?.id : undefined;
    const isTransaction = route.traits.subject === 'transaction';
    const holders = (isTransaction ? listCommonHolders : listHolders)(this.#available, route);
    if (typeof leaderId !== 'string') {
      const preferredHasData = preferred && (holders.length === 0 || holders.includes(preferred));
      if (preferredHasData && !tried && acceptsCalls(preferred)) return preferred;
      return this.#balance(tried, holders);
    }
    const matches = this.#endpoints.filter(({ report }) => report?.id === leaderId);
    const leader = matches.find(acceptsCalls);
    // A leader that is being decommissioned refuses the writes of its clients, but executes forwarded ones.
    if (leader && tried?.has(leader) && !this.#healthy.includes(leader)) return this.#balance(tried, holders);
    if (leader) return leader;
    // A follower would forward the write to the stopping leader, and its outcome could then be unknown.
    const isStopping = matches.some(({ stoppingAt }) => performance.now() - stoppingAt < MAX_STEP_DOWN_MS);
    return isStopping ? undefined : this.#balance(tried, holders);
  }

  /**
   * An unused client probes rarely, so a peer may have frozen unnoticed. Each endpoint must therefore reply to
   * a new probe before it receives a call.
   */
  #markUsed(): void {
    const wasUnused = this.#unusedMs > UNUSED_AFTER_MS;
    this.#unusedMs = 0;
    this.#hasCallsSinceTick = true;
    if (!wasUnused) return;
    for (const endpoint of this.#endpoints) {
      if (this.#single && !endpoint.connection) continue;
      endpoint.isStale = true;
      endpoint.probe();
    }
    this.#update();
  }

  /** Prefers even an impaired holder to a healthy endpoint, which may be unable to forward the call. */
  #balance(
    tried?: ReadonlySet<ClusterEndpoint>,
    holders: ClusterEndpoint[] = [],
  ): ClusterEndpoint | undefined {
    const { zone } = this.#options;
    const choose = (all: ClusterEndpoint[]): ClusterEndpoint | undefined => {
      const untried = tried ? all.filter((endpoint) => !tried.has(endpoint)) : all;
      const near = zone === undefined ? untried : untried.filter(({ report }) => report?.zone === zone);
      return this.#balancer.choose(near.length > 0 ? near : untried);
    };
    if (holders.length > 0) {
      const healthyHolders = holders.filter((endpoint) => this.#healthy.includes(endpoint));
      const holder = choose(healthyHolders) ?? choose(holders);
      if (holder) return holder;
    }
    return choose(this.#healthy) ?? choose(this.#available) ?? this.#available[0];
  }

  #findLeader({ bucket }: CallRoute): ReportedLeader | undefined {
    // Only a lock request names no bucket.
    const name = bucket ?? this.#available[0]?.report?.lockBucket;
    return this.#leaders.get(name ?? '');
  }

  /** Whether an endpoint has reported the bucket of a call as a leader bucket. */
  hasLeader(route: CallRoute): boolean {
    return this.#findLeader(route) !== undefined;
  }

  /** A transaction counts as one in leader buckets. If it is not, the peer refuses its replay. */
  isLeaderBucket(route: CallRoute): boolean {
    return route.traits.subject === 'transaction' || this.hasLeader(route);
  }

  /** Replaces all connections, because `createConnection` now leads to another process. */
  redial(): void {
    if (this.isClosed) return;
    for (const endpoint of this.#endpoints) endpoint.redial();
  }

  /** Returns the pinned endpoint, unless the connection that was pinned has closed. */
  #findPinned(): ClusterEndpoint | undefined {
    if (!this.#pinned) return undefined;
    const { endpoint, connection } = this.#pinned;
    return endpoint.connection === connection ? endpoint : undefined;
  }

  #pin(): void {
    const endpoint = this.#balance();
    if (!endpoint) return;
    const isReplacement = this.#pinned !== undefined;
    this.#pinned = { endpoint, connection: endpoint.connection };
    if (isReplacement) {
      for (const listener of [...this.pinnedListeners]) listener();
    }
  }

  #tick(): void {
    const all = this.#endpoints;
    const now = performance.now();
    this.#ticks++;
    const isRebalanceDue = this.#ticks % (REBALANCE_MS / TICK_MS) === 0;
    // Keeping no endpoint makes the balancer choose again.
    if (isRebalanceDue) this.#balancer.keepOnly([]);
    const isInUse = this.pinnedListeners.size > 0 || all.some((endpoint) => endpoint.isInUse);
    this.#unusedMs = isInUse ? 0 : this.#unusedMs + TICK_MS;
    const probeIntervalMs = this.#getProbeIntervalMs();
    this.#hasCallsSinceTick = false;
    this.#hasWaitsSinceTick = false;
    // A peer blocks an address that keeps sending a bad token. The next call of a refused client dials again.
    const mayDial = !this.#single && !this.isRefusedForGood;
    for (const endpoint of all) {
      if (endpoint.connection || mayDial) endpoint.tick(probeIntervalMs);
    }
    for (const endpoint of all) {
      // Wait until the writes in flight have expired, because their callers may write again at once.
      if (isFrozen(endpoint, all, this.#options.timeoutMs) && now >= endpoint.writesExpireAt) {
        endpoint.disconnect();
      } else {
        this.#moveStreamsIfImpaired(endpoint);
      }
      // An endpoint from the options has no `listedAt`, so it never counts as departed.
      const { listedAt = now, connection } = endpoint;
      // A client with one connection gets a list only rarely.
      const checkedAt = this.#single ? this.#listedAt : now;
      const hasDeparted = !connection && checkedAt - listedAt > DEPARTED_AFTER_MS;
      // During an outage no peer lists any endpoint, so a missing listing proves nothing.
      if (hasDeparted && this.#available.length > 0) {
        this.#remove(endpoint);
      }
    }
    this.#update();
    this.#single?.closeSpares(this.#endpoints, this.#healthy.length > 0 ? this.#healthy : this.#available);
  }

  #getProbeIntervalMs(): number {
    if (this.#single) {
      const isAwaited = this.#hasWaitsSinceTick || this.#endpoints.some(({ inFlight }) => inFlight > 0);
      if (isAwaited || this.#available.length === 0) return PROBE_INTERVAL_MS;
      return this.#hasCallsSinceTick ? LISTING_INTERVAL_MS : IDLE_PROBE_INTERVAL_MS;
    }
    const [first] = this.#endpoints;
    if (first?.isLone && !this.#options.discover) {
      return this.#hasCallsSinceTick || first.inFlight > 0 ? LISTING_INTERVAL_MS : Infinity;
    }
    return this.#unusedMs > UNUSED_AFTER_MS ? LISTING_INTERVAL_MS : PROBE_INTERVAL_MS;
  }

  /** Closes the connection of an impaired endpoint, which moves its streams and pinned calls elsewhere. */
  #moveStreamsIfImpaired(endpoint: ClusterEndpoint): void {
    const isInUse = endpoint.openStreams > 0 || this.#findPinned() === endpoint;
    const shouldMove = endpoint.isUp && this.#healthy.length > 0 && isImpaired(endpoint, this.#endpoints);
    // The streams of a bucket would return to its only holder.
    if (!isInUse || !shouldMove || isOnlyHolder(endpoint, this.#healthy)) {
      this.#impairedMs.delete(endpoint);
      return;
    }
    const impairedMs = (this.#impairedMs.get(endpoint) ?? 0) + TICK_MS;
    this.#impairedMs.set(endpoint, impairedMs);
    // Ignore a short impairment, because the compared reports differ in age by up to one probe interval.
    if (impairedMs > SUSPECT_AFTER_MS) endpoint.drain(FROZEN_AFTER_MS);
  }

  #update(): void {
    const all = this.#endpoints;
    this.#available = all.filter(acceptsCalls);
    this.#healthy = this.#available.filter((endpoint) => !isImpaired(endpoint, all));
    this.#balancer.keepOnly(this.#healthy.length > 0 ? this.#healthy : this.#available);
    if (this.#available.length > 0) this.#leaders = mergeLeaders(all);
    const hasLostPinned = this.#pinned && !this.#findPinned();
    if (hasLostPinned && !this.isClosed) this.#pin();
    if (this.#single && !this.isClosed && !this.isRefusedForGood) this.#single.dial(all);
    this.#change.notify();
  }

  #admit(endpoint: ClusterEndpoint, report: PeerReport): void {
    const identity = report.identity as ClusterIdentity;
    const connected = this.#endpoints.filter((other) => other !== endpoint && other.connection);
    // Any connected peer is an alternative to one that is still joining. Otherwise, it must have joined too.
    const hasAlternative = connected.some((other) => identity.isJoining || !other.isJoining);
    const isOnlyChoice = !isDiscovered(endpoint) && !hasAlternative;
    this.#options.session.cluster.admit(endpoint.url, identity, isOnlyChoice);
    endpoint.isJoining = identity.isJoining;
    this.limits = endpoint.limits ?? this.limits;
    // A listed endpoint and a discovered one can be two addresses of one peer. Keep the listed one.
    const duplicate = connected.find((other) => other.report?.id === report.id);
    if (!duplicate) return;
    const redundant = [endpoint, duplicate].find(isDiscovered);
    if (redundant) this.#remove(redundant);
  }

  #discover(source: string, report: PeerReport): void {
    const now = performance.now();
    if (reachesMajority(report)) this.#listedAt = now;
    const peers = listDialablePeers({ url: source, report }, this.#options);
    // Start at a random peer, so that the clients of a large cluster use different peers.
    const start = Math.floor(Math.random() * peers.length);
    const candidates = [...peers.slice(start), ...peers.slice(0, start)];
    const { zone } = this.#options;
    const getDistance = (peer: ReportedPeer): number => (peer.zone === zone ? 0 : 1);
    if (zone !== undefined) candidates.sort((a, b) => getDistance(a) - getDistance(b));
    for (const { id, url } of candidates) {
      const existing = this.#endpoints.find((endpoint) => {
        if (isSameAddress(endpoint.url, url)) return true;
        // The peer may have left a discovered address that no longer responds.
        if (isDiscovered(endpoint) && !endpoint.connection) return false;
        return endpoint.report?.id === id;
      });
      if (existing) {
        if (isDiscovered(existing)) existing.listedAt = now;
        continue;
      }
      if (this.#endpoints.length >= this.#options.endpoints.length + MAX_DISCOVERED_ENDPOINTS) continue;
      const endpoint = new ClusterEndpoint(url, 1, this.#host);
      endpoint.listedAt = now;
      this.#endpoints = [...this.#endpoints, endpoint];
      if (!this.#single) endpoint.probe();
    }
  }

  #remove(endpoint: ClusterEndpoint): void {
    // A removed endpoint gets no more ticks, so it must not be left with calls that could hang.
    if (endpoint.inFlight > 0) return;
    this.#endpoints = this.#endpoints.filter((other) => other !== endpoint);
    endpoint.disconnect();
  }

  /** Whether every listed endpoint has refused this client since a time, so that waiting is pointless. */
  isRefusedSince(time: number): boolean {
    if (this.#available.length > 0) return false;
    return this.#listed.every((endpoint) => hasRefused(endpoint) && endpoint.failedAt >= time);
  }

  /** Whether even a later attempt is pointless, unless the application or an operator changes something. */
  get isRefusedForGood(): boolean {
    if (!this.isRefusedSince(-Infinity)) return false;
    return !this.#listed.some(({ error }) => error && isTokenFunctionError(error));
  }

  /** Returns the refusal of a listed endpoint, unless another endpoint accepts calls. */
  findRefusal(): RumeurError | undefined {
    if (this.#available.length > 0) return undefined;
    const refused = this.#listed.filter(hasRefused);
    // The endpoints fail at different times, and only the latest failure describes the present.
    return refused.sort((a, b) => b.failedAt - a.failedAt)[0]?.error;
  }

  /** Returns the error for a call that found no endpoint. */
  explainOutage(hint = this.#options.outageHint ?? OUTAGE_HINT): RumeurError {
    const refusal = this.findRefusal();
    if (refusal) return refusal;
    const down = this.#listed.filter(({ isUp }) => !isUp);
    const errors = down.flatMap(({ error }) => error ?? []);
    const reasons = errors.slice(0, MAX_QUOTED_FAILURES).map(({ message }) => message);
    return new RumeurError(
      'PEER_UNREACHABLE',
      ['no endpoint is available for this call', ...reasons].join('; '),
      { hint },
    );
  }

  describe(): EndpointInfo[] {
    return this.#endpoints.map((endpoint) => {
      const { url, circuit, rttMs, inFlight, requests, error, report } = endpoint;
      const isIdle = this.#single && !endpoint.connection && this.isConnected;
      const state = isIdle ? 'idle' : judgeState(endpoint, this.#endpoints);
      return {
        url,
        state,
        circuit,
        rttMs,
        inFlight,
        requests,
        discovered: isDiscovered(endpoint),
        ...(report?.zone !== undefined && { zone: report.zone }),
        ...(state === 'down' && error && { error }),
      };
    });
  }

  close(): void {
    this.isClosed = true;
    clearInterval(this.#timer);
    for (const endpoint of this.#endpoints) endpoint.disconnect();
    this.#update();
  }
}
