import type { PeerId, WriterId } from '../../model/base/ids.ts';
import { STAMP_ZERO, stampToText } from '../../model/timestamp.ts';
import { isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import type { ReplicaCore } from '../../replica/core/replica-core.ts';

/** A peer that has held a writer id, and the timestamps of its writes as text. */
interface Holder {
  readonly peer: { readonly id: PeerId; readonly name: string };
  readonly after: string;
  readonly upTo: string | undefined;
}

/**
 * Returns a function that finds the author of a write by its timestamp, because several peers may have held
 * the writer id in turn. The result is `null` unless the author is this peer or a recorded member. The timestamp
 * is text, which sorts like the number, so that a listing need not parse each one.
 */
export function createAuthorLookup(
  core: ReplicaCore,
  writerId: WriterId,
): (timestamp: string) => Holder['peer'] | null {
  const records = [...core.members.all()].filter(({ writerIds }) => writerIds.includes(writerId));
  const holders = records.map(toHolder);
  if (writerId === core.writerId) {
    const peer = { id: core.self.peer, name: core.options.name };
    const after = stampToText(core.writerHistory.borrowedUpTo ?? STAMP_ZERO);
    holders.unshift({ peer, after, upTo: undefined });
  }
  return (timestamp) => holders.find((holder) => wasHolderAt(holder, timestamp))?.peer ?? null;
}

const toHolder = (record: MemberRecord): Holder => ({
  peer: { id: record.peer, name: record.name },
  after: stampToText(record.borrowedUpTo ?? STAMP_ZERO),
  // A member that has left may have handed the id in after its last announcement.
  upTo: isEvicted(record) ? stampToText(record.number) : undefined,
});

const wasHolderAt = ({ after, upTo }: Holder, timestamp: string): boolean =>
  timestamp > after && (upTo === undefined || timestamp <= upTo);
