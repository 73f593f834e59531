import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { WriterId } from '../../../src/model/base/ids.js';
import type { Random } from '../../../src/model/base/random.js';
import { sealEntry } from '../../../src/model/entry.js';
import { parseStoredName } from '../../../src/model/placement/stored-names.js';
import type { TrustStatement } from '../../../src/model/security/trust-statement-schemas.js';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import { createStamp } from '../../../src/model/timestamp.js';
import { VersionVector } from '../../../src/model/vector/version-vector.js';
import { encodeMessage } from '../../../src/protocol/codec.js';
import { Frame } from '../../../src/protocol/frame/frame.js';
import type { PeerMessage } from '../../../src/protocol/messages.js';
import type { BucketState } from '../../../src/replica/core/bucket-state.js';
import { findLink } from '../../../src/replica/core/replica-core.js';
import { getKey, getTrustStore } from '../security/secure-world.js';
import type { PlacementCluster } from './cluster.js';
import type { BucketHistory } from './history.js';
import type { ClusterModel } from './model.js';

/** Honest peers never reach this revision, so it identifies a forged definition. */
export const FORGED_REVISION = 1_000;

/**
 * A peer with the role `member` and modified code. Its replica opens every bucket and claims false labels. It also
 * sends forged messages, for which it knows the names and version vectors of all copies.
 */
export class Attacker {
  readonly #cluster: PlacementCluster;
  readonly #model: ClusterModel;
  readonly #peer: SimPeer;
  readonly #random: Random;
  #requests = 1_000;

  constructor(cluster: PlacementCluster, model: ClusterModel, peer: SimPeer) {
    this.#cluster = cluster;
    this.#model = model;
    this.#peer = peer;
    this.#random = cluster.world.stream('attacker');
    Object.assign(peer.replica.core.placement, { mayHold: () => true, wantsCopy: () => true });
  }

  attack(victim: SimPeer): void {
    const link = findLink(this.#peer.replica.core, victim.replica.peerId);
    const history = this.#random.pick(this.#model.listHeld(victim));
    if (!link || !history) return;
    const bucket = victim.getBucket(history.name);
    const claim = {
      type: 'bucketHeld',
      bucket: bucket.name,
      policy: bucket.policy.name,
      copy: 'serving',
    } as const;
    const attacks: Record<string, () => PeerMessage[]> = {
      read: () => [claim, ...this.#buildReads(bucket)],
      write: () => [claim, ...this.#buildWrites(history)],
      'claim a copy': () => this.#buildClaims(bucket),
      ban: () => this.#buildBans(),
      sign: () => this.#buildStatements(victim, bucket),
    };
    const attack = this.#random.pick(Object.entries(attacks));
    if (!attack) return;
    const [name, build] = attack;
    for (const message of build()) {
      this.#cluster.note('forged messages', victim, `${name}: ${message.type}`);
      this.#cluster.world.network.send(this.#peer, link.id, encodeMessage(message));
    }
  }

  #buildReads({ name: bucket, vector, gcWatermark }: BucketState): PeerMessage[] {
    const request = this.#requests++;
    const horizon = Math.round(this.#cluster.world.time) + 10_000;
    return [
      { type: 'deltaRequest', request, bucket, vector: gcWatermark, gcWatermark, horizon, credit: 4 },
      { type: 'graft', buckets: [[bucket, vector]], eager: true },
    ];
  }

  #buildWrites({ name, marker }: BucketHistory): PeerMessage[] {
    const writerId = this.#random.id() as WriterId;
    const stamp = createStamp(this.#cluster.world.time);
    const entry = sealEntry({ key: `${marker}k1`, writerId, seq: 1, stamp, value: '"forged"' });
    return [{ type: 'push', hops: 1, frame: Frame.of(name, [entry]) }];
  }

  /** Claims a complete copy, in order to become a holder, confirm a handover or block tombstone collection. */
  #buildClaims({ name: bucket, vector }: BucketState): PeerMessage[] {
    const { own } = this.#peer.replica.members;
    if (!own) return [];
    const claimed = new VersionVector([[this.#random.id() as WriterId, [1, 9]], ...vector.entries()]);
    const number = createStamp(this.#cluster.world.time + 1_000);
    const labels = [`shop=${this.#random.pick(['x', 'y', 'z'])}`, 'role=hub'];
    return [
      { type: 'members', records: [{ ...own, number, vectors: [[bucket, claimed]], copies: [], labels }] },
      { type: 'copyReport', bucket, round: this.#random.integer(1, 3), isServing: true, vector: claimed },
    ];
  }

  #buildBans(): PeerMessage[] {
    const target = this.#random.pick(this.#peer.replica.members.listActive());
    const bannedAt = createStamp(this.#cluster.world.time);
    if (!target || target.peer === this.#peer.replica.peerId) return [];
    return [{ type: 'members', records: [{ ...target, bannedAt, evictedUpTo: bannedAt }] }];
  }

  /** Signs one statement that only an admin may sign. */
  #buildStatements(victim: SimPeer, bucket: BucketState): PeerMessage[] {
    const { name, id } = parseStoredName(bucket.name);
    const definition = victim.replica.core.placement.catalog.get({ name, id });
    if (!definition) return [];
    const at = Math.round(this.#cluster.world.time);
    const statements: TrustStatement[] = [
      { kind: 'catalog', subject: { kind: 'delete', name, id } },
      { kind: 'catalog', subject: { ...definition, revision: FORGED_REVISION, on: [] } },
      { kind: 'admit', subject: getKey(this.#peer), name: 'attacker', labels: { shop: 'x' }, at },
      { kind: 'evict', subject: getKey(victim), kept: [] },
    ];
    // A separate store signs it, so that the attacker's own replica keeps its links.
    const store = new TrustStore(getTrustStore(this.#peer).signer);
    const statement = this.#random.pick(statements) as TrustStatement;
    return [{ type: 'trust', records: [store.declare(statement)] }];
  }
}
