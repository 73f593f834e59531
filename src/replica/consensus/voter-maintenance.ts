/*
 * The voter changes that a leader starts without an operator. They use joint consensus like any other change,
 * so a wrong decision cannot lose a write. The rules named below are in docs/internals/consensus.md.
 */
import { count, prefix } from '../../model/base/intervals.js';
import { isEvicted, isSuccessor } from '../../protocol/member-records.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Turn } from '../core/turn-context.js';
import type { GroupContext } from './group-context.js';
import type { Leader } from './leader.js';
import { isMajority } from './raft-log.js';
import { sortVoters } from './voter-selection.js';

/** A voter counts as up to date if it lags by at most this many writes. */
const MAX_VOTER_LAG = 10_000;

/** Whether a voter is this peer, or a neighbour that is at most `MAX_VOTER_LAG` writes behind. */
export function isUpToDate({ log, peers }: GroupContext, voter: Voter): boolean {
  const link = peers.findVoterLink(voter);
  if (!link) return peers.isSelf(voter);
  return log.commitIndex - count(link.vectors.get(log.bucket.name)?.get(log.writerId) ?? []) <= MAX_VOTER_LAG;
}

/** Starts at most one voter change, which replaces a voter that lost its store or fills a vacant place. */
export function maintainVoters(context: GroupContext, leader: Leader, turn: Turn): void {
  const { log, peers, options } = context;
  const [current = [], next] = leader.voterSets;
  const hasVacancy = current.length < (options.voterCount ?? 0);
  if (next || (!hasVacancy && current.every(peers.isConnected))) return;
  if (!isMajority([current], (voter) => peers.isConnected(voter) && !context.isSuspect(voter.peer))) return;
  const change = (kept: readonly Voter[], added: Voter, event: string, reason: string): void => {
    leader.changeVoters(turn, kept);
    const message = `${added.name} is now a voter of bucket '${log.bucket.name}': ${reason}`;
    leader.whenConfirmed((later) => later.log('info', event, message, { peer: added.peer }));
  };
  const isVoter = ({ voterId }: Voter): boolean => current.some((voter) => voter.voterId === voterId);
  const candidates = peers.listPermanent().filter((voter) => hasCaughtUp(context, leader, voter));
  for (const old of current) {
    const successor = candidates.find((one) => mayReplace(context, leader, turn, old, one));
    if (!successor) continue;
    const replacement = isVoter(successor) ? [] : [{ ...successor, replaces: old.voterId }];
    const voters = current.flatMap((voter) => (voter === old ? replacement : [voter]));
    return change(voters, successor, 'voter-replaced', `it replaces ${old.voterId}, which lost its store`);
  }
  // A former voter was removed on purpose, for example because it is being decommissioned.
  const [spare] = sortVoters(candidates).filter((one) => !isVoter(one) && !peers.pastVoters.get(one.peer));
  if (hasVacancy && spare) change([...current, spare], spare, 'voter-added', 'it fills a vacant place');
}

/** Whether the peer is up to date, and has every write that precedes this term (rule "catch up first"). */
function hasCaughtUp(context: GroupContext, leader: Leader, voter: Voter): boolean {
  const { log, peers } = context;
  const covered = peers.findVoterLink(voter)?.vectors.get(log.bucket.name)?.get(log.writerId) ?? [];
  return peers.isSelf(voter) || (prefix(covered) >= leader.firstIndex && isUpToDate(context, voter));
}

/** Whether `candidate` is the voter `old` with a new store, and `old` is gone (rule "replace only the dead"). */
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
