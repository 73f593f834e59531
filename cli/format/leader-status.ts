import type {
  Leadership,
  PendingTransactionSummary,
  QuorumRecoveryResult,
  VoterInfo,
} from '../../src/model/consensus/leadership.ts';
import { formatElapsed } from '../../src/reporting/format.ts';
import { colors } from './colors.ts';
import { formatName } from '../output.ts';
import { formatTable } from './table.ts';

const formatNames = (names: readonly string[]): string => names.map(formatName).join(', ');

const formatTransactions = ({ pending, lockedKeys, oldestMs }: PendingTransactionSummary): string =>
  `pending transactions: ${pending}, locked keys: ${lockedKeys}; the oldest started ${formatElapsed(oldestMs)} ago`;

/** Formats one line about the leader, followed by any pending voter change or warning. */
export function formatLeader({
  role,
  term,
  leader,
  presumedLeader,
  voters,
  nextVoters,
  uncommitted,
  failureTolerance,
  transactions,
  warning,
}: Leadership): string {
  const withoutLeader = presumedLeader
    ? `leader unknown, no link to ${formatName(presumedLeader.name)}, which was elected`
    : colors.red('no leader');
  const leaderName = leader ? `${formatName(leader.name)} leads` : withoutLeader;
  const linked = `${voters.filter((voter) => voter.linked).length} of ${voters.length} voters are linked`;
  const tolerance =
    failureTolerance < 0 ? colors.red('no quorum') : `${failureTolerance || 'no'} more may fail`;
  const backlog = uncommitted > 0 ? `; uncommitted writes: ${uncommitted}` : '';
  const lines = [`${leaderName} in term ${term}; this peer is ${role}, ${linked}, ${tolerance}${backlog}`];
  if (nextVoters) {
    const names = nextVoters.map(({ name }) => name);
    lines.push(`the voters are changing to ${formatNames(names)}`);
  }
  if (transactions) lines.push(formatTransactions(transactions));
  if (warning !== undefined) lines.push(colors.yellow(formatName(warning)));
  return lines.join('\n  ');
}

export function formatVoters(leadership: Leadership): string {
  const getVoterState = ({ id, linked, state }: VoterInfo): string => {
    if (state === 'replaced') return 'replaced, cannot vote';
    if (id === leadership.leader?.id) return 'leader';
    if (!linked) return 'not linked';
    if (state === 'up') return 'linked';
    return 'not responding';
  };
  const rows = leadership.voters.map((voter) => [
    voter.name,
    voter.url ?? '-',
    voter.id,
    getVoterState(voter) + (voter.replaces === undefined ? '' : `, replaces ${voter.replaces}`),
  ]);
  const summary = `${formatLeader(leadership)}\n`;
  if (rows.length === 0) return summary;
  return `${summary}\n${formatTable(['voter', 'url', 'id', 'state'], rows)}`;
}

const formatLogState = ({ commitIndex, uncommitted, missing }: QuorumRecoveryResult): string => `\
  kept            all writes up to number ${commitIndex}, and ${uncommitted} later writes not known to be committed
  may be missing  later writes and locks acknowledged by ${formatNames(missing) || 'other voters'}
`;

/** Describes what a quorum recovery would keep and lose. */
export function formatRecoveryPlan(bucket: string, plan: QuorumRecoveryResult): string {
  return `Nothing was done. With --accept-data-loss this peer becomes the only voter of ${bucket}:
${formatLogState(plan)}Do this at one peer only, and only if the other voters are permanently lost. If they are only partitioned, there will be two leaders.
`;
}

export function formatRecoveryResult(bucket: string, result: QuorumRecoveryResult): string {
  const gaps = '  and some earlier writes, or parts of transactions: this peer was still catching up\n';
  return `The quorum of ${bucket} is recovered, with this peer as its only voter:
${formatLogState(result)}${result.complete ? '' : gaps}A single voter tolerates no failures. If the bucket has a configured number of voters, the leader now adds peers that are in sync.
Check with \`rumeur <config> voters ${bucket}\`. Only if voters stay missing, start more peers, wait until they are in sync, and run:
  rumeur <config> voters ${bucket} <this peer> <second> <third>
`;
}
