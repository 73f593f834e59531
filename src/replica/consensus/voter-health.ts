/*
 * Works out the health of a bucket's voters from what this peer observes, and gives advice to the operator.
 * The results appear in the status, probes, metrics and error hints. They never affect elections or commits.
 */
import { OFFLINE_HINT } from '../../model/base/absent-peer-hints.ts';
import type { PeerId } from '../../model/base/ids.ts';
import type { VoterInfo, VoterState } from '../../model/consensus/leadership.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import { activeLinks, isHeardByNeighbour } from '../core/replica-core.ts';
import { seemsReplaced } from '../core/peer-addresses.ts';
import type { GroupContext } from './group-context.ts';
import { countQuorum } from './raft-log.ts';
import type { LeaderRecord } from './system-keys.ts';
import { quoteArgument } from '../../model/base/quote-argument.ts';

/** Returns the state of a voter as this peer sees it. */
export function getVoterState(context: GroupContext, voter: Voter): VoterState {
  const { core, peers } = context;
  if (peers.isSelf(voter)) return 'up';
  if (peers.findVoterLink(voter)) return context.isSuspect(voter.peer) ? 'down' : 'up';
  // If the peer id is the same but the voter id has changed, the peer's store was corrupted.
  if (peers.toVoter(voter.peer) || hasSuccessor(context, voter)) return 'replaced';
  // Only the voters need links to each other.
  if (isHeardByNeighbour(core, voter.peer) && !context.log.voters.some(peers.isSelf)) return 'up';
  if (expectsLink(context, voter.peer)) return 'down';
  const isGone = core.members.isDown(voter.peer) || core.members.isBanned(voter.peer);
  return isGone ? 'down' : 'up';
}

/**
 * Whether this peer is expected to have a link to the given voter. If this peer is a non-voter, no link is
 * expected in two cases: the cluster is large, or discovery is off and the voter's address is unknown. This
 * peer then relies on the failure detector to learn the voter's state.
 */
function expectsLink({ core, log, peers }: GroupContext, peer: PeerId): boolean {
  if (log.voters.some(peers.isSelf)) return true;
  if (core.isPartialView) return false;
  if (core.options.discovery) return true;
  // Without any link, this peer receives no failure reports, so it must not assume that the voter is up.
  if (activeLinks(core).length === 0) return true;
  if ([...core.addresses.active()].some(({ record }) => record.id === peer)) return true;
  const url = peers.findUrl(peer);
  return url !== null && core.addresses.get(url) !== undefined;
}

function hasSuccessor({ core, log, peers }: GroupContext, voter: Voter): boolean {
  // If a running peer has this voter's name or address, it has normally replaced the voter. However, the
  // match proves nothing if another voter has the same name or address.
  const otherVoters = log.voters.filter(({ voterId }) => voterId !== voter.voterId);
  const sharesNameOrAddress = (other: Voter): boolean => {
    if (voter.url === null || other.url === null) return voter.name === other.name;
    return voter.url === other.url;
  };
  const isAmbiguous = otherVoters.some((other) => peers.isConnected(other) && sharesNameOrAddress(other));
  if (isAmbiguous) return false;
  return seemsReplaced(core, {
    peer: voter.peer,
    name: peers.getName(voter),
    url: peers.findUrl(voter.peer),
  });
}

/** Used by non-voters. Returns whether the peer named in the stored leader record is still the leader. */
export function isStillLeader(context: GroupContext, { peer }: LeaderRecord): boolean {
  const { log, peers } = context;
  const hello = peers.getHello(peers.findLink(peer));
  if (hello) return hello.isLeader && !context.isSuspect(peer);
  if (expectsLink(context, peer)) return false;
  const up = log.voters.filter((voter) => getVoterState(context, voter) === 'up');
  return up.length >= countQuorum(log.voters) && up.some((voter) => voter.peer === peer);
}

/** Returns how many more voters may fail. During a voter change, both voter sets need a quorum. */
export const countFailureTolerance = (voterSets: readonly (readonly VoterInfo[])[]): number =>
  Math.min(...voterSets.map(countSpareVoters));

function countSpareVoters(voters: readonly VoterInfo[]): number {
  const up = voters.filter(({ state }) => state === 'up');
  return up.length - countQuorum(voters);
}

/** Describes a missing quorum at a peer that no neighbour answers, which cannot know whether voters are lost. */
export function describeOffline(context: GroupContext, voters: readonly VoterInfo[]): string | undefined {
  const hasNeighbour = activeLinks(context.core).some(({ hello }) => hello && !context.isSuspect(hello.peer));
  if (hasNeighbour || countSpareVoters(voters) >= 0) return undefined;
  // This peer has taken the place of a voter, so that one will not return.
  if (voters.some(({ state }) => state === 'replaced')) return undefined;
  const names = voters.filter(({ state }) => state === 'down').map(({ name }) => name);
  const need = `a leader needs ${countQuorum(voters)} of the ${voters.length} voters`;
  return `${need}, and this peer cannot reach ${names.join(' or ')}: ${OFFLINE_HINT}`;
}

/** Describes the missing voters and suggests a fix. Returns `undefined` if all voters are up. */
export function describeMissingVoters(bucket: string, voters: readonly VoterInfo[]): string | undefined {
  const listNames = (wanted: VoterState): string[] =>
    voters.filter(({ state }) => state === wanted).map(({ name }) => name);
  const down = listNames('down');
  const replaced = listNames('replaced');
  if (down.length + replaced.length === 0) return undefined;
  const quorum = countQuorum(voters);
  const command = `rumeur <config> voters ${bucket}`;
  const recover = `run \`${command} --recover-quorum\` at the peer with the latest data`;
  const lost = `${replaced.join(', ')} came back with an empty or restored data directory and cannot vote`;
  if (countSpareVoters(voters) < 0) {
    const need = `a leader needs ${quorum} of the ${voters.length} voters`;
    const problem = replaced.length === 0 ? need : `${lost}, and ${need}`;
    return (
      `${problem}: bring back ${[...down, ...replaced].join(' or ')} with the original data directory. ` +
      `Only if that data is lost for good, ${recover}`
    );
  }
  if (replaced.length === 0) {
    return `cannot reach ${down.join(', ')}: restart the voter, or replace it with \`${command} <peer>...\``;
  }
  const peers = voters.map(({ url, name }) => quoteArgument(url ?? name)).join(' ');
  return `${lost}. The leader replaces it if its name and address are unchanged. Otherwise run \`${command} ${peers}\``;
}
