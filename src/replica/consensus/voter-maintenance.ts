/*
 * The voter changes that a leader starts without an operator. They use joint consensus like any other change,
 * so a wrong decision cannot lose a write. The rules named below are in docs/internals/consensus.md.
 */
import { count, prefix } from '../../model/base/intervals.js';
import { isEvicted, isSuccessor } from '../../protocol/member-records.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Turn } from '../core/turn.js';
import type { GroupContext } from './group-context.js';
import type { Leader } from './leader.js';
import { isMajority } from './raft-log.js';
import { sortVoters } from './voter-selection.js';
import type { PeerId } from '../../model/base/ids.js';
import type { CopyState } from '../../model/placement/copy-state.js';

/** A voter counts as up to date if it lags by at most this many writes. */
const MAX_VOTER_LAG = 10_000;

/** Whether a voter is this peer, or a neighbour that is at most `MAX_VOTER_LAG` writes behind. */
export function isUpToDate({ log, peers }: GroupContext, voter: Voter): boolean {
  const link = peers.findVoterLink(voter);
  if (!link) return peers.isSelf(voter);
  return log.commitIndex - count(link.vectors.get(log.bucket.name)?.get(log.writerId) ?? []) <= MAX_VOTER_LAG;
}

/** Lists the peers that may be voters of a placed bucket. Returns `undefined` for any other bucket. */
export const listAssigned = ({
  core: { placement },
  log: { bucket },
}: GroupContext): readonly PeerId[] | undefined =>
  placement.isPlaced(bucket.name) ? placement.listAssigned(bucket.name) : undefined;

/** Starts at most one voter change, which replaces a lost or misplaced voter or adds a missing voter. */
export function maintainVoters(context: GroupContext, leader: Leader, turn: Turn): void {
  const { core, log, peers, options } = context;
  const [current = [], next] = leader.voterSets;
  const hasVacancy = current.length < (options.voterCount ?? 0);
  const assigned = listAssigned(context);
  const unassigned = current.filter(({ peer }) => assigned?.includes(peer) === false);
  // The leader leaves last, so that a move needs at most one election.
  const misplaced = unassigned.find((voter) => !peers.isSelf(voter)) ?? unassigned[0];
  if (next || (!hasVacancy && !misplaced && current.every(peers.isConnected))) return;
  if (!isMajority([current], (voter) => peers.isConnected(voter) && !context.isSuspect(voter.peer))) return;
  const isVoter = ({ voterId }: Voter): boolean => current.some((voter) => voter.voterId === voterId);
  const candidates = peers.listPermanent().filter((voter) => hasCaughtUp(context, leader, voter));
  for (const old of current) {
    const successor = candidates.find((one) => mayReplace(context, leader, turn, old, one));
    if (!successor) continue;
    const replacement = isVoter(successor) ? [] : [{ ...successor, replaces: old.voterId }];
    const voters = current.flatMap((voter) => (voter === old ? replacement : [voter]));
    leader.changeVoters(turn, voters);
    const message = `${successor.name} has replaced the voter ${old.voterId} of bucket '${log.bucket.name}', which lost its store`;
    return leader.whenConfirmed((later) =>
      later.log('info', 'voter-replaced', message, { peer: successor.peer }),
    );
  }
  // A former voter or an evicted member was removed on purpose, for example by a decommission.
  const isWanted = ({ peer }: Voter): boolean => {
    const record = core.members.get(peer);
    return !(record && isEvicted(record)) && !peers.pastVoters.get(peer);
  };
  const isEligible = (one: Voter): boolean =>
    assigned?.includes(one.peer) !== false &&
    (misplaced !== undefined || isWanted(one)) &&
    getCopyState(context, one) === 'serving';
  const [spare] = sortVoters(candidates).filter((one) => !isVoter(one) && isEligible(one));
  if (assigned && misplaced) return moveVote(context, leader, turn, { assigned, misplaced, spare });
  if (!hasVacancy || !spare) return;
  leader.changeVoters(turn, [...current, spare]);
  const message = `${spare.name} has filled a vacant place among the voters of bucket '${log.bucket.name}'`;
  leader.whenConfirmed((later) => later.log('info', 'voter-added', message, { peer: spare.peer }));
}

/**
 * Replaces a voter that no longer matches the bucket's selectors. Without a replacement, the voter is removed
 * only if every assigned peer is already a voter, so that a slow handover does not shrink the group.
 */
function moveVote(
  context: GroupContext,
  leader: Leader,
  turn: Turn,
  { assigned, misplaced, spare }: { assigned: readonly PeerId[]; misplaced: Voter; spare: Voter | undefined },
): void {
  const [current = []] = leader.voterSets;
  const isComplete = assigned.length > 0 && assigned.every((id) => current.some(({ peer }) => peer === id));
  const voters = [...current.filter((voter) => voter !== misplaced), ...(spare ? [spare] : [])];
  const isReady = (voter: Voter): boolean => isUpToDate(context, voter) && !context.isSuspect(voter.peer);
  if (!(spare ?? isComplete) || !isMajority([voters], isReady)) return;
  leader.changeVoters(turn, voters);
  const message = `${misplaced.name} has left the voters of bucket '${context.log.bucket.name}', which is not placed on it`;
  leader.whenConfirmed((later) => later.log('info', 'voter-moved', message, { peer: misplaced.peer }));
}

const getCopyState = ({ log, peers }: GroupContext, voter: Voter): CopyState | undefined =>
  peers.isSelf(voter) ? log.bucket.copy : peers.findVoterLink(voter)?.shared.get(log.bucket.name);

/** Whether this peer has lost its store, and waits for the leader to make it a voter again. */
export function awaitsVote({ core, log, peers }: GroupContext): boolean {
  const self = peers.toVoter(core.self.peer) as Voter;
  if (core.options.temporary || log.voters.some(peers.isSelf)) return false;
  return log.voters.some(
    (old) => old.peer === self.peer || isSuccessor(core.members.get(old.peer) ?? old, self),
  );
}

/** Whether the peer is up to date, and has every write that precedes this term (rule "catch up first"). */
function hasCaughtUp(context: GroupContext, leader: Leader, voter: Voter): boolean {
  const { log, peers } = context;
  const covered = peers.findVoterLink(voter)?.vectors.get(log.bucket.name)?.get(log.writerId) ?? [];
  return peers.isSelf(voter) || (prefix(covered) >= leader.firstIndex && isUpToDate(context, voter));
}

/** Whether `candidate` is `old` with a new store, and `old` is gone (rule "replace only the dead"). */
function mayReplace(
  context: GroupContext,
  leader: Leader,
  { now }: Turn,
  old: Voter,
  candidate: Voter,
): boolean {
  const { core, peers } = context;
  // A corrupted store keeps its peer id, and one peer id has only one process.
  if (candidate.peer === old.peer) return candidate.voterId !== old.voterId;
  const record = core.members.get(old.peer);
  const isSilent = !peers.toVoter(old.peer) && now - leader.getHeardAt(old) >= core.options.pingTimeoutMs;
  return isSuccessor(record ?? old, candidate) && isSilent && (!record || isEvicted(record));
}
