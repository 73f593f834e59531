import type { ClusterIdentity } from '../../contract/types/peer-report.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Replica } from '../../replica/replica.ts';

/** The limit on the ids of members, and on those of other peers. */
const MAX_IDS = 32;

/** Derives the identity of this peer's cluster. See "Cluster identity" in docs/internals/replication.md. */
export function describeCluster({ core, members }: Replica, links: readonly Link[]): ClusterIdentity {
  const addresses = [...core.addresses.active()].map(({ record }) => record);
  const memberIds = [...members.all()].map(({ peer }) => peer);
  const otherIds = [...links.map(({ hello }) => hello?.peer), ...addresses.map(({ id }) => id)];
  const peerIds = [...new Set([core.self.peer, ...pickSmallest(memberIds), ...pickSmallest(otherIds)])];
  const expectsOthers = addresses.length > 0 || core.options.usesDns === true;
  const knowsOnlyItself = peerIds.length === 1;
  const isJoining = knowsOnlyItself && expectsOthers;
  const hasDurablePeer = core.options.durable || members.listActive().length > 0;
  return {
    name: core.self.cluster,
    generation: core.generation?.id,
    peerIds,
    isDurable: !isJoining && hasDurablePeer,
    isJoining,
  };
}

/** All peers of a large cluster choose the same ids, so their lists overlap. */
const pickSmallest = (ids: readonly (string | undefined)[]): string[] =>
  [...new Set(ids)]
    .filter((id) => id !== undefined)
    .sort()
    .slice(0, MAX_IDS);
