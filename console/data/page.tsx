import type { VNode } from 'preact';
import type { BucketPolicy } from '../../src/contract/types/bucket-policy.js';
import type { BucketSummary } from '../../src/contract/schemas/diagnostics.js';
import { href, type PageProps } from '../base/route.js';
import { StatusIcon } from '../base/status-icon.js';
import { formatNumber, pluralize } from '../base/format.js';
import { KeyList } from './key-list.js';
import { KeyDetails } from './key-details.js';
import type { DataRouteState } from './route-state.js';
import { Search } from './search.js';

const RULES: Readonly<Record<BucketPolicy, string>> = {
  lww: 'The last write wins',
  fww: 'The first write stays',
  siblings: 'Keeps both values until you choose',
  counter: 'Counts everything',
  set: 'Joins the members',
  leader: 'Has no leader at present',
};

export function DataPage(props: PageProps): VNode {
  const { clusterStatus, route } = props;
  const buckets = new Map(
    Object.entries(clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.status?.buckets ?? {}),
  );
  // In an address that was typed, the slashes of a key stand bare.
  const [, named = '', ...key] = route.path;
  const [bucket, name] = [named || 'default', key.join('/')];
  const brief = buckets.get(bucket);
  const routeState = brief && { ...props, bucket, brief, name };
  const isOpen = routeState && (name !== '' || route.query['new'] !== undefined);
  return (
    <div class={isOpen ? 'data with-key' : 'data'}>
      <header class="actions">
        {routeState ? <Title {...routeState} /> : <h1>This peer has no bucket {bucket}</h1>}
      </header>
      <nav aria-label="Buckets">
        {[...buckets].map(([one, its]) => (
          <Bucket key={one} name={one} brief={its} isCurrent={one === bucket} />
        ))}
      </nav>
      {routeState && (
        <section key={bucket} class="key-list" aria-label="Keys of the bucket">
          <Search {...routeState} />
          <KeyList {...routeState} />
        </section>
      )}
      {isOpen && <KeyDetails key={`${bucket}/${name}`} {...routeState} />}
    </div>
  );
}

function Title({ bucket, route, brief: { policy, keys, conflicts } }: DataRouteState): VNode {
  return (
    <>
      <h1>
        {conflicts
          ? `${pluralize(conflicts, 'key')} in ${bucket} ${conflicts > 1 ? 'have' : 'has'} more than one value`
          : `${pluralize(keys, policy === 'set' ? 'member' : 'key')} in ${bucket}`}
      </h1>
      {route.query['conflicts'] ? (
        <a class="btn" href={href(['data', bucket])}>
          Show all keys
        </a>
      ) : (
        conflicts && (
          <a class="btn" href={href(['data', bucket], { conflicts: '1' })}>
            Settle
          </a>
        )
      )}
    </>
  );
}

interface BucketProps {
  readonly name: string;
  readonly brief: BucketSummary;
  readonly isCurrent: boolean;
}

const Bucket = ({ name, isCurrent, brief: { policy, keys, conflicts, leadership } }: BucketProps): VNode => (
  <a href={href(['data', name])} aria-current={isCurrent}>
    <b>{name}</b>
    {conflicts && <StatusIcon state="both" size={14} />}
    <span class="soft">{formatNumber(keys)}</span>
    <small>
      {leadership?.leader ? `${leadership.leader.name} leads` : RULES[policy]}
      {conflicts && `: ${formatNumber(conflicts)} to settle`}
    </small>
  </a>
);
