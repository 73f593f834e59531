import type { VNode } from 'preact';
import type { Leadership } from '../../src/model/consensus/leadership.ts';
import { isConnectorsBucket } from '../../src/model/placement/stored-names.ts';
import { formatNumber, formatList, pluralize } from '../../src/reporting/format.ts';
import type { LeaderBucketView } from '../../src/reporting/health/peer-conditions.ts';
import { Hint } from '../base/hint.tsx';

interface Props {
  readonly views: readonly LeaderBucketView[];
  /** The id of the selected peer. */
  readonly open: string | undefined;
}

/** Keeps the voters of one bucket in view while its leader is selected or missing, or a voter does not respond. */
export function LeaderBuckets({ views, open }: Props): VNode {
  const docked = views.find(({ leader, latest, views: reports }) => {
    if (!leader || leader.id === open) return true;
    return latest.voters.some(({ id }) => !reports.has(id));
  });
  return (
    <>
      {views.map((view) => (
        <LeaderStatus key={view.bucket} leaderBucket={view} isDocked={view === docked} />
      ))}
    </>
  );
}

/** Shows each voter's own view of a leader bucket, so that a stale leader is visible too. */
function LeaderStatus({
  leaderBucket,
  isDocked,
}: {
  readonly leaderBucket: LeaderBucketView;
  readonly isDocked: boolean;
}): VNode {
  const { bucket, leader, latest, views, needed, sides, spare } = leaderBucket;
  const { voters, warning, transactions } = latest;
  const term = leader && views.get(leader.id)?.term;
  const subject = isConnectorsBucket(bucket) ? `the internal bucket ${bucket}` : bucket;
  return (
    <section class={isDocked ? 'leaders docked' : 'leaders'} aria-label={`Voters of ${bucket}`}>
      <h2>
        {leader ? `${leader.name} leads ${subject} in term ${term}` : `${bucket} has no leader`}{' '}
        <span>
          {voters.length > 0 && `${needed} of ${pluralize(voters.length, 'voter')} must agree`}
          {leader && `; ${spare === 0 ? 'no' : spare} more may fail`}
        </span>
      </h2>
      {sides
        .filter(({ length }) => length < needed)
        .map((side) => (
          <p key={side.join()} class="warning">
            {formatList(side)}: {side.length} of {voters.length} is not a majority. This side rejects writes,
            because the other voters could commit conflicting ones.
          </p>
        ))}
      {warning !== undefined && (
        <p class="warning">
          <Hint text={warning} />
        </p>
      )}
      {transactions && (
        <p class="soft">
          {pluralize(transactions.pending, 'pending transaction')},{' '}
          {pluralize(transactions.lockedKeys, 'locked key')}
        </p>
      )}
      <VoterTable {...leaderBucket} />
    </section>
  );
}

/** The table scrolls on a phone, so it must be reachable by keyboard. */
const VoterTable = ({ latest: { voters }, views, needed }: LeaderBucketView): VNode => (
  <div class="voter-table" tabIndex={0}>
    {' '}
    <table>
      <thead>
        <tr>
          {['Voter', 'Role', 'Term', 'Votes', 'Commit index', 'Uncommitted'].map((title) => (
            <th key={title}>{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {voters.map(({ id, name, state }) => {
          const view = views.get(id);
          const absence = state === 'replaced' ? state : 'no response';
          return (
            <tr key={id}>
              <td>{name}</td>
              <td class={view ? view.role : 'warning'}>{view?.role ?? absence}</td>
              <td>{view?.term}</td>
              <td>{view && formatVotes(view, needed)}</td>
              <td>{view && formatNumber(view.commitIndex)}</td>
              <td class={view?.uncommitted ? 'conflict' : 'soft'}>
                {view && formatNumber(view.uncommitted)}
              </td>
            </tr>
          );
        })}
      </tbody>
    </table>
  </div>
);

function formatVotes({ election, votedFor }: Leadership, needed: number): string {
  if (election) {
    const phase = election.preVote ? ' in the pre-vote' : '';
    return `has ${election.votes.length} of ${needed}${phase}: ${election.votes.join(', ')}`;
  }
  return votedFor === undefined ? '' : `voted for ${votedFor}`;
}
