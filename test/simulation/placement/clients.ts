import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Random } from '../../../src/model/base/random.js';
import { getCopyState, type PlacementCluster } from './cluster.js';
import type { BucketHistory } from './history.js';
import type { ClusterModel } from './model.js';

/** The number of keys that clients overwrite and delete. */
const SHARED_KEYS = 3;

/** Sets and deletes keys. */
export class Clients {
  readonly #model: ClusterModel;
  readonly #random: Random;
  #writes = 0;

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#model = model;
    this.#random = cluster.world.stream('clients');
  }

  /**
   * Writes to one of the peer's copies. Some writes go to a copy that is not serving, as happens when the
   * state changes while a write is queued.
   */
  act(peer: SimPeer): void {
    const random = this.#random;
    const history = random.pick(this.#model.listHeld(peer));
    if (!history || (getCopyState(peer, history.name) !== 'serving' && random.float() < 0.5)) return;
    for (let i = random.pick([1, 1, 2, 3]) ?? 1; i > 0; i--) {
      const draw = random.float();
      const key = `${history.marker}k${random.integer(1, SHARED_KEYS)}`;
      if (draw < 0.3) peer.write(history.name, { key, value: null });
      else this.set(peer, history, draw < 0.7 ? key : undefined);
    }
  }

  /** @param key by default, a key that is written only once, so that no later write hides its loss */
  set(peer: SimPeer, { name, marker }: BucketHistory, key = `${marker}u${this.#writes}`): void {
    peer.write(name, { key, value: `"${marker}${this.#writes++}"` });
  }
}
