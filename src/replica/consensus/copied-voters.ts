/*
 * A voter that starts from a copy of its store has a new voter id, because the copy may be old. A leader
 * replaces the former id. If too many voters are copies to elect a leader, they hold a unanimous election
 * instead, whose winner recovers the quorum (rule "copied voters" in docs/internals/consensus.md).
 */
import { toOriginalVoterId } from '../../model/consensus/voter-ids.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import { activeLinks } from '../core/replica-core.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import { canElect, type GroupContext } from './group-context.ts';
import type { VoterSets } from './raft-log.ts';

/** Returns the current identity of a connected voter, if it runs on its store or on a copy of that store. */
export function findVoterOrCopy({ peers }: GroupContext, voter: Voter): Voter | undefined {
  const current = peers.toVoter(voter.peer);
  if (!current) return undefined;
  return toOriginalVoterId(current.voterId) === toOriginalVoterId(voter.voterId) ? current : undefined;
}

/** Returns the voters of the unanimous election, or `undefined` if none is needed, or none is possible yet. */
export function findRecoveringVoters(context: GroupContext): VoterSets | undefined {
  const { log } = context;
  if (!log.hardState.bootstrapConfig || canElect(context)) return undefined;
  const voterSets = log.voterSets.map((voters) => voters.map((voter) => findVoterOrCopy(context, voter)));
  // An absent voter may have the only copy of a committed write.
  if (voterSets.flat().includes(undefined)) return undefined;
  return hasFetchedAll(context) ? (voterSets as VoterSets) : undefined;
}

/** Whether this peer has the writes of every holder that it can reach. The recovery would discard any others. */
export function hasFetchedAll({ core, log: { bucket } }: GroupContext): boolean {
  if (!core.isRecovered) return false;
  for (const { dialing, failures, hasAnswered } of core.addresses.active()) {
    const isFirstDial = dialing && failures === 0 && !hasAnswered;
    if (isFirstDial) return false;
  }
  return activeLinks(core).every((link) => {
    if (!link.shared.has(bucket.name)) return true;
    return link.completeVectors.has(bucket.name) && findMissingDots(link, bucket).size === 0;
  });
}
