import { type BucketName, type LinkId, type WriterId, type PeerId } from '../../model/base/ids.ts';
import type { Random } from '../../model/base/random.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { type Link, type LocalIdentity, pickNewerLink, findNewestLink } from '../../protocol/link-state.ts';
import type { AddressBook } from '../../protocol/address-book.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import type { BucketDigest } from '../../protocol/messages.ts';
import { type BucketState, hasUncoveredDeletes, isPurgedAheadOfVector } from './bucket-state.ts';
import type { HybridClock } from './hybrid-clock.ts';
import type { ParsedSets } from '../../model/consensus/parsed-sets.ts';
import type { IdempotencyTable } from '../state/idempotency-table.ts';
import type { PauseDetector } from './pause-detector.ts';
import type { StoreView } from '../state/store-interface.ts';
import type { WriterHistory } from '../state/writer-history.ts';
import type { TrustStore } from '../../model/security/trust-store.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import type { Labels } from '../../model/placement/selectors.ts';
import type { MemoryState } from '../../model/memory-state.ts';

/** A partial view has at most `activeViewSize` times this many links. The spare slots are for joining peers. */
export const MAX_LINKS_FACTOR = 1.5;

/** The configuration of a replica. docs/reference/config.md describes the user-facing options. */
export interface ReplicaOptions {
  readonly discovery: boolean;
  /** Whether the caller resolves DNS names, and passes the addresses in `resolved` inputs. */
  readonly usesDns?: boolean | undefined;
  readonly lazyPushIntervalMs: number;
  readonly fullMeshMaxPeers: number;
  readonly activeViewSize: number;
  readonly antiEntropyMs: readonly [min: number, max: number];
  readonly maxClockDriftMs: number;
  readonly pingMs: number;
  readonly pingTimeoutMs: number;
  readonly durableWatermarkIntervalMs: number;
  readonly evictAfterMs: number;
  readonly dialBackoffMs: readonly [min: number, max: number];
  readonly name: string;
  readonly labels?: Labels | undefined;
  readonly version: string;
  /** The advertised URL of this peer, or `null` if it cannot be dialled. */
  readonly url: string | null;
  /** The maximum number of links. */
  readonly links: number;
  readonly deltaChunkBytes: number;
  readonly idempotencyBytes: number;
  /** Default: `MAX_RULE_INDEX_BYTES`. */
  readonly ruleIndexBytes?: number;
  /** The heap for the sets that this peer has parsed as a leader. */
  readonly parsedSetBytes?: number;
  /**
   * Whether other peers may rely on this peer's store: it outlives the process, and the peer is not temporary.
   * Only durable peers become members, and tombstone collection waits only for members (rule "GC consent" in
   * docs/internals/replication.md).
   */
  readonly durable: boolean;
  /** See "Temporary peers" in docs/internals/membership.md. A temporary peer is never `durable`. */
  readonly temporary?: boolean;
  /**
   * The membership records of a secure cluster. Code outside the replica may add records between calls to
   * `Replica.handle`.
   */
  readonly trustStore?: TrustStore | undefined;
  /** Overrides `Frame.open`. The simulator uses this hook to parse each frame once for all peers. */
  readonly open?: (message: Uint8Array) => Frame;
  /**
   * Returns one shared instance for equal member records. The simulator uses this hook to keep a single copy
   * of each record for all peers.
   */
  readonly internRecord?: (record: MemberRecord) => MemberRecord;
}

/** Counters since the start, for `status`, tests and benchmarks. */
export const createCounters = () => ({
  /** Local writes. */
  writes: 0,
  /** Remote writes that were already superseded by a stored write when they arrived. */
  conflicts: 0,
  /** Writes sent and received in push messages, including duplicates. */
  pushesSent: 0,
  pushesReceived: 0,
  /** Pushed writes that this peer already had. */
  pushesDuplicate: 0,
  /**
   * Bytes received in push messages that contained new writes. This count plus the delta bytes is the minimum
   * traffic that replication needs.
   */
  usefulBytesReceived: 0,
  /**
   * Hop statistics for push messages that contained new writes and had a known hop count. The counters are
   * the number of such messages, the sum of their hop counts, and the highest hop count.
   */
  hopsCounted: 0,
  hops: 0,
  hopsMax: 0,
  /** Plumtree control messages. */
  havesSent: 0,
  havesReceived: 0,
  graftsSent: 0,
  graftsReceived: 0,
  prunesSent: 0,
  prunesReceived: 0,
  /** Writes that were not pushed because the send window of a link was full. */
  pushesDropped: 0,
  /** The entries and bytes transferred in deltas. */
  deltaEntriesSent: 0,
  deltaEntriesReceived: 0,
  deltaBytesSent: 0,
  deltaBytesReceived: 0,
  rounds: 0,
  /** Digest comparisons that found equal vectors but different data. */
  divergences: 0,
  /**
   * The number of repair sessions started, and the number of entries that those sessions removed and applied.
   */
  reconciliations: 0,
  repairRemoved: 0,
  repaired: 0,
  tombstonesDropped: 0,
  /**
   * Writes that arrived for a key with no stored entries, and that were older than a garbage-collected
   * tombstone. Such writes are kept (rule "late writes").
   */
  lateWrites: 0,
  /** How often versions were removed from a version vector because their writer id was reused. */
  vectorRollbacks: 0,
  /** Waits for other holders that have run out. */
  visibleTimeouts: 0,
  bytesSent: 0,
  bytesReceived: 0,
});

export type ReplicaCounters = ReturnType<typeof createCounters>;

/** Counts the writes that this peer has made or received since it started. */
export const countWrites = (counters: ReplicaCounters): number =>
  counters.writes + counters.pushesReceived - counters.pushesDuplicate + counters.deltaEntriesReceived;

/** Read-only access to the member table, for the other components. */
export interface MemberDirectory {
  /** Increases whenever a record changes. */
  readonly version: number;
  /** Increases whenever a record changes in more than its vectors. */
  readonly newsVersion: number;
  get(peer: PeerId): MemberRecord | undefined;
  /** Returns all records, including those of evicted members. */
  all(): Iterable<MemberRecord>;
  /** Whether the member was confirmed down and has not announced itself since. `false` for non-members. */
  isDown(peer: PeerId): boolean;
  /**
   * Whether an operator has evicted the peer. All peers reject an evicted peer until an operator adds it
   * back.
   */
  isBanned(peer: PeerId): boolean;
  /** Whether the table has a record of any other peer. */
  readonly hasOthers: boolean;
  /** Whether a member that is not evicted is down. */
  readonly hasDown: boolean;
  /** Returns a hash of the member records. Peers with the same records get the same hash. */
  hash(): Uint8Array;
  /** Lists the members that are not evicted. */
  listActive(): readonly MemberRecord[];
  /** Lists the active members that have announced an earlier protocol. */
  listOutdated(): Iterable<MemberRecord>;
}

export const NO_MEMBERS: MemberDirectory = {
  version: 0,
  newsVersion: 0,
  get: () => undefined,
  all: () => [],
  isDown: () => false,
  isBanned: () => false,
  hasOthers: false,
  hasDown: false,
  hash: () => new Uint8Array(16),
  listActive: () => [],
  listOutdated: () => [],
};

/** The state that several components share. State that one component uses belongs to that component. */
export interface ReplicaCore {
  readonly options: ReplicaOptions;
  readonly self: LocalIdentity;
  readonly random: Random;
  readonly view: StoreView;
  readonly clock: HybridClock;
  /** The last result of `readClusterTime`. */
  clusterTime: number;
  readonly pauses: PauseDetector;
  /** The stored buckets that this peer holds. Only `addBucket` and `removeBucket` change the map. */
  readonly buckets: Map<BucketName, BucketState>;
  readonly placement: PlacementView;
  readonly links: Map<LinkId, Link>;
  readonly addresses: AddressBook;
  readonly counters: ReplicaCounters;
  readonly idempotency: IdempotencyTable;
  readonly parsedSets: ParsedSets;
  /** Components register their variable-size tables here, so that the metrics can report their sizes. */
  readonly tables: TableRegistry;
  /** The current writer id of this peer. Only `switchWriterId` changes it. */
  writerId: WriterId;
  readonly writerHistory: WriterHistory;
  /** Whether this peer is looking for a writer id to borrow. A write would use up a new id, so it should wait. */
  awaitsWriterId: boolean;
  /** Whether this peer has given up its writer id, because it leaves for good. A write would use up a new id. */
  hasReleasedWriterId: boolean;
  /**
   * Why the writer id must be replaced. It is set when this peer finds that its writer id was reused. The
   * replica switches to a new writer id before it handles the next `ReplicaInput`.
   */
  writerRetiredReason: string | undefined;
  /** Set if the cluster was rebuilt from a backup. Once it is set, it never changes. */
  generation: Generation | undefined;
  members: MemberDirectory;
  /** How full the heap is, as the runtime last reported it. */
  memory: MemoryState;
  isDiskStalled: boolean;
  /** Whether the cluster is too large for a full mesh. */
  isPartialView: boolean;
  /** In a partial view, the local buckets that only some members hold. */
  sparseBuckets: ReadonlySet<BucketName>;
  /** The number of flushes requested so far. */
  flushes: number;
  /** The number of the last flush that has completed. */
  flushedUpTo: number;
  /**
   * `false` until the writes recovered from a corrupt store have been replayed. In the meantime, this peer
   * does not announce its version vectors or garbage-collect tombstones. The recovered writes may include
   * deleted values, so all peers must keep their tombstones until the replay has finished.
   */
  isRecovered: boolean;
  /** Whether this peer has asked to hold no shards. It lasts until the replica restarts. */
  isVacating: boolean;
  /** Whether this peer is being decommissioned. */
  isRetiring: boolean;
}

/** Whether this peer announces its version vectors and acknowledges writes. */
export const actsAsMember = ({ options, isRetiring }: ReplicaCore): boolean => options.durable && !isRetiring;

/** Whether the disk and the heap accept new keys. */
export const canStore = ({ isDiskStalled, memory }: ReplicaCore): boolean =>
  !isDiskStalled && memory !== 'full' && memory !== 'critical';

/**
 * Returns the active link to each neighbour. If two links lead to the same peer, only the newer link is
 * active and carries gossip.
 */
export function activeLinks(core: ReplicaCore): Link[] {
  const byPeer = new Map<PeerId, Link>();
  for (const link of core.links.values()) {
    if (!link.hello || link.closing) continue;
    const previous = byPeer.get(link.hello.peer);
    const newest = previous ? pickNewerLink(previous, link) : link;
    byPeer.set(link.hello.peer, newest);
  }
  return [...byPeer.values()];
}

/** Whether a link lies outside the partial view. Such a link carries calls, and little or no gossip. */
export const isOnDemand = (core: ReplicaCore, link: Link): boolean => link.isOnDemand && core.isPartialView;

/** Returns the active links that carry all gossip. In a full mesh, every link does. */
export const gossipLinks = (core: ReplicaCore): Link[] =>
  activeLinks(core).filter((link) => !isOnDemand(core, link));

/** The group under which a peer pins the links that keep its zone connected. */
export const ZONE_PINS = '@zone';

/** Whether this peer pushes and announces the writes of a bucket on a link. */
export function carriesWrites(core: ReplicaCore, link: Link, bucket: BucketName): boolean {
  if (link.closing || !link.shared.has(bucket)) return false;
  if (!isOnDemand(core, link)) return true;
  // The partial view may contain no other holder.
  if (core.sparseBuckets.has(bucket)) return true;
  const { addresses } = core;
  const peer = link.hello?.peer;
  // The voters and callers of a leader bucket wait for its writes.
  return addresses.isPinnedBy(bucket, peer) || addresses.isPinnedBy(ZONE_PINS, peer);
}

/**
 * Takes a snapshot of the connected peers, and returns a function that tests whether a peer is among them. A
 * peer whose link is closing still counts as connected, so that it is not redialled at once. Such a peer may
 * be shutting down, and a redial must wait for the backoff delay anyway.
 */
export function linkedPeers(core: ReplicaCore): (id: PeerId) => boolean {
  const linked = new Set<PeerId>();
  for (const { hello } of core.links.values()) {
    if (hello) linked.add(hello.peer);
  }
  return (id) => linked.has(id);
}

export function findLink(core: ReplicaCore, id: PeerId): Link | undefined {
  const links = [...core.links.values()].filter((link) => link.hello?.peer === id && !link.closing);
  return findNewestLink(links);
}

/** Whether a neighbour hears from a peer that this peer cannot dial, or has a route to it. */
export const isHeardByNeighbour = (core: ReplicaCore, peer: PeerId): boolean =>
  [...core.links.values()].some(({ hears, routes }) => routes?.has(peer) ?? hears.get(peer));

/** Returns the named bucket, or `undefined` if the link does not replicate that bucket. */
export const getSharedBucket = (core: ReplicaCore, link: Link, name: BucketName): BucketState | undefined =>
  link.shared.has(name) ? core.buckets.get(name) : undefined;

export const buildDigest = (bucket: BucketState): BucketDigest => ({
  bucket: bucket.name,
  vectorHash: bucket.vector.hash(),
  stateHash: hasUncoveredDeletes(bucket) || isPurgedAheadOfVector(bucket) ? null : bucket.stateHash.toBytes(),
});

/**
 * Estimates whether all peers are connected to each other, or soon will be. The result can be wrong while
 * peers join or leave. Callers use it to avoid redundant forwarding.
 */
export function isFullMesh(core: ReplicaCore): boolean {
  if (core.isPartialView || !core.options.discovery) return false;
  return activeLinks(core).every(({ hello }) => hello?.url !== null);
}

/** Whether a crash could still lose a commit across buckets, so that no local write of this bucket may be sent. */
export const hasUnflushedCommit = ({ flushedUpTo }: ReplicaCore, { commitFlush }: BucketState): boolean =>
  commitFlush > flushedUpTo;
