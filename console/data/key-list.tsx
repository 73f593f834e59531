import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import type { Row } from '../../src/contract/types/rows.js';
import { Problem } from '../base/use-action.js';
import { usePoll } from '../base/hooks.js';
import { lasting, legible } from '../base/format.js';
import { filledPage } from './pagination.js';
import { FIRST_PAGE, linkTo, LIVE_MS, type Place } from './route-state.js';
import { glimpse, type Held } from './key-state.js';

const ROWS = 25;
/** Of a larger value the list shows the size. */
const LISTED_BYTES = 1_000;

type Listed = Omit<Row, 'value'> & Held & { readonly by?: string };

interface Page {
  readonly address: string;
  readonly rows: readonly Listed[];
  /** Where the neighbouring pages begin, if there are any; empty: at the beginning of all. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

async function pageAt(place: Place): Promise<Page> {
  const { client, bucket, route } = place;
  const { prefix, after: start, before: end, conflicts } = route.query;
  const address = linkTo(place, '');
  const options = {
    bucket,
    prefix,
    conflicts: Boolean(conflicts),
    reverse: Boolean(end),
    limit: ROWS,
    raw: true,
    maxValueBytes: LISTED_BYTES,
  };
  const { value: rows, after: further } = await filledPage(end ?? start, (after) =>
    client.ask<Listed[]>('entries', { ...options, after }),
  );
  const back = rows[0]?.key ?? '';
  return end
    ? { address, rows: rows.reverse(), before: further, after: back }
    : { address, rows, before: start && back, after: further };
}

/** One page of a bucket: no more of it is ever here. */
export function Keys(place: Place): VNode {
  const { client, name, route } = place;
  const address = linkTo(place, '');
  const { value: page, error } = usePoll(() => pageAt(place), LIVE_MS, [client, address]);
  const wanted = !name && route.query['conflicts'] === '1' && page?.address === address && page.rows[0]?.key;
  useLayoutEffect(() => {
    if (wanted) location.replace(linkTo(place, wanted));
  }, [wanted]);
  if (error !== undefined || !page) return <Problem error={error} />;
  const turn = (side: 'before' | 'after', text: string): VNode | false =>
    page[side] !== undefined && (
      <a class="btn small" href={linkTo(place, name, { ...FIRST_PAGE, [side]: page[side] })}>
        {text}
      </a>
    );
  return (
    <>
      {page.rows.length === 0 ? (
        <p class="soft" role="status">
          {whyNone(place, page)}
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
              <Line key={row.key} place={place} row={row} />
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

function whyNone({ route: { query } }: Place, { before, after }: Page): string {
  if ((before ?? after) !== undefined) return 'The keys of this page have gone.';
  if (query['conflicts']) return 'No key here has more than one value.';
  return query['prefix'] ? 'No key begins so.' : 'There is nothing in this bucket.';
}

function Line({ place, row }: { readonly place: Place; readonly row: Listed }): VNode {
  const { key, siblings, expiresAt, omitted, by } = row;
  const isPart = place.brief.policy === 'set' && omitted !== undefined;
  return (
    <tr>
      <td>
        <a class="code" href={linkTo(place, key)} aria-current={key === place.name}>
          {legible(key)}
        </a>
      </td>
      <td class="soft">
        {expiresAt !== undefined && <small class="soft">{lasting(expiresAt - Date.now())} left · </small>}
        {siblings ? (
          <b class="both">{siblings} values</b>
        ) : (
          <code>{isPart ? '(a large set)' : glimpse(row)}</code>
        )}
      </td>
      <td class="soft">{!isPart && by}</td>
    </tr>
  );
}
