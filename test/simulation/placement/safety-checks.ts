import type { AcknowledgedWrite } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { SimObserver } from '../../../simulator/world.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { CopyState } from '../../../src/model/placement/copy-state.ts';
import type { Effects, ReplicaInput } from '../../../src/replica/core/inputs-and-effects.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { Violation } from '../violation.ts';
import { formatPeer, getCopyState, isLeaderBucket, type PlacementCluster } from './cluster.ts';
import type { BucketHistory, RecordedWrite } from './history.ts';
import { type ClusterModel, type ExpectedBucket, isShard } from './model.ts';

interface CopyRecord {
  /** The state after the last turn. */
  state: CopyState;
  /** When the copy was opened. */
  readonly since: number;
  /** The writes that the copy had while it was serving, in the current process. */
  served: readonly RecordedWrite[];
}

/** What the checks remember about one peer. */
interface PeerRecord {
  readonly copies: Map<BucketHistory, CopyRecord>;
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
  #hasLateWrites = false;

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#cluster = cluster;
    this.#model = model;
  }

  started(peer: SimPeer): void {
    const copies = this.#records.get(peer)?.copies ?? new Map<BucketHistory, CopyRecord>();
    this.#records.set(peer, { copies, deleted: new Set(), catalogVersion: -1 });
    for (const copy of copies.values()) copy.served = [];
    // A crash loses unflushed writes. A write is no longer settled if it was counted at such a copy.
    for (const history of this.#model.listHeld(peer)) {
      const { vector, copy } = peer.getBucket(history.name);
      if (copy === 'joining') continue;
      const since = copies.get(history)?.since ?? 0;
      for (const write of history.writes) {
        const wasCounted = write.settledAt !== undefined && since <= write.settledAt;
        if (wasCounted && !vector.covers(write)) write.settledAt = undefined;
      }
    }
    for (const history of this.#model.histories.values()) this.#settle(history);
  }

  handled(peer: SimPeer, input: ReplicaInput, effects: Effects): void {
    const record = this.#records.get(peer) as PeerRecord;
    this.#watchCatalog(peer, record);
    this.#hasLateWrites ||= peer.replica.core.counters.lateWrites > 0;
    if (input.kind === 'writes') this.#recordWrites(peer, input, effects);
    this.#recordCommits(peer, effects);
    this.#cluster.dispatchReplies(peer, effects.replies);
    for (const { level, event, message } of effects.logEvents) {
      this.#cluster.trace(peer, `  log: ${message}`);
      // A write that arrives after the tombstone that supersedes it was collected is kept, and then repaired.
      const isExplained = event === 'divergence' && this.#hasLateWrites;
      if (level === 'error' && !isExplained) {
        throw new Violation(`logged ${event}`, `${formatPeer(peer)}: ${message}`);
      }
      // No disk is rolled back here, so a peer has no reason to find its own versions at another peer.
      if (event === 'writer-id-changed' && level === 'warn') {
        throw new Violation('reused version', `${formatPeer(peer)}: ${message}`);
      }
      if (event === 'tombstones-dropped') this.#cluster.count('tombstone collections');
    }
    const { puts = [], vectors = [] } = effects.persist ?? {};
    const changed = new Set([...puts, ...vectors].map(({ bucket }) => bucket));
    for (const history of this.#model.histories.values()) {
      const hasChanged = this.#watchCopy(peer, record, history);
      if (hasChanged || changed.has(history.name)) this.#checkCopy(peer, record, history);
    }
  }

  acknowledged(peer: SimPeer, writes: readonly AcknowledgedWrite[]): void {
    for (const { bucket, entry } of writes) {
      if (this.#isDeletedAt(peer, bucket)) continue;
      const write = this.#getHistory(bucket).find(peer, entry);
      write.isAcknowledged = true;
      this.#cluster.count('acknowledged writes');
    }
  }

  #isDeletedAt(peer: SimPeer, bucket: BucketName): boolean {
    const { deletion } = this.#model.getOwner(this.#getHistory(bucket));
    return deletion !== undefined && !getCopyState(peer, bucket);
  }

  #getHistory(bucket: BucketName): BucketHistory {
    return this.#model.histories.get(bucket) as BucketHistory;
  }

  #watchCatalog(peer: SimPeer, record: PeerRecord): void {
    const { catalog } = peer.replica.core.placement;
    if (record.catalogVersion === catalog.version) return;
    record.catalogVersion = catalog.version;
    for (const definition of catalog.list()) {
      for (const { name, layoutPeers } of this.#model.addDefinition(definition).histories) {
        if (isShard(name)) {
          for (const id of peer.replica.core.placement.listAssigned(name)) layoutPeers.add(id);
        }
      }
    }
    for (const bucket of this.#model.buckets.values()) {
      if (!catalog.isDeleted(bucket)) continue;
      if (!bucket.deletion) throw new Violation('lost', `no operator deleted ${bucket.name}@${bucket.id}`);
      record.deleted.add(bucket);
    }
  }

  #recordWrites(peer: SimPeer, { writes }: ReplicaInput & { kind: 'writes' }, effects: Effects): void {
    writes.forEach(({ bucket }, index) => {
      const outcome = effects.writeOutcomes?.[index] ?? [];
      const history = this.#getHistory(bucket);
      const { copies } = this.#records.get(peer) as PeerRecord;
      const before = copies.get(history)?.state;
      const wasRefused = outcome instanceof Error;
      const mustRefuse = before !== 'serving';
      if (wasRefused !== mustRefuse) {
        const result = outcome instanceof Error ? `refuses a write: ${outcome.message}` : 'accepts a write';
        throw new Violation('admission', `${bucket} is ${before} at ${formatPeer(peer)}, which ${result}`);
      }
      if (outcome instanceof Error) {
        this.#cluster.note('refused writes', peer, outcome.message);
        return;
      }
      // A signed deletion can take effect at the end of the same turn.
      if (this.#isDeletedAt(peer, bucket)) return;
      for (const { entry } of outcome) {
        if (!entry) continue;
        const { key, value, writerId, seq } = history.add(entry, peer.getBucket(bucket).vector);
        this.#cluster.note(value === null ? 'deletes' : 'sets', peer, `${key} ${value} ${writerId}.${seq}`);
      }
    });
  }

  /** Checks each stored entry. A leader bucket stores only committed writes, so a new entry is recorded. */
  #recordCommits(peer: SimPeer, { persist }: Effects): void {
    for (const { bucket, key, after } of persist?.puts ?? []) {
      const history = this.#model.histories.get(bucket);
      if (!history || !key.startsWith(history.marker)) continue;
      for (const entry of after) {
        if (!isLeaderBucket(peer, bucket) || history.get(dotToText(entry))) {
          history.find(peer, entry);
        } else {
          history.add(entry, peer.getBucket(bucket).vector);
          this.#cluster.note('leader commits', peer, `${key} ${entry.value} ${dotToText(entry)}`);
        }
      }
    }
  }

  /** Returns whether the state of the peer's copy has changed. */
  #watchCopy(peer: SimPeer, { copies }: PeerRecord, history: BucketHistory): boolean {
    const before = copies.get(history);
    const state = getCopyState(peer, history.name);
    if (before?.state === state) return false;
    this.#cluster.note(`${before?.state ?? 'none'} to ${state ?? 'none'}`, peer, history.name);
    if (state) copies.set(history, { since: this.#cluster.world.now, served: [], ...before, state });
    else copies.delete(history);
    if (!state && !this.#model.getOwner(history).deletion) {
      this.#checkDrop(peer, history, before?.served ?? []);
    }
    return true;
  }

  /** Each peer that the dropping peer considers assigned must have received the writes that it has served. */
  #checkDrop(peer: SimPeer, { name }: BucketHistory, served: readonly RecordedWrite[]): void {
    const assigned = peer.replica.core.placement.listAssigned(name);
    const write = served.find(
      ({ isAcknowledged, heldBy }) => isAcknowledged && !assigned.every((id) => heldBy.has(id)),
    );
    if (write) {
      throw new Violation('early drop', `${formatPeer(peer)} drops ${name}, but a holder lacks ${write.key}`);
    }
    if (isShard(name) && served.length > 0) this.#cluster.count('shards handed over');
    this.#cluster.count('writes handed over', served.length);
  }

  #checkCopy(peer: SimPeer, { copies, deleted }: PeerRecord, history: BucketHistory): void {
    const state = getCopyState(peer, history.name);
    if (!state) {
      checkWiped(peer, history);
      return;
    }
    const owner = this.#model.getOwner(history);
    if (deleted.has(owner)) {
      throw new Violation('deleted bucket', `${formatPeer(peer)} uses ${history.name} after its deletion`);
    }
    if (!this.#model.wasEverPlaced(peer, history)) {
      throw new Violation('leak', `${formatPeer(peer)} opens ${history.name}, which was never placed on it`);
    }
    if (!owner.deletion) this.#settle(history);
    const { vector } = peer.getBucket(history.name);
    const held = history.writes.filter((write) => vector.covers(write));
    for (const { heldBy } of held) heldBy.add(peer.replica.peerId);
    if (state !== 'serving') return;
    (copies.get(history) as CopyRecord).served = held;
    const required = history.checkReads(peer, ({ settledAt }) => settledAt !== undefined, 'not found');
    this.#cluster.count('settled writes read', required);
  }

  /** Marks the writes that every copy has, including the copies of stopped peers. */
  #settle({ name, writes }: BucketHistory): void {
    const { now } = this.#cluster.world;
    const peers = this.#cluster.world.peers.filter((peer) => this.#model.getPeer(peer).stage !== 'removed');
    const copies = peers.flatMap(({ replica }) => replica.core.buckets.get(name) ?? []);
    const hasCompleteCopy = copies.some(({ copy }) => copy !== 'joining');
    for (const write of writes) {
      // An initial holder that crashes before its first flush may start again empty.
      if (!hasCompleteCopy) write.settledAt = undefined;
      else if (copies.every(({ vector }) => vector.covers(write))) write.settledAt ??= now;
    }
  }
}

/** @throws Violation if a peer without a copy still stores data of the bucket */
export function checkWiped(peer: SimPeer, { name }: BucketHistory): void {
  for (const [entry] of peer.view.cells(name, {})) {
    throw new Violation('not wiped', `${formatPeer(peer)} has no copy of ${name}, but stores ${entry?.key}`);
  }
}
