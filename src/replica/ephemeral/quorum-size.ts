import type { PeerId } from '../../model/base/ids.js';
import { isEvicted } from '../../protocol/member-records.js';
import type { ReplicaCore } from '../core/core.js';

/** Returns whether a peer counts towards a write quorum: it is this peer, or a member that is not evicted. */
export function isQuorumMember({ self, members }: ReplicaCore, peer: PeerId): boolean {
  const record = members.get(peer);
  return peer === self.peer || (record !== undefined && !isEvicted(record));
}

/** How many peers there are of whom a majority, or all, may be wanted: the members, linked or not, and those that were named and never met, as they may be some. */
export function countQuorumMembers({ self, members, addresses, links, options }: ReplicaCore): number {
  const known = new Set(members.listActive().map(({ peer }) => peer));
  if (options.durable) known.add(self.peer);
  const linkedAt = new Set([...links.values()].flatMap(({ url, hello }) => [url, hello?.url]));
  let unreachedSeeds = 0;
  for (const { record } of addresses.active())
    if (record.id === undefined && !linkedAt.has(record.url)) unreachedSeeds++;
  return known.size + unreachedSeeds;
}
