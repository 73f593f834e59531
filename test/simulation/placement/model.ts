import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { BucketName } from '../../../src/model/base/ids.js';
import type { BucketDefinition } from '../../../src/model/placement/statements.js';
import { listStoredNames, toQualifiedName } from '../../../src/model/placement/stored-names.js';
import { BucketHistory } from './history.js';

/** What the operator has done to one definition of a bucket. */
export interface ExpectedBucket {
  readonly name: string;
  readonly id: string;
  /** One history for each stored bucket. */
  readonly histories: readonly BucketHistory[];
  /** The highest revision whose change was acknowledged, or 0. */
  acknowledgedRevision: number;
  deletion: 'requested' | 'acknowledged' | undefined;
}

/** The true state of the cluster, which no single peer knows. */
export class ClusterModel {
  /** By qualified name. */
  readonly buckets = new Map<string, ExpectedBucket>();
  /** By stored name. */
  readonly histories = new Map<BucketName, BucketHistory>();
  readonly #owners = new Map<BucketHistory, ExpectedBucket>();

  /** Records a definition that some peer has issued, whether or not the change is acknowledged later. */
  addDefinition(definition: BucketDefinition): ExpectedBucket {
    const known = this.buckets.get(toQualifiedName(definition));
    if (known) return known;
    const { name, id } = definition;
    const histories = listStoredNames(definition).map((stored) => new BucketHistory(stored));
    const bucket = { name, id, histories, acknowledgedRevision: 0, deletion: undefined };
    this.buckets.set(toQualifiedName(definition), bucket);
    for (const history of histories) {
      this.histories.set(history.name, history);
      this.#owners.set(history, bucket);
    }
    return bucket;
  }

  getOwner(history: BucketHistory): ExpectedBucket {
    return this.#owners.get(history) as ExpectedBucket;
  }

  /** Lists the histories of which a peer has a copy, in any state. */
  listHeld(peer: SimPeer): BucketHistory[] {
    return [...this.histories.values()].filter(({ name }) => peer.replica.core.buckets.has(name));
  }
}
