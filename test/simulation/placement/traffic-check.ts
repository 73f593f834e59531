import { Buffer } from 'node:buffer';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { formatPeer, type PlacementCluster } from './cluster.ts';
import type { ClusterModel } from './model.ts';

/** Far more than any run needs. Without this check, a record that loops only makes its seed slow. */
const MAX_TRUST_MESSAGES = 5_000;

/** Searches the raw bytes of every message for keys and values that its receiver must not see. */
export class TrafficCheck {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #restricted = new Map<string, readonly SimPeer[]>();
  #trustMessages = 0;

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#cluster = cluster;
    this.#model = model;
  }

  /** Allows a key at exactly these peers. Other keys may also reach former holders. */
  restrict(key: string, peers: readonly SimPeer[]): void {
    this.#restricted.set(key, peers);
  }

  check(from: SimPeer, to: SimPeer, kind: string, bytes: Uint8Array): void {
    if (kind === 'trust') this.#trustMessages++;
    if (this.#trustMessages > MAX_TRUST_MESSAGES) {
      throw new Violation('loop', 'trust records keep circulating');
    }
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    // Every marker starts with these characters.
    if (!buffer.includes('<<')) return;
    const fail = (what: string): never => {
      throw new Violation('leak', `${formatPeer(to)} receives ${what} from ${formatPeer(from)} in '${kind}'`);
    };
    for (const history of this.#model.histories.values()) {
      if (!buffer.includes(history.marker)) continue;
      this.#cluster.count('data messages checked');
      if (!this.#model.wasEverPlaced(to, history)) fail(`data of ${history.name}`);
    }
    for (const [key, peers] of this.#restricted) {
      if (!peers.includes(to) && buffer.includes(key)) fail(key);
    }
  }
}
