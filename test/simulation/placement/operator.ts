import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Random } from '../../../src/model/base/random.js';
import type { BucketChange } from '../../../src/model/placement/placement-view.js';
import { Violation } from '../violation.js';
import type { PlacementCluster } from './cluster.js';
import type { ClusterModel } from './model.js';

/** Few names, so that two sides of a partition often define the same name. */
const NAMES = ['a', 'a', 'b'];
const MAX_PEERS = 5;

/** Changes the buckets and the membership. Each action uses only what the chosen peer knows. */
export class Operator {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #random: Random;
  readonly #createdIds = new Set<string>();

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#cluster = cluster;
    this.#model = model;
    this.#random = cluster.world.stream('operator');
  }

  addPeer(): void {
    const { peers } = this.#cluster.world;
    if (peers.length >= MAX_PEERS) return;
    const seed = this.#random.pick(peers);
    const flushMs = [1, this.#random.pick([5, 5, 80]) ?? 5] as const;
    this.#cluster.note('joins', this.#cluster.add({ peers: seed ? [seed.url] : [], flushMs }));
  }

  createBucket(peer: SimPeer, name = this.#random.pick(NAMES) ?? 'a'): void {
    this.#change(peer, { do: 'create', name, policy: this.#random.float() < 0.8 ? 'lww' : 'siblings' });
  }

  updateBucket(peer: SimPeer): void {
    const definition = this.#random.pick(peer.replica.core.placement.catalog.list());
    if (definition) this.#change(peer, { do: 'update', name: definition.name, id: definition.id, on: [] });
  }

  deleteBucket(peer: SimPeer): void {
    const definition = this.#random.pick(peer.replica.core.placement.catalog.list());
    if (!definition) return;
    this.#model.addDefinition(definition).deletion ??= 'requested';
    this.#change(peer, { do: 'delete', name: definition.name, id: definition.id });
  }

  #checkUniqueId(id: string): void {
    if (this.#createdIds.has(id)) throw new Violation('mixed', `two definitions have the id ${id}`);
    this.#createdIds.add(id);
  }

  #change(peer: SimPeer, change: BucketChange): void {
    this.#cluster.trace(peer, JSON.stringify(change));
    this.#cluster.request(
      peer,
      (request) => ({ kind: 'changeBucket', request, change }),
      (outcome) => {
        if (outcome.kind !== 'bucketChanged') return;
        const { definition } = outcome;
        const bucket = this.#model.addDefinition(definition);
        if (change.do === 'create') this.#checkUniqueId(`${definition.name}@${definition.id}`);
        if (change.do === 'delete') bucket.deletion = 'acknowledged';
        else bucket.acknowledgedRevision = Math.max(bucket.acknowledgedRevision, definition.revision);
        this.#cluster.note(`bucket ${change.do}s`, peer, JSON.stringify(definition));
      },
    );
  }
}
