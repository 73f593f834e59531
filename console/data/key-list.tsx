import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import type { Row } from '../../src/contract/types/rows.js';
import { ErrorMessage } from '../base/use-action.js';
import { usePoll } from '../base/hooks.js';
import { formatElapsed, escapeKey } from '../base/format.js';
import { fetchNonEmptyPage } from './pagination.js';
import { FIRST_PAGE, buildKeyLink, REFRESH_INTERVAL_MS, type DataRouteState } from './route-state.js';
import { formatPreview, type ValueContent } from './key-state.js';

const ROWS = 25;
/** Of a larger value the list shows the size. */
const LISTED_BYTES = 1_000;

type Listed = Omit<Row, 'value'> & ValueContent & { readonly by?: string };

interface Page {
  readonly address: string;
  readonly rows: readonly Listed[];
  /** Where the neighbouring pages begin, if there are any; empty: at the beginning of all. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

async function fetchPage(routeState: DataRouteState): Promise<Page> {
  const { client, bucket, route } = routeState;
  const { prefix, after: start, before: end, conflicts } = route.query;
  const address = buildKeyLink(routeState, '');
  const options = {
    bucket,
    prefix,
    conflicts: Boolean(conflicts),
    reverse: Boolean(end),
    limit: ROWS,
    raw: true,
    maxValueBytes: LISTED_BYTES,
  };
  const { value: rows, after: further } = await fetchNonEmptyPage(end ?? start, (after) =>
    client.ask<Listed[]>('entries', { ...options, after }),
  );
  const back = rows[0]?.key ?? '';
  return end
    ? { address, rows: rows.reverse(), before: further, after: back }
    : { address, rows, before: start && back, after: further };
}

/** One page of a bucket: no more of it is ever here. */
export function KeyList(routeState: DataRouteState): VNode {
  const { client, name, route } = routeState;
  const address = buildKeyLink(routeState, '');
  const { value: page, error } = usePoll(() => fetchPage(routeState), REFRESH_INTERVAL_MS, [client, address]);
  const wanted = !name && route.query['conflicts'] === '1' && page?.address === address && page.rows[0]?.key;
  useLayoutEffect(() => {
    if (wanted) location.replace(buildKeyLink(routeState, wanted));
  }, [wanted]);
  if (error !== undefined || !page) return <ErrorMessage error={error} />;
  const turn = (side: 'before' | 'after', text: string): VNode | false =>
    page[side] !== undefined && (
      <a class="btn small" href={buildKeyLink(routeState, name, { ...FIRST_PAGE, [side]: page[side] })}>
        {text}
      </a>
    );
  return (
    <>
      {page.rows.length === 0 ? (
        <p class="soft" role="status">
          {explainEmptyList(routeState, page)}
        </p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Key</th>
              <th>Value</th>
              <th>Written at</th>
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
        {turn('before', 'Previous')}
        {turn('after', 'Next')}
      </p>
    </>
  );
}

function explainEmptyList({ route: { query } }: DataRouteState, { before, after }: Page): string {
  if ((before ?? after) !== undefined) return 'The keys of this page have gone.';
  if (query['conflicts']) return 'No key here has more than one value.';
  return query['prefix'] ? 'No key begins so.' : 'There is nothing in this bucket.';
}

function KeyRow({ routeState, row }: { readonly routeState: DataRouteState; readonly row: Listed }): VNode {
  const { key, siblings, expiresAt, omitted, by } = row;
  const isPart = routeState.brief.policy === 'set' && omitted !== undefined;
  return (
    <tr>
      <td>
        <a class="code" href={buildKeyLink(routeState, key)} aria-current={key === routeState.name}>
          {escapeKey(key)}
        </a>
      </td>
      <td class="soft">
        {expiresAt !== undefined && (
          <small class="soft">{formatElapsed(expiresAt - Date.now())} left · </small>
        )}
        {siblings ? (
          <b class="both">{siblings} values</b>
        ) : (
          <code>{isPart ? '(a large set)' : formatPreview(row)}</code>
        )}
      </td>
      <td class="soft">{!isPart && by}</td>
    </tr>
  );
}
