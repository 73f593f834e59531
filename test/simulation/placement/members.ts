import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { Labels } from '../../../src/model/placement/selectors.ts';
import { listStoredNames } from '../../../src/model/placement/stored-names.ts';
import type { TrustStore } from '../../../src/model/security/trust-store.ts';
import type { ReplicaSettings } from '../../../src/replica/replica.ts';
import { createTrustStore, REDEEMER } from '../security/handshake.ts';
import { authenticate, getTrustStore, invite } from '../security/secure-world.ts';
import { Violation } from '../violation.ts';
import { formatPeer, getCopyState, type PlacementCluster } from './cluster.ts';
import { type ClusterModel, isShard } from './model.ts';
import type { Shape } from './shape.ts';

const MAX_PEERS = 5;

/** Adds, relabels, decommissions and evicts peers. Under faults, peers then disagree about the members. */
export class Members {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #shape: Shape;
  readonly #random: Random;

  constructor(cluster: PlacementCluster, model: ClusterModel, shape: Shape) {
    this.#cluster = cluster;
    this.#model = model;
    this.#shape = shape;
    this.#random = cluster.world.stream('members');
  }

  /** @param options a scenario's settings. They lift the limit on the number of peers. */
  add(
    labels = this.#shape.drawLabels(this.#cluster.world.peers.length),
    options?: Partial<ReplicaSettings>,
  ): void {
    const index = this.#cluster.world.peers.length;
    if (index >= MAX_PEERS && !options) return;
    const { settings, ...links } = this.#shape.drawLinkOptions(index);
    const { isSecure } = this.#shape;
    const mayBeTemporary = index > 1 && !options && !isSecure;
    const temporary = mayBeTemporary && this.#random.float() < 0.08;
    const mayHaveSignedLabels = isSecure && !this.#isSeed(index);
    const hasSignedLabels = mayHaveSignedLabels && this.#random.float() < 0.75;
    const flushMs = [1, this.#random.pick([5, 5, 80]) ?? 5] as const;
    const signedLabels = hasSignedLabels ? labels : undefined;
    const trustStore = isSecure ? this.#admit(links.peers, signedLabels) : undefined;
    // The labels of an invitation must override those of the config.
    const own = { labels: hasSignedLabels ? { shop: 'overridden' } : labels, temporary, trustStore };
    this.#model.peers.push({ labels: [labels], stage: temporary ? 'temporary' : 'member', hasSignedLabels });
    if (labels['zone'] !== undefined) this.#cluster.count('joins with a zone');
    const peer = this.#cluster.add({ ...links, flushMs, settings: { ...settings, ...options, ...own } });
    let event = 'joins';
    if (temporary) event = 'temporary joins';
    else if (hasSignedLabels) event = 'joins with signed labels';
    this.#cluster.note(event, peer, JSON.stringify(labels));
  }

  /** Creates the key of the next peer, which its seed then invites. */
  #admit([seed]: readonly string[], labels: Labels | undefined): TrustStore {
    const { world } = this.#cluster;
    const trustStore = createTrustStore(`${world.seed} ${world.peers.length}`);
    world.network.authenticate = authenticate;
    if (seed !== undefined) this.#invite(world.peerAt(seed) as SimPeer, trustStore, labels);
    return trustStore;
  }

  #invite(by: SimPeer, trustStore: TrustStore, labels: Labels | undefined): void {
    invite(
      by,
      trustStore,
      { ...REDEEMER, getLabels: () => labels ?? {} },
      Math.round(this.#cluster.world.time),
    );
  }

  /** Starts a stopped peer, unless it was removed. */
  start(peer: SimPeer): void {
    const { stage } = this.#model.getPeer(peer);
    if (peer.running || stage === 'removed') return;
    this.#cluster.trace(peer, 'starts');
    peer.start();
    if (stage === 'retiring') peer.take({ kind: 'retire' });
  }

  /** Restarts a peer with other labels. Signed labels need a new invitation. */
  relabel(peer: SimPeer): void {
    const labels = this.#shape.drawLabels(peer.index);
    this.#cluster.note('label changes', peer, JSON.stringify(labels));
    peer.leave();
    this.#model.getPeer(peer).labels.push(labels);
    const inviter = this.#cluster.world.peerAt(peer.options.peers[0] ?? '');
    if (inviter && this.#model.getPeer(peer).hasSignedLabels) {
      this.#invite(inviter, getTrustStore(peer), labels);
    } else {
      Object.assign(peer.options.settings, { labels });
    }
    this.start(peer);
  }

  /**
   * The seed peers stay, because later peers join through them. Leader buckets would need voter
   * changes, and a secure cluster would need the eviction of a key.
   */
  #isRemovable(peer: SimPeer): boolean {
    const { policies, isSecure } = this.#shape;
    if (this.#isSeed(peer.index)) return false;
    if (isSecure || policies.includes('leader')) return false;
    return this.#model.getPeer(peer).stage === 'member';
  }

  #isSeed(index: number): boolean {
    return index === 0 || index < this.#shape.hubs;
  }

  /** Follows the steps of src/services/decommission. */
  decommission(peer: SimPeer): void {
    const record = this.#model.getPeer(peer);
    if (!this.#isRemovable(peer) || record.isVacating) return;
    this.#cluster.note('decommissions started', peer);
    record.isVacating = true;
    this.#vacate(peer);
  }

  /** Retires the peer once it has no shards. Repeats until that succeeds. */
  #vacate(peer: SimPeer): void {
    const record = this.#model.getPeer(peer);
    if (!record.isVacating) return;
    const { placement, buckets } = peer.replica.core;
    const shards = placement.catalog.list().flatMap(listStoredNames).filter(isShard);
    const isBusy = shards.some((name) => buckets.has(name) || placement.wantsCopy(name));
    if (isBusy) peer.take({ kind: 'vacate' });
    if (isBusy || !peer.isAwake || !this.#hasOtherHolders(peer)) {
      this.#cluster.world.after(150, () => this.#vacate(peer));
      return;
    }
    record.stage = 'retiring';
    peer.take({ kind: 'retire' });
    this.#handOver(peer);
  }

  #hasOtherHolders({ replica: { core } }: SimPeer): boolean {
    const links = [...core.links.values()].filter(({ hello }) => hello && !hello.temporary);
    return [...core.buckets.keys()].every((name) =>
      links.some(({ shared }) => shared.get(name) === 'serving'),
    );
  }

  /** Removes the peer once another member has confirmed each of its buckets. Repeats until that succeeds. */
  #handOver(peer: SimPeer): void {
    const { world } = this.#cluster;
    const record = this.#model.getPeer(peer);
    if (record.stage !== 'retiring') return;
    world.after(250, () => this.#handOver(peer));
    if (!peer.isAwake || !this.#hasOtherHolders(peer)) return;
    const { incarnation } = peer;
    const pending = new Set(peer.replica.core.buckets.keys());
    const finish = (): void => {
      if (record.stage !== 'retiring' || peer.incarnation !== incarnation || !peer.isAwake) return;
      this.#cluster.note('decommissions', peer);
      record.stage = 'removed';
      peer.take({ kind: 'evictSelf', request: 0 });
      peer.leave();
    };
    for (const bucket of [...pending]) {
      if (!getCopyState(peer, bucket)) return;
      const dots = peer.getBucket(bucket).vector.clone();
      this.#cluster.request(
        peer,
        (request) => ({ kind: 'confirm', request, bucket, dots, wanted: 1, withinMs: 240 }),
        (outcome) => {
          if (!('isReached' in outcome) || !outcome.isReached) return;
          const wasPending = pending.delete(bucket);
          if (wasPending && pending.size === 0) world.after(0, finish);
        },
      );
    }
  }

  /** Returns the peers whose decommission has not completed to service. */
  cancelDecommissions(): void {
    for (const peer of this.#cluster.world.running) {
      const record = this.#model.getPeer(peer);
      if (!record.isVacating) continue;
      record.isVacating = false;
      record.stage = 'member';
      peer.leave();
      this.start(peer);
    }
  }

  /** Evicts a member by mistake. `repair` readmits it, so its writes must survive. */
  evictOther(peer: SimPeer): void {
    const removable = this.#cluster.world.peers.filter((candidate) => this.#isRemovable(candidate));
    const victim = this.#random.pick(removable);
    if (!victim || victim === peer) return;
    if (!peer.replica.members.get(victim.replica.peerId)) return;
    this.#cluster.note('evictions', peer, formatPeer(victim));
    this.#model.getPeer(victim).wasEvicted = true;
    peer.request({ kind: 'evict', target: victim.replica.peerId });
  }

  /** Evicts the removed peers that still count as members, and readmits the peers that run. */
  repair(): void {
    const { peers } = this.#cluster.world;
    for (const peer of this.#cluster.running) {
      for (const other of peers) {
        const { members } = peer.replica;
        const { peerId } = other.replica;
        if (other === peer || !members.get(peerId)) continue;
        const shouldBeBanned = !other.running;
        if (members.isBanned(peerId) === shouldBeBanned) continue;
        if (other.running && !this.#model.getPeer(other).wasEvicted) {
          throw new Violation('banned', `${formatPeer(peer)} bans ${formatPeer(other)}`);
        }
        // Without discovery, a new link between two leaves would change the topology.
        const isLeaf = this.#shape.hubs > 0 && peer.index >= this.#shape.hubs;
        if (isLeaf && other.running) continue;
        if (other.running) {
          this.#cluster.trace(peer, `readmits ${formatPeer(other)}`);
          peer.request({ kind: 'addPeer', url: other.url });
        } else {
          this.#cluster.trace(peer, `evicts ${formatPeer(other)}`);
          peer.request({ kind: 'evict', target: peerId });
        }
      }
    }
  }
}
