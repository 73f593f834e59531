import { RumeurError } from '../../data/base/errors.js';
import { evenVotersWarning, type Leadership, type Role, type VoterInfo } from '../../data/leadership.js';
import type { Voter } from '../../wire/founding.js';
import type { Hall } from './hall.js';
import type { Reign } from './records.js';

const FLEETING = 'this voter keeps its data in memory: after a restart it is another peer, and votes no more';

/** How a bucket stands, for people. @param obstacle what its founding waits for, as long as there is none */
export function leadershipOf(
  { core, ledger, company }: Hall,
  role: Role,
  reign: Reign | undefined,
  obstacle: string,
): Leadership {
  const infoOf = (voter: Voter): VoterInfo => ({
    id: voter.peer,
    name: voter.name,
    url: company.urlOf(voter.peer),
    linked: company.isPresent(voter),
  });
  const [voters = [], nextVoters] = ledger.lists.map((list) => list.map(infoOf));
  const chosen = ledger.voters.find(({ seat }) => seat === ledger.pledge.votedFor);
  const isFleeting = !core.options.durable && ledger.voters.some(company.isSelf);
  const warning = ledger.pledge.founding
    ? (evenVotersWarning(voters.length) ?? (isFleeting ? FLEETING : undefined))
    : `it is not founded yet: ${obstacle}`;
  return {
    role,
    term: Math.max(ledger.pledge.term, reign?.term ?? 0),
    leader: reign ? { id: reign.peer, name: reign.name, url: company.urlOf(reign.peer) } : null,
    voters,
    ...(nextVoters ? { nextVoters } : {}),
    ...(chosen ? { votedFor: chosen.name } : {}),
    decided: ledger.decided,
    undecided: ledger.last - ledger.decided,
    ...(warning === undefined ? {} : { warning }),
  };
}

/** In the words that readers of the classic exercise know. */
export function notLeader(leadership: Leadership): RumeurError {
  const { role, term, leader } = leadership;
  const about = {
    currentRole: role,
    term,
    leaderId: leader?.name ?? 'Unknown',
    leaderUrl: leader?.url ?? null,
  };
  return new RumeurError('NOT_LEADER', 'Not the leader', { hint: hintOf(leadership), about });
}

function hintOf({ leader, voters, warning }: Leadership): string {
  if (leader) return `ask ${leader.name}${leader.url === null ? '' : ` at ${leader.url}`}`;
  if (voters.length === 0) return `the bucket has none, as ${warning}`;
  const away = voters.filter(({ linked }) => !linked).map(({ name }) => name);
  if (2 * away.length < voters.length) return 'one is being elected: try again in a moment';
  return `there is none without ${(voters.length >> 1) + 1} of the ${voters.length} voters: bring back ${away.join(' or ')}`;
}
