import type { AcknowledgedWrite } from '../../../simulator/sim-peer-options.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { SimObserver } from '../../../simulator/world.js';
import type { BucketName } from '../../../src/model/base/ids.js';
import type { CopyState } from '../../../src/model/placement/copy-state.js';
import type { Effects, ReplicaInput } from '../../../src/replica/core/inputs-and-effects.js';
import { Violation } from '../violation.js';
import { formatPeer, getCopyState, type PlacementCluster } from './cluster.js';
import type { BucketHistory } from './history.js';
import type { ClusterModel, ExpectedBucket } from './model.js';

/** What the checks remember about one peer. */
interface PeerRecord {
  /** The state of each copy after the last turn, and when the copy was opened. */
  readonly copies: Map<BucketHistory, { state: CopyState; readonly since: number }>;
  /** The buckets whose deletion the running process has seen. */
  readonly deleted: Set<ExpectedBucket>;
  catalogVersion: number;
}

/**
 * Checks the invariants that must hold after every turn of every peer. The checks compare stores and messages
 * with the model. They do not use a peer's own opinion of where a bucket belongs.
 */
export class SafetyChecks implements SimObserver {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #records = new Map<SimPeer, PeerRecord>();

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#cluster = cluster;
    this.#model = model;
  }

  started(peer: SimPeer): void {
    const { copies = new Map<BucketHistory, never>() } = this.#records.get(peer) ?? {};
    this.#records.set(peer, { copies, deleted: new Set(), catalogVersion: -1 });
    // A crash loses unflushed writes. A write is no longer settled if it was counted at such a copy.
    for (const history of this.#model.listHeld(peer)) {
      const { vector, copy } = peer.getBucket(history.name);
      const since = copies.get(history)?.since ?? 0;
      for (const write of history.writes)
        if (copy !== 'joining' && since <= (write.settledAt ?? -1) && !vector.covers(write))
          write.settledAt = undefined;
    }
    for (const history of this.#model.histories.values()) this.#settle(history);
  }

  handled(peer: SimPeer, input: ReplicaInput, effects: Effects): void {
    const record = this.#records.get(peer) as PeerRecord;
    this.#watchCatalog(peer, record);
    if (input.kind === 'writes') this.#recordWrites(peer, input, effects);
    this.#cluster.dispatchReplies(peer, effects.replies);
    for (const { level, event, message } of effects.logEvents) {
      this.#cluster.trace(peer, `  log: ${message}`);
      if (level === 'error') throw new Violation(`logged ${event}`, `${formatPeer(peer)}: ${message}`);
      if (event === 'tombstones-dropped') this.#cluster.count('tombstone collections');
    }
    const changed = new Set(effects.persist?.puts.map(({ bucket }) => bucket));
    for (const history of this.#model.histories.values()) {
      const hasChanged = this.#watchCopy(peer, record, history);
      if (hasChanged || changed.has(history.name)) this.#checkCopy(peer, record, history);
    }
  }

  acknowledged(peer: SimPeer, writes: readonly AcknowledgedWrite[]): void {
    for (const { bucket, entry } of writes) {
      this.#getHistory(bucket).find(peer, entry).isAcknowledged = true;
      this.#cluster.count('acknowledged writes');
    }
  }

  #getHistory(bucket: BucketName): BucketHistory {
    return this.#model.histories.get(bucket) as BucketHistory;
  }

  #watchCatalog(peer: SimPeer, record: PeerRecord): void {
    const { catalog } = peer.replica.core.placement;
    if (record.catalogVersion === catalog.version) return;
    record.catalogVersion = catalog.version;
    for (const definition of catalog.list()) this.#model.addDefinition(definition);
    for (const bucket of this.#model.buckets.values()) {
      if (!catalog.isDeleted(bucket)) continue;
      if (!bucket.deletion) throw new Violation('lost', `no operator deleted ${bucket.name}@${bucket.id}`);
      record.deleted.add(bucket);
    }
  }

  #recordWrites(peer: SimPeer, { writes }: ReplicaInput & { kind: 'writes' }, effects: Effects): void {
    writes.forEach(({ bucket }, index) => {
      const outcome = effects.writeOutcomes?.[index] ?? [];
      if (outcome instanceof Error) return this.#cluster.note('refused writes', peer, outcome.message);
      for (const { entry } of outcome) {
        if (!entry) continue;
        const { key, value, writerId, seq } = this.#getHistory(bucket).add(
          entry,
          peer.getBucket(bucket).vector,
        );
        this.#cluster.note(value === null ? 'deletes' : 'sets', peer, `${key} ${value} ${writerId}.${seq}`);
      }
    });
  }

  /** Returns whether the state of the peer's copy has changed. */
  #watchCopy(peer: SimPeer, { copies }: PeerRecord, history: BucketHistory): boolean {
    const [before, state] = [copies.get(history), getCopyState(peer, history.name)];
    if (before?.state === state) return false;
    this.#cluster.note(`${before?.state ?? 'none'} to ${state ?? 'none'}`, peer, history.name);
    if (state) copies.set(history, { state, since: before?.since ?? this.#cluster.world.now });
    else copies.delete(history);
    return true;
  }

  #checkCopy(peer: SimPeer, { deleted }: PeerRecord, history: BucketHistory): void {
    const state = getCopyState(peer, history.name);
    if (!state) return checkWiped(peer, history);
    const owner = this.#model.getOwner(history);
    if (deleted.has(owner))
      throw new Violation('deleted bucket', `${formatPeer(peer)} uses ${history.name} after its deletion`);
    if (!owner.deletion) this.#settle(history);
    if (state !== 'serving') return;
    const required = history.checkReads(peer, ({ settledAt }) => settledAt !== undefined, 'not found');
    this.#cluster.count('settled writes read', required);
  }

  /** Marks the writes that every copy has, including the copies of stopped peers. */
  #settle({ name, writes }: BucketHistory): void {
    const { peers, now } = this.#cluster.world;
    const copies = peers.flatMap(({ replica }) => replica.core.buckets.get(name) ?? []);
    const hasCompleteCopy = copies.some(({ copy }) => copy !== 'joining');
    for (const write of writes) {
      // An initial holder that crashes before its first flush has acknowledged nothing, and may start again empty.
      if (!hasCompleteCopy) write.settledAt = undefined;
      else if (copies.every(({ vector }) => vector.covers(write))) write.settledAt ??= now;
    }
  }
}

/** @throws Violation if a peer without a copy still stores data of the bucket */
export function checkWiped(peer: SimPeer, { name }: BucketHistory): void {
  for (const [entry] of peer.view.cells(name, {}))
    throw new Violation('not wiped', `${formatPeer(peer)} has no copy of ${name}, but stores ${entry?.key}`);
}
