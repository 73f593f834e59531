/** Remembers which cluster a client belongs to. See "Cluster identity" in docs/internals/replication.md. */
import type { ClusterIdentity } from '../../contract/types/peer-report.ts';
import { RumeurError } from '../../model/base/errors.ts';

const MAX_KNOWN_IDS = 256;

export class KnownCluster {
  #known: ClusterIdentity | undefined;
  /** The cluster that was refused while the client had no other peer. */
  #refused: ClusterIdentity | undefined;

  /**
   * Checks that a peer belongs to the client's cluster. The first peer determines that cluster.
   * @param isOnlyChoice true if the application has given this address, and no other peer is connected
   * @throws `CLUSTER_MISMATCH`; `PEER_UNREACHABLE` if the peer has not joined any cluster yet
   */
  admit(url: string, found: ClusterIdentity, isOnlyChoice: boolean): void {
    this.#known ??= found;
    const known = this.#known;
    if (found.name === known.name) {
      const isSameGeneration = found.generation === known.generation;
      const sharesPeer = found.peerIds.some((id) => known.peerIds.includes(id));
      if (isSameGeneration && sharesPeer) {
        const allIds = new Set([...found.peerIds, ...known.peerIds]);
        const peerIds = [...allIds].slice(0, MAX_KNOWN_IDS);
        this.#adopt({ ...found, peerIds, isDurable: found.isDurable || known.isDurable });
        return;
      }
      // No id survives a rebuild, or the restart of a cluster that stores nothing.
      const isRebuilt = found.generation !== undefined && !isSameGeneration;
      const isSuccessor = isRebuilt || !known.isDurable;
      if (isOnlyChoice && isSuccessor) {
        this.#adopt(found);
        return;
      }
      // A peer that has no cluster yet may still join this one.
      if (isOnlyChoice && found.isJoining) return;
      if (found.isJoining) throw new RumeurError('PEER_UNREACHABLE', `${url} has not joined a cluster yet`);
    }
    if (isOnlyChoice) this.#refused = found;
    throw new RumeurError(
      'CLUSTER_MISMATCH',
      `${url} is in another cluster ('${found.name}') than this client ('${known.name}')`,
      {
        hint: 'check the address, or link the peers with addPeer. If the cluster was replaced, call resetSession()',
      },
    );
  }

  acceptRefused(): void {
    if (this.#refused) this.#adopt(this.#refused);
  }

  #adopt(identity: ClusterIdentity): void {
    this.#known = identity;
    this.#refused = undefined;
  }
}
