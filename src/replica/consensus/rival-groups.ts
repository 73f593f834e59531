/*
 * Two peers that start alone each bootstrap a group. Once they meet, both would keep granting the same locks,
 * so one of them gives up its vote (rule "one group" in docs/internals/consensus.md).
 */
import { toOriginalVoterId } from '../../model/consensus/voter-ids.js';
import { CONFIG_ID, parseStoredName } from '../../model/placement/stored-names.js';
import type { BootstrapConfig } from '../../protocol/bootstrap-config.js';
import type { VoterHello } from '../../protocol/messages.js';
import { findVoterOrCopy } from './copied-voters.js';
import type { GroupContext } from './group-context.js';
import { getBaseIndex } from './recoveries.js';

/** Whether this peer is the only voter of its group, and the sender votes in another group that outranks it. */
export function mustYield(context: GroupContext, hello: VoterHello): boolean {
  const { core, log } = context;
  const local = log.hardState.bootstrapConfig;
  const remote = hello.bootstrapConfig;
  if (!local || !remote || local.writerId === remote.writerId) return false;
  // The catalog decides which group of a bucket that was created at run time is the current one.
  if (parseStoredName(log.bucket.name).id !== CONFIG_ID) return false;
  const isOnlyVoter = log.voterSets
    .flat()
    .every((voter) => findVoterOrCopy(context, voter)?.peer === core.self.peer);
  if (!isOnlyVoter) return false;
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
