import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { BucketChange } from '../../../src/model/placement/placement-view.ts';
import { Violation } from '../violation.ts';
import { getCopyState, type PlacementCluster } from './cluster.ts';
import type { BucketHistory } from './history.ts';
import type { ClusterModel } from './model.ts';
import type { Shape } from './shape.ts';

/** Few names, so that two sides of a partition often define the same name. */
const NAMES = ['a', 'a', 'b'];

/** Changes the buckets. Each action uses only what the chosen peer knows. */
export class Operator {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #shape: Shape;
  readonly #random: Random;
  readonly #createdIds = new Set<string>();

  constructor(cluster: PlacementCluster, model: ClusterModel, shape: Shape) {
    this.#shape = shape;
    this.#cluster = cluster;
    this.#model = model;
    this.#random = cluster.world.stream('operator');
  }

  createBucket(peer: SimPeer, name = this.#random.pick(NAMES) ?? 'a'): void {
    const policy = this.#random.pick(this.#shape.policies) ?? 'lww';
    this.change(peer, {
      do: 'create',
      name,
      policy,
      on: this.#shape.drawSelectors(),
      ...this.#shape.drawSharding(),
    });
  }

  updateBucket(peer: SimPeer): void {
    const definition = this.#random.pick(peer.replica.core.placement.catalog.list());
    if (definition) {
      this.change(peer, {
        do: 'update',
        name: definition.name,
        id: definition.id,
        on: this.#shape.drawSelectors(),
        replicas: this.#shape.drawSharding().replicas,
      });
    }
  }

  /** Returns to earlier selectors, so that the old and the new holders may rely on each other. */
  revertBucket(peer: SimPeer, stored: BucketName): void {
    const definition = peer.replica.core.placement.catalog.findOwner(stored);
    if (!definition) return;
    const { name, id, on } = definition;
    const { selectorLists } = this.#model.addDefinition(definition);
    const otherLists = [...selectorLists].filter((list) => list !== JSON.stringify(on));
    const earlier = this.#random.pick(otherLists);
    if (earlier) this.change(peer, { do: 'update', name, id, on: JSON.parse(earlier) as string[] });
  }

  /** Restarts the buckets whose initial holder was removed before it started them. Nothing else needs it. */
  recoverUnstarted(peer: SimPeer): void {
    const { running } = this.#cluster;
    for (const definition of peer.replica.core.placement.catalog.list()) {
      const { name, id, initialHolder } = definition;
      const isUnstarted = ({ name: stored, writes }: BucketHistory): boolean => {
        if (writes.some(({ isAcknowledged }) => isAcknowledged)) return false;
        const states = running.map((holder) => getCopyState(holder, stored));
        return states.every((state) => state === undefined || state === 'joining');
      };
      if (running.some(({ replica }) => replica.peerId === initialHolder)) continue;
      if (this.#model.addDefinition(definition).histories.some(isUnstarted)) {
        this.change(peer, { do: 'update', name, id, recover: true });
      }
    }
  }

  deleteBucket(peer: SimPeer): void {
    const definition = this.#random.pick(peer.replica.core.placement.catalog.list());
    if (!definition) return;
    this.#model.addDefinition(definition).deletion ??= 'requested';
    this.change(peer, { do: 'delete', name: definition.name, id: definition.id });
  }

  #checkUniqueId(id: string): void {
    if (this.#createdIds.has(id)) throw new Violation('mixed', `two definitions have the id ${id}`);
    this.#createdIds.add(id);
  }

  change(peer: SimPeer, change: BucketChange): void {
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
