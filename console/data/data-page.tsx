import type { VNode } from 'preact';
import type { BucketSummary } from '../../src/contract/schemas/diagnostics.ts';
import { isConnectorsBucket } from '../../src/model/placement/stored-names.ts';
import { href, type PageProps } from '../base/route.ts';
import { StatusIcon } from '../base/status-icon.tsx';
import { NotAllowed } from '../base/use-action.tsx';
import { formatNumber, pluralize } from '../../src/reporting/format.ts';
import { listOwnBuckets } from '../../src/reporting/health/bucket-checks.ts';
import { POLICY_DESCRIPTIONS } from '../../src/reporting/policy-descriptions.ts';
import { BucketPlacement, CreateBucket } from './bucket-admin.tsx';
import { KeyList } from './key-list.tsx';
import { KeyDetails } from './key-details.tsx';
import { type DataRouteState, getViewId } from './route-state.ts';
import { Search } from './search.tsx';
import { SpaceUsage } from './space-usage.tsx';

export function DataPage(props: PageProps): VNode {
  const { client, clusterStatus, permissions, route } = props;
  const buckets = listOwnBuckets(clusterStatus);
  // A hand-typed URL may contain unescaped slashes in the key.
  const [, bucketSegment = '', ...keySegments] = route.path;
  const bucket = bucketSegment || 'default';
  const name = keySegments.join('/');
  const summary = buckets.get(bucket);
  const { view, prefix = '' } = route.query;
  const isAboutBucket = view !== 'create' && view !== 'space';
  const showsKeys = view === undefined && summary !== undefined;
  const selection = { ...props, bucket, name };
  const viewId = summary && getViewId({ ...selection, summary });
  const hasKey = name !== '' || route.query['new'] !== undefined;
  return (
    <div class={showsKeys && hasKey ? 'data with-key' : 'data'}>
      <header class="actions">
        {showsKeys ? <Title {...selection} summary={summary} /> : <h1>{formatHeading(view, bucket)}</h1>}
        {isAboutBucket && summary && (
          <a class="btn" href={href(['data', bucket], showsKeys ? { view: 'placement' } : {})}>
            {showsKeys ? 'Placement' : 'Show keys'}
          </a>
        )}
      </header>
      <nav aria-label="Buckets">
        {[...buckets].map(([listed, summary]) => (
          <Bucket
            key={listed}
            name={listed}
            summary={summary}
            shards={clusterStatus.placement?.[listed]?.shards ?? null}
            isCurrent={listed === bucket && isAboutBucket}
          />
        ))}
        <a href={href(['data'], { view: 'space' })} aria-current={view === 'space'}>
          Space usage
        </a>
        {permissions.isAdmin && (
          <a href={href(['data'], { view: 'create' })} aria-current={view === 'create'}>
            New bucket…
          </a>
        )}
      </nav>
      {view === 'create' &&
        (permissions.isAdmin ? <CreateBucket client={client} /> : <NotAllowed to="create buckets" />)}
      {view === 'space' && (
        <SpaceUsage
          key={`${client.url}/${bucketSegment}/${prefix}`}
          client={client}
          bucket={bucketSegment}
          prefix={prefix}
        />
      )}
      {view === 'placement' && <BucketPlacement key={bucket} {...props} bucket={bucket} />}
      {showsKeys && (
        <section key={viewId} class="key-list" aria-label="Keys of the bucket">
          <Search {...selection} summary={summary} />
          <KeyList {...selection} summary={summary} />
        </section>
      )}
      {showsKeys && hasKey && <KeyDetails key={`${viewId}/${name}`} {...selection} summary={summary} />}
    </div>
  );
}

function formatHeading(view: string | undefined, bucket: string): string {
  if (view === 'create') return 'New bucket';
  if (view === 'space') return 'Space usage';
  return view === 'placement' ? `Placement of ${bucket}` : `This peer has no bucket ${bucket}`;
}

function Title({ bucket, clusterStatus, route, summary }: DataRouteState): VNode {
  const { policy, keys, conflicts } = summary;
  const { shards, shardSizes = [] } = clusterStatus.placement?.[bucket] ?? {};
  // The count omits the shards of which no holder responded.
  const bound = shardSizes.length < (shards ?? 0) ? 'At least ' : '';
  const unit = policy === 'set' ? 'member' : 'key';
  const showsOnlyConflicts = Boolean(route.query['conflicts']);
  const verb = conflicts === 1 ? 'has' : 'have';
  return (
    <>
      <h1>
        {conflicts
          ? `${pluralize(conflicts, 'key')} in ${bucket} ${verb} more than one value`
          : `${bound}${pluralize(keys, unit)} in ${bucket}`}
      </h1>
      {showsOnlyConflicts && (
        <a class="btn" href={href(['data', bucket])}>
          Show all keys
        </a>
      )}
      {!showsOnlyConflicts && conflicts && (
        <a class="btn" href={href(['data', bucket], { conflicts: '1' })}>
          Resolve
        </a>
      )}
    </>
  );
}

interface BucketProps {
  readonly name: string;
  readonly summary: BucketSummary;
  readonly shards: number | null;
  readonly isCurrent: boolean;
}

function describeBucket(name: string, { policy, leadership }: BucketSummary): string {
  if (isConnectorsBucket(name)) return 'Internal state of connectors';
  if (policy !== 'leader') return POLICY_DESCRIPTIONS[policy].name;
  return leadership?.leader ? `${leadership.leader.name} leads` : 'No leader at the moment';
}

const describeDeciders = (deciders: readonly string[]): string =>
  `Conditions: ${deciders.length === 1 ? deciders[0] : pluralize(deciders.length, 'peer')}`;

const Bucket = ({ name, isCurrent, shards, summary }: BucketProps): VNode => (
  <a href={href(['data', name])} aria-current={isCurrent}>
    <b>{name}</b>
    {summary.conflicts && <StatusIcon state="conflict" size={14} />}
    <span class="soft">{formatNumber(summary.keys)}</span>
    <small>
      {describeBucket(name, summary)}
      {shards !== null && `, ${pluralize(shards, 'shard')}`}
      {summary.conflicts && `: ${formatNumber(summary.conflicts)} to resolve`}
    </small>
    {summary.deciders && !isConnectorsBucket(name) && (
      <small title={`Conditional writes are decided by ${summary.deciders.join(', ')}`}>
        {describeDeciders(summary.deciders)}
      </small>
    )}
  </a>
);
