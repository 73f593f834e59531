import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { DEFAULT_LISTED_CLIENTS } from '../../src/contract/limits.ts';
import type { ClientList } from '../../src/contract/schemas/clients.ts';
import {
  CLEAR_COLUMNS,
  CLIENT_COLUMNS,
  CLIENTS_LEGEND,
  type Columns,
  describeSilentPeers,
  putCallerLast,
} from '../../src/reporting/client-columns.ts';
import { escapeKey, pluralize } from '../../src/reporting/format.ts';
import { formatTime } from '../base/format-time.ts';
import { usePoll } from '../base/hooks.ts';
import type { PageProps } from '../base/route.ts';
import { ErrorMessage } from '../base/use-action.tsx';

const MAX_SHOWN_CLIENTS = 500;

function formatCount({ total, clients }: ClientList): string {
  const listsConsole = clients.some(({ isCaller }) => isCaller);
  return listsConsole ? `${pluralize(total - 1, 'client')} besides this console` : pluralize(total, 'client');
}

export function ClientsPage({ client }: PageProps): VNode {
  const [limit, setLimit] = useState(DEFAULT_LISTED_CLIENTS);
  const load = async (): Promise<ClientList & { readonly at: number }> => {
    const loaded = await client.call('clients', [], { limit });
    return { ...loaded, at: Date.now() };
  };
  // Polling would reorder the rows while the user reads them, and fill the audit log.
  const { value: list, error, refresh } = usePoll(load, Infinity, [client, limit]);
  const canShowMore = list !== undefined && list.total > limit && limit < MAX_SHOWN_CLIENTS;
  return (
    <div class="clients">
      <div class="headline">
        <div>
          <h1>{list ? formatCount(list) : 'Clients'}</h1>
          <p>
            The callers of all peers{list && `, as of ${formatTime(list.at)}`}. {CLIENTS_LEGEND}
          </p>
        </div>
        <button class="btn" onClick={refresh}>
          Refresh
        </button>
      </div>
      <ErrorMessage error={error} />
      {!list && !error && <p role="status">Waiting for all peers to respond…</p>}
      {list && list.silentPeers.length > 0 && <p class="problem">{describeSilentPeers(list.silentPeers)}</p>}
      {list && <Table title="Busiest clients" columns={CLIENT_COLUMNS} rows={putCallerLast(list.clients)} />}
      {canShowMore && (
        <button class="btn" onClick={() => setLimit(MAX_SHOWN_CLIENTS)}>
          Show up to {MAX_SHOWN_CLIENTS}
        </button>
      )}
      {list && list.clears.length > 0 && (
        <Table title="Latest calls of clear" columns={CLEAR_COLUMNS} rows={list.clears} />
      )}
    </div>
  );
}

interface TableProps<Row> {
  readonly title: string;
  readonly columns: Columns<Row>;
  readonly rows: readonly Row[];
}

function Table<Row>({ title, columns, rows }: TableProps<Row>): VNode {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <table>
        <thead>
          <tr>
            {Object.keys(columns).map((name) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => (
            <tr key={i}>
              {Object.entries(columns).map(([name, format]) => (
                <td key={name} data-column={name}>
                  {escapeKey(format(row))}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
