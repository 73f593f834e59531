import type { PeerId, WriterId } from '../../model/base/ids.ts';
import { type Stamp, STAMP_ZERO } from '../../model/timestamp.ts';
import { isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import type { ReplicaCore } from '../../replica/core/replica-core.ts';

/**
 * Returns a function that finds the author of a write by its timestamp, because several peers may have held
 * the writer id in turn. The result is `null` unless the author is this peer or a recorded member.
 */
export function createAuthorLookup(
  core: ReplicaCore,
  writerId: WriterId,
): (stamp: Stamp) => { id: PeerId; name: string } | null {
  const holders = [...core.members.all()].filter(({ writerIds }) => writerIds.includes(writerId));
  return (stamp) => {
    const isOwn = writerId === core.writerId && isAfterLoan(core.writerHistory.borrowedUpTo, stamp);
    if (isOwn) return { id: core.self.peer, name: core.options.name };
    const author = holders.find((record) => wasHolderAt(record, stamp));
    return author ? { id: author.peer, name: author.name } : null;
  };
}

const isAfterLoan = (borrowedUpTo: Stamp | undefined, stamp: Stamp): boolean =>
  stamp > (borrowedUpTo ?? STAMP_ZERO);

function wasHolderAt(record: MemberRecord, stamp: Stamp): boolean {
  // A member that has left may have handed the id in after its last announcement.
  if (isEvicted(record) && stamp > record.number) return false;
  return isAfterLoan(record.borrowedUpTo, stamp);
}
