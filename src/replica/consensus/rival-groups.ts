/*
 * Peers that start apart bootstrap two groups. Once they meet, both would keep granting the same locks, so the
 * voters of one group give up their votes (rule "one group" in docs/internals/consensus.md).
 */
import { toOriginalVoterId } from '../../model/consensus/voter-ids.ts';
import { CONFIG_ID, parseStoredName } from '../../model/placement/stored-names.ts';
import type { BootstrapConfig } from '../../protocol/bootstrap-config.ts';
import type { VoterHello } from '../../protocol/messages.ts';
import { findVoterOrCopy } from './copied-voters.ts';
import type { GroupContext } from './group-context.ts';
import { getBaseIndex } from './recoveries.ts';

/** Whether this peer is a voter, and the sender votes in another group that outranks its own. */
export function mustYield(context: GroupContext, hello: VoterHello): boolean {
  const { core, log } = context;
  const local = log.hardState.bootstrapConfig;
  const remote = hello.bootstrapConfig;
  if (!local || !remote || local.writerId === remote.writerId) return false;
  // The catalog decides which group of a bucket that was created at run time is the current one.
  if (parseStoredName(log.bucket.name).id !== CONFIG_ID) return false;
  const voters = log.voterSets.flat();
  const ownVotes = voters.filter((voter) => findVoterOrCopy(context, voter)?.peer === core.self.peer);
  if (ownVotes.length === 0) return false;
  // Only a leader proves that its group works. A stray voter of a former group must not stop a healthy majority.
  if (ownVotes.length < voters.length && !hello.isLeader) return false;
  // A non-voter may hold a copy of a group that has ended.
  const senderId = toOriginalVoterId(hello.voterId);
  const isFromVoter = remote.voters.some(({ voterId }) => toOriginalVoterId(voterId) === senderId);
  return (isFromVoter || hello.isLeader) && outranks(remote, local);
}

/** Both groups compute the same order: more initial voters first, and then the earlier bootstrap. */
function outranks(a: BootstrapConfig, b: BootstrapConfig): boolean {
  if (a.voters.length !== b.voters.length) return a.voters.length > b.voters.length;
  if (getBaseToken(a) !== getBaseToken(b)) return getBaseToken(a) < getBaseToken(b);
  return a.writerId < b.writerId;
}

/** The fencing tokens of a config start at the time of its creation. */
const getBaseToken = (config: BootstrapConfig): number => getBaseIndex(config) + (config.tokenOffset ?? 0);
