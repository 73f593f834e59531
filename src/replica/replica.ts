import type QuickLRU from 'quick-lru';
import {
  type BucketName,
  CATALOG_BUCKET,
  type PeerId,
  type PeerSessionId,
  TRUST_BUCKET,
  type WriterId,
} from '../model/base/ids.ts';
import { Random } from '../model/base/random.ts';
import { findLargest, TableRegistry } from '../model/base/table-registry.ts';
import type { ConfigBucket } from '../model/placement/config-buckets.ts';
import { AddressBook } from '../protocol/address-book.ts';
import { MAX_DEFINED_BUCKETS } from '../protocol/bucket-limits.ts';
import { countDefinedBuckets } from './placement/bucket-changes.ts';
import { MAX_BUCKETS, PROTOCOL_MAX, PROTOCOL_MIN } from '../protocol/limits.ts';
import type { StoredState, StoreView } from './state/store-interface.ts';
import { type BucketState, openBucket } from './core/bucket-state.ts';
import { CLOCK_JUMP_MS } from './core/clock-offset.ts';
import { HybridClock } from './core/hybrid-clock.ts';
import {
  type ReplicaCore,
  createCounters,
  NO_MEMBERS,
  type ReplicaOptions,
  isFullMesh,
} from './core/replica-core.ts';
import { AntiEntropy } from './anti-entropy/anti-entropy.ts';
import { ParsedSets } from '../model/consensus/parsed-sets.ts';
import { IdempotencyTable } from './state/idempotency-table.ts';
import { MAX_REMOVALS } from '../model/removal.ts';
import type { LastSeenState } from './overlay/last-seen-state.ts';
import { Overlay } from './overlay/overlay.ts';
import type { Liveness } from './overlay/failure-detector.ts';
import { RouteExchange } from './overlay/route-exchange.ts';
import type { MemberTable } from './membership/member-table.ts';
import type { TombstoneCollector } from './membership/tombstone-collector.ts';
import { RewritePreparation } from './membership/rewrite-preparation.ts';
import { Membership } from './membership/membership.ts';
import { type BroadcastStrategy, Plumtree } from './broadcast/plumtree.ts';
import { MemoryPressure } from './core/memory-pressure.ts';
import { GraftHandler } from './broadcast/graft-handler.ts';
import { Broadcast } from './broadcast/broadcast.ts';
import { PauseDetector } from './core/pause-detector.ts';
import type { Component } from './core/component.ts';
import { ComponentHost } from './core/component-host.ts';
import { BucketSharing } from './sync/bucket-sharing.ts';
import { MessageReceiver } from './sync/message-receiver.ts';
import { Repair } from './repair/repair.ts';
import { WriterTableNegotiation } from './past-writers/writer-table-negotiation.ts';
import type { ReplicaInput, Now, Effects } from './core/inputs-and-effects.ts';
import { DeliveryStats } from './stats/delivery-stats.ts';
import { Turn } from './core/turn.ts';
import { AckResponder } from './waits/ack-responder.ts';
import { LocalWaits } from './waits/local-waits.ts';
import { Quorum } from './waits/quorum.ts';
import { VectorFetcher } from './waits/vector-fetcher.ts';
import { Visibility } from './waits/visibility.ts';
import { Relay } from './messaging/relay.ts';
import { StatusMessages } from './messaging/status-messages.ts';
import { HostHeartbeats } from './messaging/host-heartbeats.ts';
import { PubSub } from './messaging/pubsub.ts';
import { Flood } from './sync/flood.ts';
import { WriterHistory } from './state/writer-history.ts';
import { WriterReuse } from './writer-ids/writer-reuse.ts';
import { RuleKeeper } from './erasure/rule-keeper.ts';
import { RecordRetention } from './writes/idempotency.ts';
import { RecordMerger } from './writes/record-merger.ts';
import { SalvageReplay } from './writes/salvage-replay.ts';
import { WritePath } from './writes/write-path.ts';
import type { RaftGroup } from './consensus/raft-group.ts';
import { type ConsensusOptions, followDefinition } from './consensus/group-context.ts';
import { Consensus } from './consensus/consensus.ts';
import { Placement } from './placement/placement.ts';
import { PlacementState } from './placement/placement-state.ts';
import { TrustSweeper } from './trust/trust-sweeper.ts';
import { TrustReplication } from './trust/trust-replication.ts';
import { countBucketIntervals } from '../model/vector/version-vector.ts';
import { MAX_PEER_INTERVALS, MAX_WRITABLE_WRITERS } from './state/vector-limits.ts';

export interface ReplicaSettings extends ReplicaOptions {
  readonly cluster: string;
  readonly buckets: Readonly<Record<string, ConfigBucket>>;
  readonly leader: Pick<ConsensusOptions, 'heartbeatMs' | 'electionTimeoutMs'>;
  /** The canonical URLs of the seed peers. */
  readonly peers: readonly string[];
  readonly addresses: number;
  /** Whether this peer lends and borrows writer ids. The caller must then accept delayed write outcomes. */
  readonly reusesWriterIds?: boolean;
  /** Limits the replica to the work of `compact`. It then dials, announces, elects and moves nothing. */
  readonly isStopped?: boolean;
  /**
   * Creates the broadcast strategy. Default: Plumtree.
   * @param isFullMesh estimates whether all known peers are connected to each other
   */
  readonly broadcast?: (isFullMesh: () => boolean) => BroadcastStrategy;
}

const plumtree = (isFullMesh: () => boolean): BroadcastStrategy => new Plumtree(isFullMesh);

/**
 * The replication logic of a peer, as a deterministic state machine. It does no I/O and sets no timers. Given
 * the same stored state, random seed, inputs and times, it always produces the same effects. `ReplicaLoop`
 * drives it in production, and `SimPeer` drives it in the simulator.
 */
export class Replica {
  readonly core: ReplicaCore;
  readonly deliveryStats = new DeliveryStats();
  /** The Raft group of each leader bucket. */
  readonly raftGroups: ReadonlyMap<BucketName, RaftGroup>;
  readonly visibility: Visibility;
  readonly ackResponder: AckResponder;
  readonly overlay: Overlay;
  readonly relay: Relay;
  readonly #membership: Membership;
  readonly #antiEntropy: AntiEntropy;
  readonly #components: ComponentHost;
  readonly #receiver: MessageReceiver;
  readonly #writerReuse: WriterReuse | undefined;
  readonly #isStopped: boolean;
  #storedWriterId: WriterId;
  #placementVersion = 0;
  /** The wall clock minus the monotonic clock, in the last turn. */
  #clockGap: number | undefined;

  /**
   * @param stored the state of the store when it was opened
   * @param seed 128 bits from a secure source, for writer ids, session ids and jitter
   */
  constructor(
    settings: ReplicaSettings,
    stored: StoredState,
    view: StoreView,
    seed: readonly [number, number, number, number],
  ) {
    const placement = new PlacementState(() => this.core, settings.buckets);
    const core = openCore(settings, stored, view, new Random(seed), placement);
    this.core = core;
    this.#isStopped = settings.isStopped ?? false;
    const catalog = core.buckets.get(CATALOG_BUCKET);
    const placementComponents = catalog ? [new Placement(core, placement, catalog, stored)] : [];
    const createStrategy = settings.broadcast ?? plumtree;
    const broadcast = createStrategy(() => isFullMesh(core));
    const flood = new Flood(core);
    const isSuspect = (peer: PeerId): boolean => this.liveness.isSuspect(peer);
    this.visibility = new Visibility(core, flood);
    this.ackResponder = new AckResponder(core, flood);
    const consensus = new Consensus(core, stored, (bucket) => buildConsensusOptions(settings, core, bucket), {
      flood,
      isSuspect,
      areMembersKnown: (now) => this.#membership.isSettled(now),
    });
    registerCoreTables(core, settings);
    this.raftGroups = consensus.groups;
    this.#membership = new Membership(core, stored, () => this.#listVoters());
    this.overlay = new Overlay(core, this.#membership.progress);
    this.#storedWriterId = stored.writerId;
    this.#writerReuse = settings.reusesWriterIds ? new WriterReuse(core, isSuspect) : undefined;
    const reuseComponents = this.#writerReuse ? [this.#writerReuse] : [];
    this.relay = new Relay(core);
    this.#antiEntropy = new AntiEntropy(core);
    const sharing = new BucketSharing(core);
    const writers = createWriters(core, this.raftGroups);
    const components = [
      this.overlay,
      this.overlay.firstStart,
      new RouteExchange(core),
      // Copies open and close at the end of a turn, which must precede the `end` of the other components.
      ...placementComponents,
      sharing,
      new WriterTableNegotiation(core),
      // The consensus component must come before every component that sends writes, so that a newly connected
      // peer receives the bootstrap config before any write.
      consensus,
      this.#antiEntropy,
      new GraftHandler(core, broadcast),
      new Broadcast(core, broadcast),
      new Repair(core),
      this.#membership,
      new SalvageReplay(core),
      ...writers,
      new RecordMerger(core, stored),
      ...reuseComponents,
      flood,
      new PubSub(core, flood),
      new HostHeartbeats(core, flood),
      new Quorum(core, flood),
      this.visibility,
      new VectorFetcher(core, flood, isSuspect),
      new LocalWaits(core),
      this.ackResponder,
      new StatusMessages(flood),
      this.relay,
      new MemoryPressure(core),
      this.deliveryStats,
      ...createTrustReplication(core),
    ];
    const whileStopped = [this.#membership.toCollectorOnly(), ...writers];
    this.#components = new ComponentHost(this.#isStopped ? whileStopped : components);
    this.#receiver = new MessageReceiver(core, this.#components, sharing, flood);
  }

  #listVoters(): PeerId[] {
    const voters = [...this.raftGroups.values()].flatMap(({ context }) => context.log.voters);
    return voters.map(({ peer }) => peer);
  }

  /** The cluster members. Garbage collection of tombstones waits for these peers. */
  get members(): MemberTable {
    return this.#membership.members;
  }

  get collector(): TombstoneCollector {
    return this.#membership.collector;
  }

  /** Returns the time up to which this peer has all writes of a member, or `null` if it is unknown. */
  getCompleteUpTo(member: PeerId): number | null {
    return this.#membership.progress.getCompleteUpTo(member);
  }

  /** Which peers are suspected or down. */
  get liveness(): Liveness {
    return this.overlay.failureDetector;
  }

  /** The sync state of each recent neighbour at the time its last link closed. */
  get lastSeen(): Pick<QuickLRU<PeerId, LastSeenState>, 'get'> {
    return this.overlay.lastSeen;
  }

  /** Whether the cluster is too large for a full mesh. */
  get isPartialView(): boolean {
    return this.core.isPartialView;
  }

  /** The target number of links in a partial view. `undefined` in a full mesh. */
  get activeView(): { readonly min: number; readonly max: number } | undefined {
    const { minLinks, degree } = this.overlay.views;
    return this.core.isPartialView ? { min: minLinks, max: degree } : undefined;
  }

  /** The number of received messages of each type. */
  get messageCounts(): ReadonlyMap<string, number> {
    return this.#receiver.counts;
  }

  /** How often the timer of each component has woken this replica. */
  get wakeUpCounts(): ReadonlyMap<string, number> {
    return this.#components.wakeUpCounts;
  }

  /** Lists the pooled writer ids of which no write is missing. */
  listPooledWriterIds(): WriterId[] {
    return this.#writerReuse?.pool.listComplete() ?? [];
  }

  get peerId(): PeerId {
    return this.core.self.peer;
  }

  /**
   * Handles one input, and returns the effects for the caller to perform.
   *
   * The caller must:
   * - start with a `wake` input, so that the replica dials its seeds and schedules its timers.
   * - perform the returned `Effects`, in the order documented there, before the next call. In particular,
   *   the changes in `persist` must be readable through `view` by then. Calls must not be nested.
   * - report each link as `linkOpened`, then its messages in order, then `linkClosed`. That includes links
   *   that the replica closes itself. Each dial must end in `linkOpened` or `dialFailed`.
   * - pass a `now.mono` that never decreases.
   *
   * A rejected write or request does not throw. Its error is returned in the effects. A malformed message
   * closes its link.
   *
   * @throws if the store cannot be read, if another process uses the same peer id (`IN_USE`), or on a bug
   *   (see `Component`). The caller must then discard this replica, and build a new one from the reopened
   *   store.
   */
  handle(submitted: ReplicaInput, now: Now): Effects {
    const { core } = this;
    const input = this.#writerReuse?.gate.admit(submitted, now.mono) ?? submitted;
    // The effects include these three values only if this input changes them.
    const oldWriterId = this.#storedWriterId;
    const oldGeneration = core.generation;
    const oldClock = core.clock.last;
    const turn = new Turn(now, core.view, core.counters, this.#components.emit);
    core.pauses.beforeInput(now.mono);
    this.#components.begin(turn);
    this.#detectClockJump(turn);
    if (input.kind === 'received') {
      for (const message of input.messages) this.#receiver.receive(turn, message);
      this.deliveryStats.count(turn.changes);
    } else if (input.kind === 'receiving') {
      this.#receiver.recordProgress(turn, input.link);
    } else if (input.kind === 'disk') {
      core.isDiskStalled = input.isStalled;
    } else if (input.kind === 'wake') {
      this.#components.wake(turn);
    } else {
      this.#components.dispatchInput(turn, input);
    }
    // The members, the trust records and the bucket definitions together determine this version.
    const { version } = core.placement;
    if (version !== this.#placementVersion) turn.concernsAll = true;
    this.#placementVersion = version;
    this.#components.end(turn);
    // If an `end` has changed the version again, every component must recompute its wake time.
    if (core.placement.version !== version) turn.concernsAll = true;
    const wakeAt = this.#components.scheduleWake(turn);
    core.pauses.afterInput(wakeAt);
    this.#storedWriterId = core.writerId;
    const effects = turn.finish(wakeAt, {
      clock: core.clock.last === oldClock ? undefined : core.clock.last,
      writerId: core.writerId === oldWriterId ? undefined : core.writerId,
      writerHistory: core.writerHistory.takeChanges(core.writerId),
      generation: core.generation === oldGeneration ? undefined : core.generation,
      // The config with which a stopped peer is compacted may list other seeds.
      addresses: this.#isStopped ? undefined : core.addresses.takeChanges(),
      completeUpTo: this.#membership.progress.takeChanges(),
    });
    const antiEntropy = this.#antiEntropy;
    if (effects.persist && antiEntropy.followsCommits) antiEntropy.beforeCommit(effects.persist);
    return effects;
  }

  #detectClockJump(turn: Turn): void {
    const gap = turn.wall - turn.now;
    const byMs = gap - (this.#clockGap ?? gap);
    this.#clockGap = gap;
    if (Math.abs(byMs) >= CLOCK_JUMP_MS) turn.emit({ kind: 'clockJumped', byMs });
  }

  /**
   * Decodes one large message of an input, which shortens its `handle` call without changing the result.
   * @returns false if there was none left to decode
   */
  decodeAhead(input: ReplicaInput | undefined): boolean {
    if (input?.kind !== 'received') return false;
    return input.messages.some((message) => this.#receiver.decodeAhead(message));
  }
}

/** The components that change the store also while the peer is stopped. */
const createWriters = (core: ReplicaCore, raftGroups: Replica['raftGroups']): Component[] => [
  new RecordRetention(core),
  new RuleKeeper(core),
  new WritePath(core),
  new RewritePreparation(core, () => raftGroups.values().map(({ context }) => context.log)),
];

function registerCoreTables(core: ReplicaCore, settings: ReplicaSettings): void {
  const { tables, buckets, addresses } = core;
  const findLargestBucket = (readSize: (bucket: BucketState) => number): number =>
    findLargest(buckets.values(), readSize);
  tables.register('writers', MAX_WRITABLE_WRITERS, () => findLargestBucket(({ vector }) => vector.size));
  tables.register('vector_intervals', MAX_PEER_INTERVALS, () => countBucketIntervals(buckets.values()));
  tables.register('collected_tombstones', MAX_REMOVALS, () =>
    findLargestBucket(({ removals }) => removals.size),
  );
  tables.register('runtime_buckets', MAX_DEFINED_BUCKETS, () => countDefinedBuckets(core));
  tables.register('held_buckets', MAX_BUCKETS, () => buckets.size);
  // The addresses of the config always fit, so the table is the room that they leave.
  const addressRoom = Math.max(1, settings.addresses - addresses.configuredSize);
  tables.register('addresses', addressRoom, () => addresses.size - addresses.configuredSize);
}

function createTrustReplication(core: ReplicaCore): (TrustReplication | TrustSweeper)[] {
  const { trustStore } = core.options;
  const bucket = core.buckets.get(TRUST_BUCKET);
  if (!trustStore || !bucket) return [];
  return [new TrustReplication(core, trustStore, bucket), new TrustSweeper(core, trustStore, bucket)];
}

function buildConsensusOptions(
  { leader, buckets, peers }: ReplicaSettings,
  { placement: { catalog } }: ReplicaCore,
  bucket: BucketName,
): ConsensusOptions {
  if (!Object.hasOwn(buckets, bucket)) return followDefinition(leader, () => catalog.findOwner(bucket));
  const { voters, forward = true } = buckets[bucket] ?? {};
  if (typeof voters === 'number') {
    return { ...leader, forward, initialVoters: [], hasExplicitVoters: true, voterCount: voters };
  }
  return { ...leader, forward, initialVoters: voters ?? peers, hasExplicitVoters: voters !== undefined };
}

type SeedSettings = Pick<ReplicaSettings, 'peers' | 'buckets' | 'trustStore'>;

/** Returns the addresses that the address book records with the source `config`. */
export function listSeeds(settings: SeedSettings): string[] {
  const initialVoters = Object.values(settings.buckets).flatMap(({ voters }) =>
    typeof voters === 'object' ? voters : [],
  );
  return [...settings.peers, ...initialVoters, ...listInviters(settings)];
}

/** Returns the addresses of the peers that invited this peer. */
function listInviters({ trustStore }: SeedSettings): string[] {
  if (!trustStore) return [];
  const { state, self } = trustStore;
  return state.all('admit').flatMap(({ by, statement: { subject, url } }) => {
    if (by !== self || url === undefined || !state.isTrusted(subject)) return [];
    return [url];
  });
}

function openCore(
  settings: ReplicaSettings,
  stored: StoredState,
  view: StoreView,
  random: Random,
  placement: PlacementState,
): ReplicaCore {
  const backoff = { ownUrl: settings.url, capacity: settings.addresses, backoffMs: settings.dialBackoffMs };
  // The disk of a temporary peer may be an image from before the peer handed its id in.
  const writerId = settings.temporary ? (random.id() as WriterId) : stored.writerId;
  return {
    options: settings,
    self: {
      peer: stored.peerId,
      session: random.id() as PeerSessionId,
      cluster: settings.cluster,
      protocol: [PROTOCOL_MIN, PROTOCOL_MAX],
    },
    random,
    view,
    clock: new HybridClock(stored.clock, settings.maxClockDriftMs),
    clusterTime: 0,
    pauses: new PauseDetector(),
    buckets: openBuckets(settings, stored),
    placement,
    links: new Map(),
    addresses: new AddressBook(
      listSeeds(settings),
      stored.addresses,
      { ...backoff, usesDns: settings.usesDns },
      random,
    ),
    counters: createCounters(),
    idempotency: new IdempotencyTable(settings.idempotencyBytes),
    parsedSets: new ParsedSets(settings.parsedSetBytes),
    tables: new TableRegistry(),
    writerId,
    writerHistory: new WriterHistory(stored, writerId),
    awaitsWriterId: false,
    hasReleasedWriterId: false,
    writerRetiredReason: undefined,
    generation: stored.generation,
    members: NO_MEMBERS,
    memory: 'ok',
    isDiskStalled: false,
    isPartialView: false,
    sparseBuckets: new Set(),
    flushes: 0,
    flushedUpTo: 0,
    isRecovered: !stored.isPartial,
    isVacating: false,
    isRetiring: false,
  };
}

function openBuckets(
  { buckets, trustStore }: ReplicaSettings,
  stored: StoredState,
): Map<BucketName, BucketState> {
  const configs: ReplicaSettings['buckets'] = trustStore
    ? { [TRUST_BUCKET]: { policy: 'lww' }, ...buckets }
    : buckets;
  const opened = new Map<BucketName, BucketState>();
  for (const [key, { policy }] of Object.entries(configs)) {
    const name = key as BucketName;
    opened.set(name, openBucket(name, policy, stored.buckets.get(name)));
  }
  return opened;
}
