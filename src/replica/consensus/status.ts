import { RumeurError } from '../../model/base/errors.js';
import {
  evenVotersWarning,
  type Leadership,
  type Role,
  type VoterInfo,
} from '../../model/consensus/leadership.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Hall } from './group-context.js';
import type { Reign } from './system-keys.js';
import { countFailureTolerance, describeMissingVoters, getVoterState } from './voter-health.js';

const FLEETING = 'this voter keeps its data in memory: after a restart it is another peer, and votes no more';

/** How a bucket stands, for people. @param obstacle what its founding waits for, as long as there is none */
export function leadershipOf(hall: Hall, role: Role, reign: Reign | undefined, obstacle: string): Leadership {
  const { core, ledger, company } = hall;
  const infoOf = (voter: Voter): VoterInfo => ({
    id: voter.peer,
    name: voter.name,
    url: company.urlOf(voter.peer),
    linked: company.isPresent(voter),
    state: getVoterState(hall, voter),
  });
  const lists = ledger.lists.map((list) => list.map(infoOf));
  const [voters = [], nextVoters] = lists;
  const chosen = ledger.voters.find(({ seat }) => seat === ledger.pledge.votedFor);
  const isFleeting = !core.options.durable && ledger.voters.some(company.isSelf);
  const warning = ledger.pledge.founding
    ? (describeMissingVoters(ledger.bucket.name, voters) ??
      evenVotersWarning(voters.length) ??
      (isFleeting ? FLEETING : undefined))
    : `it is not founded yet: ${obstacle}`;
  return {
    role,
    term: Math.max(ledger.pledge.term, reign?.term ?? 0),
    leader: reign ? { id: reign.peer, name: reign.name, url: company.urlOf(reign.peer) } : null,
    voters,
    failureTolerance: countFailureTolerance(lists),
    ...(nextVoters ? { nextVoters } : {}),
    ...(chosen ? { votedFor: chosen.name } : {}),
    commitIndex: ledger.decided,
    uncommitted: ledger.last - ledger.decided,
    ...(warning === undefined ? {} : { warning }),
  };
}

/** In the words that readers of the classic exercise know. */
export function notLeader(bucket: string, leadership: Leadership): RumeurError {
  const { role, term, leader } = leadership;
  const details = {
    currentRole: role,
    term,
    leaderId: leader?.name ?? 'Unknown',
    leaderUrl: leader?.url ?? null,
  };
  return new RumeurError('NOT_LEADER', 'Not the leader', { hint: hintOf(bucket, leadership), details });
}

function hintOf(bucket: string, leadership: Leadership): string {
  const { leader } = leadership;
  if (leader) return `ask ${leader.name}${leader.url === null ? '' : ` at ${leader.url}`}`;
  return explainMissingLeader(bucket, leadership);
}

/** Returns why a bucket has no working leader, and the command that helps. */
export function explainMissingLeader(
  bucket: string,
  { voters, failureTolerance, warning }: Leadership,
): string {
  const inspect = `run \`rumeur <config> voters ${bucket}\``;
  if (voters.length === 0) return `the bucket has none, as ${warning}; ${inspect} at each voter`;
  const missing = failureTolerance < 0 ? describeMissingVoters(bucket, voters) : undefined;
  return (
    missing ?? `an election is in progress: try again in a moment. If this persists, ${inspect} at each voter`
  );
}
