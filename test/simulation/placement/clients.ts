import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { Violation } from '../violation.ts';
import { getCopyState, isLeaderBucket, type PlacementCluster } from './cluster.ts';
import type { BucketHistory } from './history.ts';
import type { ClusterModel } from './model.ts';

/** The number of keys that clients overwrite and delete. */
const SHARED_KEYS = 3;

/** Sets and deletes keys. */
export class Clients {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #random: Random;
  #writes = 0;

  constructor(cluster: PlacementCluster, model: ClusterModel) {
    this.#cluster = cluster;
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
    if (this.#model.getPeer(peer).stage === 'retiring') return;
    if (!history) return;
    const isServing = getCopyState(peer, history.name) === 'serving';
    if (!isServing && random.float() < 0.5) return;
    const writeCount = random.pick([1, 1, 2, 3]) ?? 1;
    for (let i = 0; i < writeCount; i++) {
      const draw = random.float();
      const key = `${history.marker}k${random.integer(1, SHARED_KEYS)}`;
      if (draw < 0.3) this.#write(peer, history, { key, value: null });
      else if (draw < 0.7) this.set(peer, history, key);
      else this.set(peer, history);
    }
  }

  /** @param key by default, a key that is written only once, so that no later write hides its loss */
  set(peer: SimPeer, history: BucketHistory, key = `${history.marker}u${this.#writes}`): void {
    const value = `"${history.marker}${this.#writes}"`;
    this.#writes++;
    this.#write(peer, history, { key, value });
  }

  #write(peer: SimPeer, history: BucketHistory, op: { key: string; value: string | null }): void {
    const bucket = history.name;
    if (!getCopyState(peer, bucket)) return;
    if (!isLeaderBucket(peer, bucket)) {
      peer.write(bucket, op);
      return;
    }
    const command = { do: 'write', ops: [op], leaderOnlyAck: false, forward: true } as const;
    this.#cluster.request(
      peer,
      (request) => ({ kind: 'commands', commands: [{ request, bucket, command, withinMs: 800 }] }),
      (outcome) => {
        if (outcome.kind !== 'commandResult') return;
        const version = outcome.result.rows?.[0]?.version;
        if (version === undefined) return;
        // The leader may commit the write and a later write of the same key in one turn.
        const write = history.get(version);
        if (write) {
          write.isAcknowledged = true;
        } else if (op.key.startsWith(`${history.marker}u`)) {
          throw new Violation('lost', `${op.key} was acknowledged as ${version}, but no peer has stored it`);
        }
        this.#cluster.count('acknowledged leader writes');
      },
    );
  }
}
