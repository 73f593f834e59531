import { RumeurError } from '../../model/base/errors.ts';
import {
  describeEvenVoters,
  type Leadership,
  type Role,
  type VoterInfo,
} from '../../model/consensus/leadership.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import { hasYielded } from '../../model/consensus/voter-ids.ts';
import { findVoterOrCopy } from './copied-voters.ts';
import { canElect, type GroupContext } from './group-context.ts';
import type { LeaderRecord } from './system-keys.ts';
import {
  countFailureTolerance,
  describeMissingVoters,
  describeOffline,
  getVoterState,
} from './voter-health.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { findPeerUrl } from '../core/peer-addresses.ts';

const IN_MEMORY_VOTER_WARNING =
  'this voter keeps its data in memory: after a restart it has a new peer id and cannot vote';

/**
 * Builds the consensus status of a bucket.
 * @param blockedReason Why the group is not bootstrapped yet.
 */
export function buildLeadership(
  context: GroupContext,
  role: Role,
  leaderRecord: LeaderRecord | undefined,
  blockedReason: string,
): Leadership {
  const { log, peers } = context;
  const toVoterInfo = (voter: Voter): VoterInfo => ({
    id: voter.peer,
    name: peers.getName(voter),
    url: findVoterUrl(context, voter),
    linked: peers.isConnected(voter),
    state: getVoterState(context, voter),
    // A peer that has only moved gets a new voter id too, but keeps its peer id.
    ...(voter.replaces?.startsWith(voter.peer) === false && { replaces: voter.replaces }),
  });
  const voterSets = log.voterSets.map((list) => list.map(toVoterInfo));
  const [voters = [], nextVoters] = voterSets;
  const votedFor = log.voters.find(({ voterId }) => voterId === log.hardState.votedFor);
  const warning = log.hardState.bootstrapConfig
    ? findWarning(context, voters)
    : `it is not bootstrapped yet: ${blockedReason}`;
  return {
    role,
    term: Math.max(log.hardState.term, leaderRecord?.term ?? 0),
    ...describeLeader(context, leaderRecord),
    voters,
    failureTolerance: countFailureTolerance(voterSets),
    ...(nextVoters && { nextVoters }),
    ...(votedFor && { votedFor: peers.getName(votedFor) }),
    commitIndex: log.commitIndex,
    uncommitted: log.lastIndex - log.commitIndex,
    ...(warning !== undefined && { warning }),
  };
}

/** Returns the most urgent warning about a bootstrapped group. */
function findWarning(context: GroupContext, voters: readonly VoterInfo[]): string | undefined {
  const { core, log, peers } = context;
  const bucket = toUserName(log.bucket.name);
  const missing =
    describeYielded(context) ??
    describeCopies(context) ??
    describeOffline(context, voters) ??
    describeMissingVoters(bucket, voters);
  if (missing !== undefined) return missing;
  const sizeWarning = describeVacancies(context) ?? describeEvenVoters(voters.length);
  if (sizeWarning !== undefined) return sizeWarning;
  const isInMemoryVoter = !core.options.durable && log.voters.some(peers.isSelf);
  return isInMemoryVoter ? IN_MEMORY_VOTER_WARNING : undefined;
}

/** Describes a group in which a voter has given up its vote (rule "one group"). */
function describeYielded({ log, peers }: GroupContext): string | undefined {
  const changed = log.voters.filter((voter) => !peers.isConnected(voter));
  const identities = changed.flatMap(({ peer }) => peers.toVoter(peer) ?? []);
  const current = identities.find(({ voterId }) => hasYielded(voterId));
  if (!current) return undefined;
  const bucket = toUserName(log.bucket.name);
  return (
    `the bucket was bootstrapped twice, so ${current.name} has given up its vote in its copy: export that copy, then empty the data directories of the peers that hold it. ` +
    `To keep it instead, empty those of the other copy, and run \`rumeur <its config> voters ${bucket} --recover-quorum\` at ${current.name}`
  );
}

/** Describes a group that needs all its voters, because too many are copies (rule "copied voters"). */
function describeCopies(context: GroupContext): string | undefined {
  const { log, peers } = context;
  const copies = log.voters.filter((voter) => !peers.isConnected(voter) && findVoterOrCopy(context, voter));
  if (copies.length === 0 || canElect(context)) return undefined;
  const names = copies.map((voter) => peers.getName(voter)).join(', ');
  return (
    `${names} started from a copied data directory, which may be old, so the next election needs every voter: start all voters. ` +
    `Only if one is lost for good, run \`rumeur <config> voters ${toUserName(log.bucket.name)} --recover-quorum\` at the peer with the latest data`
  );
}

function findVoterUrl(context: GroupContext, voter: Voter): string | null {
  // The address of a replaced voter names its successor in the advice.
  if (getVoterState(context, voter) === 'replaced') return context.peers.findUrl(voter.peer);
  return findPeerUrl(context.core, voter.peer);
}

function describeLeader(
  { core, peers }: GroupContext,
  record: LeaderRecord | undefined,
): Pick<Leadership, 'leader' | 'presumedLeader'> {
  if (!record) return { leader: null };
  const leader = { id: record.peer, name: record.name, url: findPeerUrl(core, record.peer) };
  if (record.peer === core.self.peer || peers.findLink(record.peer)) return { leader };
  // A leader that steps down notifies only its neighbours.
  return { leader: null, presumedLeader: leader };
}

function describeVacancies({ log: { voters }, options }: GroupContext): string | undefined {
  const { initialHolder, voterCount = 0 } = options;
  if (!initialHolder || voters.length >= voterCount) return undefined;
  return `it has only ${voters.length} of ${voterCount} voters: the leader adds permanent holders once they have caught up`;
}

/**
 * Creates the `NOT_LEADER` error. The message and the detail fields are those of the classic leader election
 * exercise.
 * @param needsVoters whether waiting is pointless, because the config does not determine the voters
 */
export function createNotLeaderError(
  bucket: string,
  leadership: Leadership,
  needsVoters: boolean,
): RumeurError {
  const { role, term } = leadership;
  const leader = leadership.leader ?? leadership.presumedLeader;
  const details = {
    currentRole: role,
    term,
    leaderId: leader?.name ?? 'Unknown',
    leaderUrl: leader?.url ?? null,
    ...(needsVoters && { needsVoters }),
  };
  return new RumeurError('NOT_LEADER', 'Not the leader', { hint: buildHint(bucket, leadership), details });
}

function buildHint(bucket: string, leadership: Leadership): string {
  const leader = leadership.leader ?? leadership.presumedLeader;
  if (!leader) return explainMissingLeader(bucket, leadership);
  if (leader.url === null) return `ask ${leader.name}`;
  return `ask ${leader.name} at ${leader.url}`;
}

/** Explains why a bucket has no working leader, and suggests a command to run. */
export function explainMissingLeader(
  bucket: string,
  { voters, failureTolerance, warning }: Leadership,
): string {
  const inspect = `at each voter, run \`rumeur <its config> voters ${bucket}\``;
  if (voters.length === 0) return `the bucket has no leader because ${warning}; ${inspect}`;
  const missing = failureTolerance < 0 ? describeMissingVoters(bucket, voters) : undefined;
  // The warning may know more about the missing voters.
  if (missing !== undefined) return warning ?? missing;
  return `an election is in progress: try again in a moment. If this persists, ${inspect}`;
}
