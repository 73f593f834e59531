import { getOrCreate } from '../../model/base/collections.ts';
import { type BucketName, isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import { findBucketTtl } from '../../model/placement/bucket-ttl.ts';
import { Catalog } from '../../model/placement/catalog.ts';
import { type ConfigBucket, toConfigRef } from '../../model/placement/config-buckets.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import type { ShardCandidate } from '../../model/placement/layout.ts';
import type { AnnouncedCopy, PlacementView } from '../../model/placement/placement-view.ts';
import { type Labels, matchesSelectors, parseLabels } from '../../model/placement/selectors.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import { type BucketRef, CONFIG_ID, parseStoredName } from '../../model/placement/stored-names.ts';
import { isDown, isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import { activeLinks, actsAsMember, type ReplicaCore } from '../core/replica-core.ts';

/** Derives the placement of each bucket from the catalog, the member records and the local copies. */
export class PlacementState implements PlacementView {
  readonly catalog = new Catalog();
  /** Counts the changes of this peer and its copies. */
  copyChanges = 0;
  readonly #getCore: () => ReplicaCore;
  /** The user buckets of the local config. */
  readonly configured: ReadonlyMap<string, ConfigBucket>;
  readonly #hasConfiguredTtl: boolean;
  #announced = { version: -1, index: new Map<BucketName, AnnouncedCopy[]>() };

  readonly #labels = new WeakMap<MemberRecord, Labels>();

  constructor(getCore: () => ReplicaCore, configured: Readonly<Record<string, ConfigBucket>>) {
    this.#getCore = getCore;
    this.configured = new Map(Object.entries(configured).filter(([name]) => !isSystemBucket(name)));
    this.#hasConfiguredTtl = this.configured.values().some(({ ttlMs }) => ttlMs !== undefined);
  }

  get version(): number {
    return this.#addVersions(this.#getCore().members.version);
  }

  get newsVersion(): number {
    return this.#addVersions(this.#getCore().members.newsVersion);
  }

  #addVersions(membersVersion: number): number {
    const trustVersion = this.#getCore().options.trustStore?.version ?? 0;
    // Each counter only grows, so the sum changes whenever one of them does.
    return this.catalog.version + this.copyChanges + membersVersion + trustVersion;
  }

  findBuckets(name: string): readonly BucketRef[] {
    const defined = this.catalog.find(name);
    const configured = this.configured.get(name);
    const plain = { name, id: CONFIG_ID };
    if (!configured) return defined;
    // The catalog overrides the config.
    if (this.catalog.get(plain) || this.catalog.isDeleted(plain)) return defined;
    // A config bucket that still waits for its definition is listed, although it has no open copy.
    const isPending = defined.length === 0 && !this.catalog.isDeleted(toConfigRef(name, configured));
    const isOpen = this.#getCore().buckets.has(name as BucketName);
    return isPending || isOpen ? [plain, ...defined] : defined;
  }

  isPlain(name: string): boolean {
    return (
      this.configured.has(name) &&
      this.catalog.find(name).length === 0 &&
      this.#getCore().buckets.has(name as BucketName)
    );
  }

  contradictsPlainBucket(name: string): boolean {
    const core = this.#getCore();
    const stored = name as BucketName;
    const configured = this.configured.get(name);
    if (!configured) return false;
    const remote = activeLinks(core).flatMap(({ remoteBuckets }) => remoteBuckets.get(stored) ?? []);
    if (configured.shards === undefined) return remote.some(({ policy }) => policy !== configured.policy);
    // The config asks for shards, so any unsharded copy contradicts it.
    return remote.length > 0 || core.buckets.has(stored) || this.listCopies(stored).length > 0;
  }

  isPlaced(stored: BucketName): boolean {
    const definition = this.catalog.findOwner(stored);
    if (!definition) return false;
    return definition.on.length > 0 || definition.shards !== undefined;
  }

  getDefaultTtl(stored: BucketName): number | undefined {
    if (!this.#hasConfiguredTtl && !this.catalog.hasTtls) return undefined;
    const bucket = parseStoredName(stored);
    return findBucketTtl(this.catalog, bucket, this.configured.get(bucket.name));
  }

  getCopyState(stored: BucketName): CopyState | undefined {
    return this.#getCore().buckets.get(stored)?.copy;
  }

  listAssigned(stored: BucketName): readonly PeerId[] {
    const definition = this.catalog.findOwner(stored);
    if (!definition) return this.listCopies(stored).map(({ peer }) => peer);
    const { shard } = parseStoredName(stored);
    if (shard === undefined) return this.listMatching(definition.on);
    const layout = this.catalog.getLayout(definition);
    if (!layout) return [];
    const peerIndexes = layout.holders[shard] ?? [];
    return peerIndexes.flatMap((index) => layout.peers[index] ?? []);
  }

  listShardCandidates({ on }: BucketDefinition): readonly ShardCandidate[] {
    return this.listMatching(on)
      .filter((peer) => !this.#isVacating(peer))
      .map((peer) => ({ peer, zone: this.getLabels(peer)['zone'] }));
  }

  #isVacating(peer: PeerId): boolean {
    const { self, members, isVacating } = this.#getCore();
    if (peer === self.peer) return isVacating;
    return Boolean(members.get(peer)?.isVacating);
  }

  /** Whether this peer has the records that decide if another peer is a candidate for shards. */
  isKnown(peer: PeerId): boolean {
    const { self, members, options } = this.#getCore();
    const record = members.get(peer);
    if (peer === self.peer) return true;
    if (!record) return false;
    if (isEvicted(record)) return true;
    // In a secure cluster, the labels of its invitation come from the trust store.
    return !options.trustStore || this.#findKey(peer) !== undefined;
  }

  /** Lists the members that match the selectors, sorted by id. */
  listMatching(on: readonly string[]): PeerId[] {
    const core = this.#getCore();
    const peers = core.members
      .listActive()
      .map(({ peer }) => peer)
      .filter((peer) => peer !== core.self.peer);
    if (actsAsMember(core)) peers.push(core.self.peer);
    return peers.filter((peer) => matchesSelectors(on, this.getLabels(peer))).sort();
  }

  wantsCopy(stored: BucketName): boolean {
    const { self, buckets } = this.#getCore();
    const definition = this.catalog.findOwner(stored);
    if (definition?.shards !== undefined) return this.listAssigned(stored).includes(self.peer);
    if (!definition) return buckets.has(stored);
    return matchesSelectors(definition.on, this.getLabels(self.peer));
  }

  listCopies(stored: BucketName): readonly AnnouncedCopy[] {
    const core = this.#getCore();
    const others = this.#indexAnnounced().get(stored) ?? [];
    const state = actsAsMember(core) ? this.getCopyState(stored) : undefined;
    if (!state) return others;
    const { name, url } = core.options;
    return [...others, { peer: core.self.peer, name, url, state, isDown: false }].sort(compareByPeer);
  }

  /** Returns the copies that the other members announce, by stored name. */
  #indexAnnounced(): ReadonlyMap<BucketName, readonly AnnouncedCopy[]> {
    const { members, self } = this.#getCore();
    // Changes of the local copies do not affect the index, so they are left out of its version.
    const version = this.newsVersion - this.copyChanges;
    if (this.#announced.version === version) return this.#announced.index;
    const index = new Map<BucketName, AnnouncedCopy[]>();
    for (const record of [...members.listActive()].sort(compareByPeer)) {
      const { peer, name, url } = record;
      if (peer === self.peer) continue;
      const states = new Map(record.copies);
      for (const [stored] of record.vectors) {
        const state = states.get(stored) ?? 'serving';
        getOrCreate(index, stored, () => []).push({ peer, name, url, state, isDown: isDown(record) });
      }
    }
    this.#announced = { version, index };
    return index;
  }

  #findKey(peer: PeerId): string | undefined {
    const { self, options } = this.#getCore();
    return peer === self.peer ? options.trustStore?.self : options.trustStore?.state.findKey(peer);
  }

  /** In a secure cluster, the labels of an invitation override those of the config. */
  getLabels(peer: PeerId): Labels {
    const configured = this.#getConfiguredLabels(peer);
    const key = this.#findKey(peer);
    if (key === undefined) return configured;
    return { ...configured, ...this.#getCore().options.trustStore?.state.getLabels(key) };
  }

  #getConfiguredLabels(peer: PeerId): Labels {
    const { self, options, members } = this.#getCore();
    if (peer === self.peer) return options.labels ?? {};
    const record = members.get(peer);
    if (!record) return {};
    const labels = this.#labels.get(record) ?? parseLabels(record.labels);
    this.#labels.set(record, labels);
    return labels;
  }
}

const compareByPeer = (a: { readonly peer: PeerId }, b: { readonly peer: PeerId }): number =>
  a.peer < b.peer ? -1 : 1;
