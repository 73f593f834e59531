import type { LinkSummary } from '../../contract/schemas/diagnostics.ts';
import type { PeerRef, WriteError, WriteWaits } from '../../contract/schemas/shared-reply-fields.ts';
import type {
  BucketInfo,
  LinkOutcome,
  PeerInfo,
  ReplicationStatus,
  Status,
} from '../../contract/schemas/status.ts';
import type { ClusterIdentity } from '../../contract/types/peer-report.ts';
import { type BucketName, type WriterId, type PeerId, isSystemBucket } from '../../model/base/ids.ts';
import type { TableKind } from '../../model/base/table-definitions.ts';
import type { TableUsage } from '../../model/base/table-registry.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import type { MemoryState } from '../../model/memory-state.ts';
import { createAuthorLookup } from './create-author-lookup.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isEvicted } from '../../protocol/member-records.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { activeLinks, canStore, findLink, type ReplicaCounters } from '../../replica/core/replica-core.ts';
import type { HolderScope } from '../../replica/core/inputs-and-effects.ts';
import { hasLinkIn, isDistant } from '../../replica/waits/linked-holders.ts';
import {
  findOutdatedPeer,
  type OutdatedPeer,
  requireUpgradedCluster,
} from '../../replica/core/outdated-peers.ts';
import { isReachableFrom } from '../../replica/core/remote-host.ts';
import { findVersionRefusal, type VersionRefusal } from '../../replica/overlay/version-refusal.ts';
import { isUnjoined } from '../../replica/overlay/generation-check.ts';
import { RelayLinks } from './relay-links.ts';
import type { Replica } from '../../replica/replica.ts';
import { findMissingDots, remoteHas } from '../../replica/sync/remote-vectors.ts';
import type { ReplicaSupervisor } from '../replica-supervisor.ts';
import { countAhead, countBehind, describeRefusedBuckets } from './replication-lag.ts';
import {
  buildBucketInfo,
  type ReplicationOptions,
  isCopyIsolated,
  isCutOff,
  listUserBuckets,
} from './bucket-status.ts';
import { type CatchUpProgress, CatchUpTracker } from './catch-up-tracker.ts';
import {
  addRefusedPeers,
  describeLabels,
  findLinkOutcome,
  listReplacedMembers,
  listPeers,
  type PeerScope,
  sortByUrl,
} from './peer-list.ts';
import { describeCluster } from './describe-cluster.ts';
import { describeCompleteness, hasNoResponsiveLink, listOtherMembers, mayHold } from './member-reach.ts';
import { buildReplicationStatus } from './replication-status.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import { buildDiskStatus } from './disk-status.ts';
import { describeWriteWaits } from './write-waits.ts';
import { findWriteError } from './find-write-error.ts';
import { findPeerWithWrites } from '../../replica/sync/outdated-neighbours.ts';
import { MAX_ZONE_RTT_MS } from '../../contract/limits.ts';
import { findLinkUrl, findPeerUrl, mayBeRemoteLoopback } from '../../replica/core/peer-addresses.ts';

/**
 * Builds read-only reports from the state of the current replica. Services use these reports instead of
 * accessing the replica's links, members and address book directly. Every method keeps working after the
 * store has failed.
 */
export class ReplicaInspector {
  readonly #supervisor: Pick<ReplicaSupervisor, 'incarnation' | 'disk'>;
  readonly #wallClock: () => number;
  readonly #catchUp = new CatchUpTracker();
  readonly #peerStates = new WeakMap<
    Replica,
    { readonly key: string | undefined; readonly rows: PeerInfo[] }
  >();

  /** @param wallClock milliseconds since 1970 */
  constructor(supervisor: Pick<ReplicaSupervisor, 'incarnation' | 'disk'>, wallClock: () => number) {
    this.#supervisor = supervisor;
    this.#wallClock = wallClock;
  }

  get #replica(): Replica {
    return this.#supervisor.incarnation.replica;
  }

  /**
   * The active links. The list is empty after a failure, because the transport has closed the links even
   * though the stopped replica still has records of them. A temporary peer counts as gone as soon as it stops
   * responding.
   */
  get #links(): readonly Link[] {
    const { replica, failure } = this.#supervisor.incarnation;
    const isGone = ({ hello }: Link): boolean =>
      hello?.temporary === true && replica.liveness.isSuspect(hello.peer);
    return failure ? [] : activeLinks(replica.core).filter((link) => !isGone(link));
  }

  /** The counters accumulated since the replica last started. */
  get counters(): Readonly<ReplicaCounters> {
    return this.#replica.core.counters;
  }

  /** The received messages by type, and the wake-ups by component, since the replica last started. */
  get activity(): Record<'messages' | 'wakeUps', ReadonlyMap<string, number>> {
    return { messages: this.#replica.messageCounts, wakeUps: this.#replica.wakeUpCounts };
  }

  get memoryState(): MemoryState {
    return this.#replica.core.memory;
  }

  get canStore(): boolean {
    return canStore(this.#replica.core);
  }

  /** Whether this peer has learned of its own eviction, and has no neighbour left. */
  get isEvicted(): boolean {
    const { core, overlay } = this.#replica;
    return overlay.isEvicted && activeLinks(core).length === 0;
  }

  get versionRefusal(): VersionRefusal | undefined {
    return findVersionRefusal(this.#replica.core);
  }

  get writerId(): WriterId {
    return this.#replica.core.writerId;
  }

  /** Lists the pooled writer ids of which no write is missing. */
  listPooledWriterIds(): WriterId[] {
    return this.#replica.listPooledWriterIds();
  }

  get generation(): Generation | undefined {
    return this.#replica.core.generation;
  }

  get isUnjoined(): boolean {
    return isUnjoined(this.#replica.core);
  }

  get isPartialView(): boolean {
    return this.#replica.isPartialView;
  }

  get linkCount(): number {
    return this.#links.length;
  }

  /** Returns the newest protocol of the peer at the other end of a link. */
  findProtocol(link: Link['id']): number | undefined {
    return this.#replica.core.links.get(link)?.hello?.protocol[1];
  }

  /** Returns a neighbour or a member that runs the previous release. */
  findOutdatedPeer(): OutdatedPeer | undefined {
    return findOutdatedPeer(this.#replica.core);
  }

  /**
   * @param feature a noun phrase, such as `the policy 'record'`
   * @throws RumeurError `INVALID_STATE` while a peer of the cluster runs the previous release
   */
  requireUpgradedCluster(feature: string): void {
    requireUpgradedCluster(this.#replica.core, feature);
  }

  /** Whether a write may have to wait for a neighbour. It is cheap enough for the path of a request. */
  hasLinkIn(scope: HolderScope): boolean {
    return hasLinkIn(this.#replica.core, scope);
  }

  /** Whether a peer is a neighbour that is far or in another zone. */
  isDistantNeighbour(id: PeerId): boolean {
    const link = findLink(this.#replica.core, id);
    return link !== undefined && isDistant(link);
  }

  describeWriteWaits(): WriteWaits | undefined {
    return describeWriteWaits(this.#replica, this.#links);
  }

  /** See `Visibility.listLateHolders`. */
  listLateHolders(): string[] {
    return this.#replica.visibility.listLateHolders(performance.now());
  }

  /** Whether the visible writes of another peer currently do not wait for this peer. */
  get isSkippedByWriters(): boolean {
    return this.#replica.ackResponder.isSkipped(performance.now());
  }

  get flushMs(): number | undefined {
    return this.#supervisor.incarnation.flushMs;
  }

  /** Lists the links whose last round trip was slow, is pending, or began before `since` on the monotonic clock. */
  listLinksToCheck(since = -Infinity): Link['id'][] {
    const links = this.#links.filter(({ rttMs, ping, pingSentAt }) => {
      const isOutdated = ping !== undefined || pingSentAt < since;
      return isOutdated || (rttMs ?? 0) > MAX_ZONE_RTT_MS;
    });
    return links.map(({ id }) => id);
  }

  tables(onlyKind?: TableKind): TableUsage[] {
    return this.#replica.core.tables.read(onlyKind);
  }

  /** Returns the state of the disk and the heap, and why the peer is read-only, if it is. */
  resources(): Pick<Status, 'readOnly' | 'failure' | 'disk' | 'memory'> {
    const { incarnation, disk } = this.#supervisor;
    return {
      readOnly: incarnation.failure !== undefined || disk.error !== undefined,
      ...buildDiskStatus(disk),
      ...(incarnation.memory && { memory: incarnation.memory.status }),
    };
  }

  /** Returns why a write to a bucket would fail now. @param leadership only for a leader bucket */
  findWriteError(bucket: string, leadership: Leadership | undefined): WriteError | undefined {
    const { incarnation, disk } = this.#supervisor;
    const storeError = disk.error ?? incarnation.failure;
    const conditions = {
      core: incarnation.replica.core,
      storeError,
      now: performance.now(),
      wall: this.#wallClock(),
    };
    return findWriteError(conditions, bucket, leadership);
  }

  /** @param expiring the number of values with a TTL that readers can still see */
  describeBucket(bucket: BucketState, expiring: number): BucketInfo {
    return buildBucketInfo(bucket, expiring);
  }

  /** Returns the id and name of a peer. The name is `null` if it is unknown. */
  identifyPeer(id: PeerId): PeerRef {
    const { core, members } = this.#replica;
    if (id === core.self.peer) return { id, name: core.options.name };
    const link = activeLinks(core).find(({ hello }) => hello?.peer === id);
    // Every topic message takes this path, so it must not search the address book for a neighbour or a member.
    if (link?.hello) return { id, name: link.hello.name };
    const member = members.get(id);
    if (member) return { id, name: member.name };
    const address = [...core.addresses.active()].find(({ record }) => record.id === id);
    return { id, name: address?.record.name ?? null };
  }

  /** Several peers may have held a writer id. The returned function finds the holder at a timestamp. */
  identifyWriter(writerId: WriterId): (timestamp: string) => PeerRef | null {
    return createAuthorLookup(this.#replica.core, writerId);
  }

  /** Whether the cluster uses partial views, and a member is live and has an address. */
  canDialOnDemand(id: PeerId): boolean {
    const { isPartialView, members } = this.#replica;
    return isPartialView && Boolean(members.get(id)?.url) && !this.isSuspected(id);
  }

  /** Whether the last link to a peer has closed, and dialling that peer has failed. */
  isUnreachable(id: PeerId): boolean {
    const { core } = this.#replica;
    if (findLink(core, id) || !this.isSuspected(id)) return false;
    return [...core.addresses.active()].some(({ record, failures }) => record.id === id && failures > 0);
  }

  /** Whether a neighbour with a short round trip has sent nothing for as long as a ping may take. */
  isQuietNearby(id: PeerId, maxRttMs: number): boolean {
    const { core } = this.#replica;
    const link = findLink(core, id);
    if (!link || link.rtt.recentMinMs > maxRttMs) return false;
    const quietMs = core.pauses.toAwakeTime(performance.now()) - link.heardAt;
    return quietMs > link.rtt.timeoutMs(Infinity);
  }

  /** Returns the cluster members that count towards write quorums. */
  members(): PeerRef[] {
    return this.#replica.members.listActive().map(({ peer: id, name }) => ({ id, name }));
  }

  describeCluster(): ClusterIdentity {
    return describeCluster(this.#replica, this.#links);
  }

  get relayLinks(): RelayLinks {
    return new RelayLinks(this.#replica);
  }

  /** Whether the failure detector suspects a peer, or has confirmed that it is down. */
  isSuspected(peer: PeerId): boolean {
    const { liveness } = this.#replica;
    return liveness.isSuspect(peer) || liveness.isDown(peer);
  }

  /** Whether a peer has ever announced a member record. */
  hasMemberRecord(id: PeerId): boolean {
    return this.#replica.core.members.get(id) !== undefined;
  }

  /** Lists all members, including the evicted ones, in the order in which their records last changed. */
  listMemberRecords(): { id: PeerId; name: string; url: string | null; isEvicted: boolean }[] {
    return Array.from(this.#replica.members.all(), (record) => ({
      id: record.peer,
      name: record.name,
      url: record.url,
      isEvicted: isEvicted(record),
    }));
  }

  /** Lists the stored names of the user buckets in a member's last announcement. */
  listAnnouncedBuckets(id: PeerId): BucketName[] {
    const vectors = this.#replica.members.get(id)?.vectors ?? [];
    return vectors.map(([stored]) => stored).filter((stored) => !isSystemBucket(stored));
  }

  /** See `TrustState.hash`. Absent without security, and at a temporary peer, whose own records stay local. */
  get trustHash(): string | undefined {
    const { temporary, trustStore } = this.#replica.core.options;
    return temporary ? undefined : trustStore?.state.hash;
  }

  isBanned(id: PeerId): boolean {
    return this.#replica.members.isBanned(id);
  }

  replacedMembers(): Pick<Status, 'replacedMembers'> {
    return listReplacedMembers(this.#replica.core);
  }

  /** Returns one row for each peer that is currently connected, or is disconnected but still known. */
  peers(scope: PeerScope = 'all'): PeerInfo[] {
    const { core } = this.#replica;
    const rows = addRefusedPeers(
      this.#replica,
      sortByUrl(listPeers(core, this.#links, this.#replica, scope)),
    );
    return rows.map((row) => ({
      ...row,
      ...describeLabels(core, row.id),
      ...this.describeCompleteness(row.id),
    }));
  }

  describeCompleteness(id: PeerId | null): Pick<PeerInfo, 'completeUpTo'> {
    return describeCompleteness(this.#replica, id);
  }

  /** Lists the other members that may write to any of these stored buckets. */
  listPossibleHolders(storedNames: readonly BucketName[]): NamedPeer[] {
    const { core } = this.#replica;
    return listOtherMembers(core).filter((member) => storedNames.some((name) => mayHold(core, member, name)));
  }

  /**
   * Returns an address of a neighbour to which a client may send its token. Other addresses come from gossip or
   * `addPeer`, where a stranger could have planted them before the cluster required authentication.
   */
  findAuthenticatedUrl({ id, url, discoveredVia }: PeerInfo): string | undefined {
    const link = this.#links.find(({ hello }) => hello?.peer === id);
    if (!link?.identity) return undefined;
    const isConfigured = discoveredVia === 'config' || discoveredVia === 'dns';
    if (isConfigured && url !== null) return url;
    return findLinkUrl(this.#replica.core, link) ?? undefined;
  }

  /** A peer that listens on all interfaces reports a loopback address, which is valid only on its own machine. */
  correctReportedUrl(id: PeerId, url: string): string | null {
    const { core } = this.#replica;
    return mayBeRemoteLoopback(core, url) ? findPeerUrl(core, id) : url;
  }

  linkOutcome(url: string): LinkOutcome | undefined {
    return findLinkOutcome(this.#replica.core, this.#links, url);
  }

  /** Returns the labels of this peer, as a field of its status. */
  labels(): Pick<Status, 'labels'> {
    return describeLabels(this.#replica.core, this.#replica.core.self.peer);
  }

  /** Whether other members hold a stored bucket, but no link replicates this peer's copy of it. */
  isCopyIsolated(stored: BucketName): boolean {
    return isCopyIsolated(this.#replica.core, this.#links, stored);
  }

  /** Lists the peers that are suspected or down. It is cheaper than filtering the result of `peers`. */
  silentPeers(): PeerInfo[] {
    const rows = addRefusedPeers(this.#replica, this.#listPeerStates());
    return sortByUrl(rows.filter(({ state }) => state === 'down' || state === 'suspect'));
  }

  /** Each metrics sample needs the states. The round-trip times in the rows may be outdated. */
  #listPeerStates(): PeerInfo[] {
    const { replica, failure } = this.#supervisor.incarnation;
    const key = failure ? undefined : replica.overlay.stateKey;
    const cached = this.#peerStates.get(replica);
    if (key !== undefined && cached?.key === key) return cached.rows;
    const rows = listPeers(replica.core, this.#links, replica);
    this.#peerStates.set(replica, { key, rows });
    return rows;
  }

  /** Like `peers`, and also lists the members without a known address. */
  knownPeers(): PeerInfo[] {
    const { core, liveness, members } = this.#replica;
    // `listPeers` adds the members without an address to a partial view, so request one even in a full mesh.
    const peers = listPeers(core, this.#links, { liveness, members, isPartialView: true });
    return sortByUrl(peers);
  }

  /** Returns for how many milliseconds a peer has not responded, or 0 if it responds or that is unknown. */
  measureSilenceMs({ id, state }: PeerInfo): number {
    if (id === null || state === 'connected' || state === 'alive') return 0;
    const { core, lastSeen } = this.#replica;
    const link = findLink(core, id);
    if (link && !core.pauses.canDate(link.heardAt)) return 0;
    if (link) return Math.round(core.pauses.toAwakeTime(performance.now()) - link.heardAt);
    const last = lastSeen.get(id);
    if (last?.silentMs === undefined) return 0;
    return Math.max(1, Math.round(this.#wallClock() - last.at + last.silentMs));
  }

  /** Maps each connected peer to the fingerprint of its authenticated public key, if it has one. */
  linkFingerprints(): Map<PeerId | undefined, string | undefined> {
    return new Map(this.#links.map(({ hello, identity }) => [hello?.peer, identity?.key]));
  }

  /**
   * Returns the addresses that the neighbours advertise. It omits an address that the replica would never
   * dial, unless the reason is that a neighbour on another machine advertises a loopback address.
   */
  advertisedAddresses(): { peer: PeerId; url: string; isRemoteLoopback: boolean }[] {
    const dialableUrls = new Set([...this.#replica.core.addresses.active()].map(({ record }) => record.url));
    return this.#links.flatMap((link) => {
      if (!link.hello?.url) return [];
      const { peer, url } = link.hello;
      const isRemoteLoopback = !isReachableFrom(link, url);
      if (!isRemoteLoopback && !dialableUrls.has(url)) return [];
      return [{ peer, url, isRemoteLoopback }];
    });
  }

  /** Returns the links on which the other peer responds. */
  responsiveLinks(): LinkSummary[] {
    return this.#links.flatMap((link) => {
      const { hello, rttMs } = link;
      if (!hello || this.#replica.liveness.isSuspect(hello.peer)) return [];
      return {
        peer: hello.peer,
        rttMs: rttMs === null ? null : Math.round(10 * rttMs) / 10,
        ...(link.rtt.confirmedMs > MAX_ZONE_RTT_MS && { slowRttMs: Math.round(link.rtt.confirmedMs) }),
        ...describeRefusedBuckets(link),
      };
    });
  }

  /**
   * Returns how many writes each lagging peer is missing, by peer name. The result considers the local peer
   * and its neighbours. A peer is considered lagging only while it is catching up, throttled or unresponsive.
   * In all other cases, missing writes are simply in transit.
   */
  lagByName(): Record<string, number> {
    const { core } = this.#replica;
    const sumOverBuckets = (count: (bucket: BucketState) => number): number =>
      listUserBuckets(core).reduce((total, bucket) => total + count(bucket), 0);
    const own = sumOverBuckets((bucket) =>
      bucket.activeSync ? countBehind(bucket, bucket.activeSync.link) : 0,
    );
    const lags = new Map<string, number>();
    if (own > 0) lags.set(core.options.name, own);
    for (const link of this.#links) {
      const unsent = link.flow.lagging ? sumOverBuckets((bucket) => countAhead(bucket, link)) : 0;
      const lag = unsent + this.#replica.overlay.heartbeat.countUnconfirmed(link);
      if (lag > 0) lags.set(link.hello?.name ?? '', lag);
    }
    return Object.fromEntries(lags);
  }

  /** Returns the name of another peer that has all of these writes. That peer may be unreachable. */
  findPeerWith(bucket: BucketState, dots: VersionVector): string | undefined {
    return findPeerWithWrites(this.#replica.core, bucket, (vector) => dots.within(vector))?.name;
  }

  /** Whether a neighbour, or a member that may return, has any of these writes. */
  canFetchAny(bucket: BucketState, dots: VersionVector): boolean {
    const hasAny = (vector: VersionVector): boolean => dots.intersect(vector).size > 0;
    return findPeerWithWrites(this.#replica.core, bucket, hasAny) !== undefined;
  }

  /** Whether a neighbour is known to have writes that this peer lacks. */
  isBehind(): boolean {
    const buckets = [...this.#replica.core.buckets.values()];
    return this.#links.some((link) => buckets.some((bucket) => findMissingDots(link, bucket).size > 0));
  }

  /** Whether, in each bucket, some neighbour has received or has been sent every write made at this peer. */
  hasPassedOnWrites(): boolean {
    const { core } = this.#replica;
    const { writerId } = core;
    const links = this.#links;
    const isPassedOn = (bucket: BucketState): boolean => {
      const holders = links.filter(({ shared }) => shared.has(bucket.name));
      const written = bucket.vector.get(writerId);
      return holders.length === 0 || holders.some((link) => remoteHas(link, bucket, writerId, written));
    };
    return links.length > 0 && listUserBuckets(core).every(isPassedOn);
  }

  /** Whether this peer knows of other permanent peers, but has no link to any of them. */
  get isCutOff(): boolean {
    return isCutOff(this.#replica.core, this.#links);
  }

  /** Whether no neighbour responds. This peer then cannot know which other peers are running. */
  get isOffline(): boolean {
    return hasNoResponsiveLink(this.#replica, this.#links);
  }

  measureCatchUp(): CatchUpProgress {
    return this.#catchUp.measure(this.#replica, this.#links);
  }

  /**
   * Returns the writes that no other member has made or announced, by bucket. It omits leader buckets, whose
   * writes are on the voters' disks.
   */
  listUnannouncedWrites(among: 'all' | 'linked'): { bucket: BucketName; dots: VersionVector }[] {
    const { core, members, overlay } = this.#replica;
    // A temporary peer that started empty and only read has received every write from a permanent peer.
    if (core.options.temporary && overlay.generations.emptyAt && core.counters.writes === 0) return [];
    return [...core.buckets.values()].flatMap(({ name, policy, vector }) => {
      if (policy.usesConsensus) return [];
      let dots = vector.clone();
      for (const [record, announced] of members.listAnnouncedVectors(name)) {
        const { peer, writerIds, copies, borrowedUpTo } = record;
        if (peer === core.self.peer) continue;
        if (among === 'linked' && !findLink(core, peer)) continue;
        // A copy that is not serving may be wiped, or may lack the earlier writes of its own peer.
        // `copies` lists only such copies.
        if (copies?.some(([bucket]) => bucket === name)) continue;
        // A member has not made all writes of an id that it has borrowed, or that has passed to this peer.
        const ownedIds = borrowedUpTo === undefined ? writerIds.filter((id) => id !== core.writerId) : [];
        const madeByMember = new VersionVector(ownedIds.map((id) => [id, vector.get(id)]));
        dots = dots.minus(announced).minus(madeByMember);
      }
      return dots.size > 0 ? { bucket: name, dots } : [];
    });
  }

  listLinkIds(): Link['id'][] {
    return this.#links.map(({ id }) => id);
  }

  /** Unlike `Engine.buckets`, it includes the system buckets. The caller must not modify them. */
  listBuckets(): BucketState[] {
    return [...this.#replica.core.buckets.values()];
  }

  /**
   * Returns the replication part of the status. In this result, buckets have their stored names and no
   * `leadership` or `writeError` field.
   */
  replication(options: ReplicationOptions = {}): ReplicationStatus {
    return buildReplicationStatus(this.#supervisor.incarnation, this.#links, options);
  }
}
