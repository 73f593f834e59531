import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Labels } from '../../../src/model/placement/selectors.ts';
import type { BucketDefinition } from '../../../src/model/placement/statements.ts';
import { listStoredNames, toQualifiedName } from '../../../src/model/placement/stored-names.ts';
import { BucketHistory } from './history.ts';

/** What the operator has done to one definition of a bucket. */
export interface ExpectedBucket {
  readonly name: string;
  readonly id: string;
  /** One history for each stored bucket. */
  readonly histories: readonly BucketHistory[];
  /** The highest revision whose change was acknowledged, or 0. */
  acknowledgedRevision: number;
  deletion: 'requested' | 'acknowledged' | undefined;
  /** The selectors and the initial holders of all revisions that any peer has issued. */
  readonly selectorLists: Set<string>;
  readonly initialHolders: Set<string>;
}

/** What the operator has done to one peer. */
export interface ModelledPeer {
  /** Every set of labels that the peer has had. The last one is current. */
  readonly labels: Labels[];
  /** `removed` is final: the peer never starts again. */
  stage: 'member' | 'temporary' | 'retiring' | 'removed';
  /** Whether the labels come from an invitation. */
  readonly hasSignedLabels: boolean;
  wasEvicted?: true;
  /** Whether a decommission is moving the peer's shards. */
  isVacating?: boolean;
}

export const isShard = (stored: BucketName): boolean => stored.includes('.');

/** The simulation's own implementation of selectors. */
function matches(on: readonly string[], labels: Labels = {}): boolean {
  if (on.length === 0) return true;
  const trueTerms = Object.entries(labels).map((label) => label.join('='));
  return on.some((selector) => selector.split(',').every((term) => trueTerms.includes(term)));
}

/** The true state of the cluster, which no single peer knows. */
export class ClusterModel {
  /** By qualified name. */
  readonly buckets = new Map<string, ExpectedBucket>();
  /** By stored name. */
  readonly histories = new Map<BucketName, BucketHistory>();
  /** By the peer's index. */
  readonly peers: ModelledPeer[] = [];
  readonly #owners = new Map<BucketHistory, ExpectedBucket>();

  /** Records a definition that some peer has issued, whether or not the change is acknowledged later. */
  addDefinition(definition: BucketDefinition): ExpectedBucket {
    const bucket = this.buckets.get(toQualifiedName(definition)) ?? this.#addBucket(definition);
    bucket.selectorLists.add(JSON.stringify(definition.on));
    bucket.initialHolders.add(definition.initialHolder);
    return bucket;
  }

  #addBucket(definition: BucketDefinition): ExpectedBucket {
    const { name, id } = definition;
    const histories = listStoredNames(definition).map((stored) => new BucketHistory(stored));
    const bucket = {
      name,
      id,
      histories,
      acknowledgedRevision: 0,
      deletion: undefined,
      selectorLists: new Set<string>(),
      initialHolders: new Set<string>(),
    };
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

  getPeer({ index }: SimPeer): ModelledPeer {
    return this.peers[index] as ModelledPeer;
  }

  /** Whether a peer's current labels match a definition. */
  isMatch(peer: SimPeer, { on }: Pick<BucketDefinition, 'on'>): boolean {
    return matches(on, this.getPeer(peer).labels.at(-1));
  }

  /** Whether a peer was ever placed to hold a bucket. Other peers may act on an outdated placement. */
  wasEverPlaced(peer: SimPeer, history: BucketHistory): boolean {
    const { selectorLists, initialHolders } = this.getOwner(history);
    const { labels } = this.getPeer(peer);
    const { peerId } = peer.replica;
    if (initialHolders.has(peerId)) return true;
    if (isShard(history.name) && !history.layoutPeers.has(peerId)) return false;
    const placements = [...selectorLists].map((json) => JSON.parse(json) as string[]);
    return placements.some((on) => labels.some((labelSet) => matches(on, labelSet)));
  }

  /** Lists the histories of which a peer has a copy, in any state. */
  listHeld(peer: SimPeer): BucketHistory[] {
    return [...this.histories.values()].filter(({ name }) => peer.replica.core.buckets.has(name));
  }
}
