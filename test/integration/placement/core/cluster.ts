import type { SimPeer } from '../../../../simulator/sim-peer.ts';
import type { SimPeerOptions } from '../../../../simulator/sim-peer-options.ts';
import { World } from '../../../../simulator/world.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { type BucketName, CATALOG_BUCKET } from '../../../../src/model/base/ids.ts';
import type { BucketChange } from '../../../../src/model/placement/placement-view.ts';
import type { BucketDefinition } from '../../../../src/model/placement/statements.ts';
import type { ReplicaReply } from '../../../../src/replica/core/inputs-and-effects.ts';

/** A simulated cluster with a bucket catalog. */
export class CatalogCluster {
  readonly world: World;
  readonly #replies = new Map<number, ReplicaReply['outcome']>();
  #lastRequest = 1_000;

  constructor(seed = 1) {
    this.world = new World(seed, { policies: { default: 'lww', [CATALOG_BUCKET]: 'lww' } });
    this.world.observer.handled = (_peer, _input, { replies }) => {
      for (const { request, outcome } of replies) this.#replies.set(request, outcome);
    };
  }

  /** Adds a peer that dials all earlier peers. */
  add(options: Partial<SimPeerOptions> = {}): SimPeer {
    return this.world.addPeer({ peers: this.world.peers.map(({ url }) => url), ...options });
  }

  run(ms: number): void {
    this.world.run(this.world.now + ms);
  }

  /** @throws the error of the replica */
  change(peer: SimPeer, change: BucketChange): BucketDefinition {
    const request = ++this.#lastRequest;
    peer.take({ kind: 'changeBucket', request, change });
    this.world.run(this.world.now + 5_000, () => this.#replies.has(request));
    const outcome = this.#replies.get(request);
    if (outcome instanceof RumeurError) throw outcome;
    if (outcome?.kind !== 'bucketChanged') throw new Error('the replica did not reply');
    return outcome.definition;
  }

  /** Returns the state of each running peer's copy. */
  listStates(stored: BucketName): string[] {
    return this.world.running.map(({ replica }) => replica.core.placement.getCopyState(stored) ?? 'none');
  }
}

export const read = (peer: SimPeer, stored: BucketName, key: string): string | null | undefined =>
  peer.view.get(stored, key)[0]?.value;
