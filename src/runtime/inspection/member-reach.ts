import type { PeerSync } from '../../contract/schemas/status.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isBanned, isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import { seemsReplaced } from '../../replica/core/peer-addresses.ts';
import type { ReplicaCore } from '../../replica/core/replica-core.ts';
import { mayReturn } from '../../replica/sync/outdated-neighbours.ts';
import type { Replica } from '../../replica/replica.ts';

/** Lists the other members. A site that was evicted for its silence still counts, because it may go on writing. */
export function listOtherMembers(core: ReplicaCore): MemberRecord[] {
  const { addresses, members, options, self } = core;
  const isExpected = (record: MemberRecord): boolean => {
    if (!isEvicted(record)) return true;
    // Peers come and go in such a cluster.
    if (options.usesDns || core.isPartialView) return false;
    if (!mayReturn(core, record) || seemsReplaced(core, record)) return false;
    return !options.discovery || [...addresses.active()].some((address) => address.record.id === record.peer);
  };
  return [...members.all()].filter((record) => record.peer !== self.peer && isExpected(record));
}

/** Whether a member may write to a stored bucket. A site can add a bucket that is not placed while it is cut off. */
export function mayHold({ placement }: ReplicaCore, member: MemberRecord, stored: BucketName): boolean {
  if (!placement.isPlaced(stored)) return true;
  if (placement.listAssigned(stored).includes(member.peer)) return true;
  return member.vectors.some(([name]) => name === stored);
}

/** Lists the members that are suspect or down. They may have writes that no other peer knows of. */
export function listUnreachableMembers(core: ReplicaCore, peers: readonly PeerSync[]): MemberRecord[] {
  const silent = peers.filter(({ state }) => state === 'suspect' || state === 'down');
  const silentIds = new Set(silent.map(({ id }) => id));
  return silentIds.size === 0 ? [] : listOtherMembers(core).filter(({ peer }) => silentIds.has(peer));
}

/** Whether no neighbour responds. An unresponsive link stays open until the ping timeout. */
export const hasNoResponsiveLink = ({ liveness }: Replica, links: readonly Link[]): boolean =>
  links.every(({ hello }) => hello && liveness.isSuspect(hello.peer));

/** Returns the `completeUpTo` field of a report about a peer. Only a member has it. */
export function describeCompleteness(replica: Replica, peer: PeerId | null): Pick<PeerSync, 'completeUpTo'> {
  const record = peer === null ? undefined : replica.members.get(peer);
  if (!record || isBanned(record) || record.peer === replica.peerId) return {};
  return { completeUpTo: replica.getCompleteUpTo(record.peer) };
}
