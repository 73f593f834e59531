import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { Pending } from '../base/use-action.tsx';
import { usePoll } from '../base/hooks.ts';
import { href } from '../base/route.ts';
import { formatElapsed, formatList, escapeKey } from '../../src/reporting/format.ts';
import { fetchNonEmptyPage } from './pagination.ts';
import { FIRST_PAGE, buildKeyLink, REFRESH_INTERVAL_MS, type DataRouteState } from './route-state.ts';
import { formatPreview } from './key-state.ts';
import { listUnavailableShards } from './shard-holders.ts';
import { formatTags } from './tag-text.ts';
import type { EntriesRow } from '../../src/contract/operations/operation-map.ts';

const ROWS = 25;
/** For a value larger than this, the list shows only its size. */
const LISTED_BYTES = 1_000;

type ListedRow = EntriesRow<'raw'>;

interface KeyPage {
  readonly address: string;
  readonly rows: readonly ListedRow[];
  /** Cursors of the adjacent pages, if they exist. An empty string means the start of the bucket. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

async function fetchPage(routeState: DataRouteState, skipShards: number[]): Promise<KeyPage> {
  const { client, bucket, route } = routeState;
  const { prefix, tag, after: start, before: end, conflicts } = route.query;
  const address = buildKeyLink(routeState, '');
  const options = {
    bucket,
    prefix,
    tag: tag === '' ? undefined : tag,
    conflicts: Boolean(conflicts),
    reverse: Boolean(end),
    limit: ROWS,
    raw: true,
    maxValueBytes: LISTED_BYTES,
    ...(skipShards.length > 0 && { skipShards }),
  } as const;
  const { value: rows, after: further } = await fetchNonEmptyPage(end ?? start, (after) =>
    client.request('entries', [], { ...options, after }),
  );
  const firstFetchedKey = rows[0]?.key ?? '';
  // A page that ends at a cursor was fetched in reverse order.
  if (end) return { address, rows: rows.reverse(), before: further, after: firstFetchedKey };
  // The first page has no start cursor, and no page before it.
  if (!start) return { address, rows, before: start, after: further };
  return { address, rows, before: firstFetchedKey, after: further };
}

/** Lists the keys of the shards that have a reachable holder, because a call for all shards would wait and fail. */
export function KeyList(routeState: DataRouteState): VNode {
  const { client, clusterStatus, bucket } = routeState;
  const isSharded = typeof clusterStatus.placement?.[bucket]?.shards === 'number';
  const { value: missing = [] } = usePoll(
    async () => (isSharded ? listUnavailableShards(await client.call('showBucket', [bucket])) : []),
    REFRESH_INTERVAL_MS,
    [client],
  );
  return (
    <>
      {missing.length > 0 && (
        <p class="problem" role="status">
          This list lacks the keys of {missing.length === 1 ? 'shard' : 'shards'}{' '}
          {formatList(missing.map(String))}, of which this peer reaches no holder.{' '}
          <a class="link" href={href(['data', bucket], { view: 'placement' })}>
            Show the holders
          </a>
        </p>
      )}
      <KeyTable {...routeState} missing={missing} />
    </>
  );
}

/** Shows one page of a bucket's keys. Only the current page is kept in memory. */
function KeyTable(routeState: DataRouteState & { readonly missing: number[] }): VNode {
  const { client, name, route, missing } = routeState;
  const address = buildKeyLink(routeState, '');
  const { value: page, error } = usePoll(() => fetchPage(routeState, missing), REFRESH_INTERVAL_MS, [
    client,
    address,
    missing.join(),
  ]);
  const opensFirstConflict = !name && route.query['conflicts'] === '1';
  const isCurrentPage = page?.address === address;
  const firstConflict = opensFirstConflict && isCurrentPage ? page.rows[0]?.key : undefined;
  useLayoutEffect(() => {
    if (firstConflict) location.replace(buildKeyLink(routeState, firstConflict));
  }, [firstConflict]);
  if (error !== undefined || !page) return <Pending error={error} />;
  const renderPageLink = (side: 'before' | 'after', text: string): VNode | false =>
    page[side] !== undefined && (
      <a class="btn small" href={buildKeyLink(routeState, name, { ...FIRST_PAGE, [side]: page[side] })}>
        {text}
      </a>
    );
  return (
    <>
      {page.rows.length === 0 ? (
        <p class="soft" role="status">
          {missing.length > 0 ? 'The other shards have no such key.' : explainEmptyList(routeState, page)}
        </p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Key</th>
              <th>Value</th>
              <th>Written by</th>
            </tr>
          </thead>
          <tbody>
            {page.rows.map((row) => (
              <KeyRow key={row.key} routeState={routeState} row={row} />
            ))}
          </tbody>
        </table>
      )}
      <p class="actions">
        {renderPageLink('before', 'Previous')}
        {renderPageLink('after', 'Next')}
      </p>
    </>
  );
}

function explainEmptyList({ route: { query } }: DataRouteState, { before, after }: KeyPage): string {
  if (before !== undefined || after !== undefined) return 'The keys on this page no longer exist.';
  if (query['conflicts']) return 'No key has more than one value.';
  if (query['tag']) return 'No key has this tag. The search matches only a whole tag.';
  return query['prefix']
    ? 'No key has this prefix. The search matches only the start of a key.'
    : 'This bucket is empty.';
}

function KeyRow({
  routeState,
  row,
}: {
  readonly routeState: DataRouteState;
  readonly row: ListedRow;
}): VNode {
  const { key, siblings, expiresAt, omitted, by, ephemeral, tags } = row;
  // The browser's clock may differ from the peer's.
  const { clock = Date.now() } = routeState.clusterStatus;
  const isLargeSet = routeState.summary.policy === 'set' && omitted !== undefined;
  return (
    <tr>
      <td>
        <a class="code" href={buildKeyLink(routeState, key)} aria-current={key === routeState.name}>
          {escapeKey(key)}
        </a>
        {tags && <small class="tags">Tags: {formatTags(tags)}</small>}
      </td>
      <td class="soft">
        {ephemeral && <small class="soft">ephemeral · </small>}
        {expiresAt !== undefined && <small class="soft">{formatElapsed(expiresAt - clock)} left · </small>}
        {siblings ? (
          <b class="conflict">{siblings} values</b>
        ) : (
          <code>{isLargeSet ? '(a large set)' : formatPreview(row)}</code>
        )}
      </td>
      <td class="soft">{!isLargeSet && by}</td>
    </tr>
  );
}
