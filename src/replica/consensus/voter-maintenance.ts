/*
 * The voter changes that a leader starts without an operator. They use joint consensus like any other change,
 * so a wrong decision cannot lose a write. The rules named below are in docs/internals/consensus.md.
 */
import { hasYielded, toOriginalVoterId } from '../../model/consensus/voter-ids.ts';
import { count, type Intervals, NO_INTERVALS, prefix } from '../../model/base/intervals.ts';
import { isEvicted, isSuccessor } from '../../protocol/member-records.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import type { Turn } from '../core/turn.ts';
import type { GroupContext } from './group-context.ts';
import type { Leader } from './leader.ts';
import { isMajority } from './raft-log.ts';
import { sortVoters } from './voter-selection.ts';
import type { PeerId } from '../../model/base/ids.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';

/** A voter counts as up to date if it lags by at most this many writes. */
const MAX_VOTER_LAG = 10_000;

/** Whether a voter is this peer, or a neighbour that is at most `MAX_VOTER_LAG` writes behind. */
export function isUpToDate(context: GroupContext, voter: Voter): boolean {
  const { log, peers } = context;
  if (!peers.findVoterLink(voter)) return peers.isSelf(voter);
  const lag = log.commitIndex - count(getRemoteIndexes(context, voter));
  return lag <= MAX_VOTER_LAG;
}

/** Returns the log indexes that a neighbour is known to have in its store. */
function getRemoteIndexes({ log, peers }: GroupContext, voter: Voter): Intervals {
  const vector = peers.findVoterLink(voter)?.vectors.get(log.bucket.name);
  return vector ? vector.get(log.writerId) : NO_INTERVALS;
}

/** Lists the peers that may be voters of a placed bucket. Returns `undefined` for any other bucket. */
export function listAssigned({ core, log }: GroupContext): readonly PeerId[] | undefined {
  const { name } = log.bucket;
  return core.placement.isPlaced(name) ? core.placement.listAssigned(name) : undefined;
}

const includesVoter = (voters: readonly Voter[], { voterId }: Voter): boolean =>
  voters.some((voter) => voter.voterId === voterId);

export const hasVacancy = ({ options }: GroupContext, voters: readonly Voter[]): boolean =>
  voters.length < (options.voterCount ?? 0);

/**
 * Tells the leader which writes this peer has, if this peer could fill a vacancy (rule "catch up first"). A new
 * leader does not know what its predecessor has sent.
 */
export function reportProgress(context: GroupContext, turn: Turn): void {
  const { log, peers } = context;
  const isSpare = hasVacancy(context, log.voters) && !log.voters.some(peers.isSelf);
  if (!isSpare || !log.lastLeader) return;
  const link = peers.findLink(log.lastLeader.peer);
  if (link) turn.emit({ kind: 'vectorNeeded', link, bucket: log.bucket });
}

/** Starts at most one voter change, which replaces a lost or misplaced voter or adds a missing voter. */
export function maintainVoters(context: GroupContext, leader: Leader, turn: Turn): void {
  const { log, peers } = context;
  const [current = [], next] = leader.voterSets;
  // One change runs at a time (rule "joint consensus").
  if (next) return;
  const needsVoter = hasVacancy(context, current);
  const assigned = listAssigned(context);
  // A bucket without a placement is assigned to every peer.
  const isAssigned = ({ peer }: Voter): boolean => !assigned || assigned.includes(peer);
  const unassigned = current.filter((voter) => !isAssigned(voter));
  // The leader leaves last, so that a move needs at most one election.
  const misplaced = unassigned.find((voter) => !peers.isSelf(voter)) ?? unassigned[0];
  const mayNeedChange = needsVoter || misplaced !== undefined || !current.every(peers.isConnected);
  if (!mayNeedChange) return;
  // Without a majority, the change could not commit (rule "cautious changes").
  const isResponding = (voter: Voter): boolean => peers.isConnected(voter) && !context.isSuspect(voter.peer);
  if (!isMajority([current], isResponding)) return;

  const willing = peers.listPermanent().filter((voter) => !hasGivenUpVote(current, voter));
  const candidates = willing.filter((voter) => hasCaughtUp(context, leader, voter));
  for (const old of current) {
    const successor = candidates.find((candidate) => mayReplace(context, leader, turn, old, candidate));
    if (successor) {
      replaceVoter(context, leader, turn, old, successor);
      return;
    }
  }

  const spare = sortVoters(candidates).find((candidate) => {
    if (includesVoter(current, candidate) || !isAssigned(candidate)) return false;
    // Filling a vacancy must not undo an operator's change.
    if (!misplaced && wasRemoved(context, candidate)) return false;
    return getCopyState(context, candidate) === 'serving';
  });
  if (assigned && misplaced) {
    moveVote(context, leader, turn, { assigned, misplaced, spare });
    return;
  }
  if (!needsVoter || !spare) return;
  leader.changeVoters(turn, [...current, spare]);
  const message = `${spare.name} has filled a vacant place among the voters of bucket '${log.bucket.name}'`;
  leader.whenConfirmed((later) => later.log('info', 'voter-added', message, { peer: spare.peer }));
}

/** Whether a peer has yielded (rule "one group"), and no operator has made it a voter since. */
function hasGivenUpVote(current: readonly Voter[], { voterId }: Voter): boolean {
  if (!hasYielded(voterId)) return false;
  return !current.some((voter) => toOriginalVoterId(voter.voterId) === toOriginalVoterId(voterId));
}

/** Whether a peer that is not a voter was removed on purpose, for example by a decommission. */
function wasRemoved({ core, peers }: GroupContext, { peer }: Voter): boolean {
  const record = core.members.get(peer);
  if (record && isEvicted(record)) return true;
  const pastVoter = peers.pastVoters.get(peer);
  return pastVoter !== undefined && !pastVoter.mayReturn;
}

/** Replaces a voter that has lost its store. If the successor is a voter already, `old` is only removed. */
function replaceVoter({ log }: GroupContext, leader: Leader, turn: Turn, old: Voter, successor: Voter): void {
  const [current = []] = leader.voterSets;
  const voters = includesVoter(current, successor)
    ? current.filter((voter) => voter !== old)
    : current.with(current.indexOf(old), { ...successor, replaces: old.voterId });
  leader.changeVoters(turn, voters);
  const message = `${successor.name} has replaced the voter ${old.voterId} of bucket '${log.bucket.name}', which lost its store`;
  leader.whenConfirmed((later) => later.log('info', 'voter-replaced', message, { peer: successor.peer }));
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
  const isVoter = (id: PeerId): boolean => current.some(({ peer }) => peer === id);
  const isEveryAssignedPeerVoter = assigned.length > 0 && assigned.every(isVoter);
  if (!spare && !isEveryAssignedPeerVoter) return;
  const voters = current.filter((voter) => voter !== misplaced);
  if (spare) voters.push(spare);
  const isReady = (voter: Voter): boolean => isUpToDate(context, voter) && !context.isSuspect(voter.peer);
  // From now on, every commit would also need a majority of the new voters.
  if (!isMajority([voters], isReady)) return;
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
  return log.voters.some((old) => {
    if (old.peer === self.peer) return true;
    const oldIdentity = core.members.get(old.peer) ?? old;
    return isSuccessor(oldIdentity, self);
  });
}

/** Whether the peer is up to date, and has every write that precedes this term (rule "catch up first"). */
function hasCaughtUp(context: GroupContext, leader: Leader, voter: Voter): boolean {
  if (context.peers.isSelf(voter)) return true;
  const covered = getRemoteIndexes(context, voter);
  const hasEarlierTerms = prefix(covered) >= leader.firstIndex;
  return hasEarlierTerms && isUpToDate(context, voter);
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
  if (!isSuccessor(record ?? old, candidate)) return false;
  // A peer with a copied config also looks like a successor, so the old voter must show no sign of life.
  const isConnected = peers.toVoter(old.peer) !== undefined;
  if (isConnected) return false;
  const silentMs = now - leader.getHeardAt(old);
  if (silentMs < core.options.pingTimeoutMs) return false;
  // Other peers may still reach it. It then stays a member.
  return !record || isEvicted(record);
}
