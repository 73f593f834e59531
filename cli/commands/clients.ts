import { DEFAULT_LISTED_CLIENTS, MAX_LISTED_CLIENTS } from '../../src/contract/limits.ts';
import type { ClientList } from '../../src/contract/schemas/clients.ts';
import { SECOND_MS } from '../../src/model/base/time-units.ts';
import {
  CLEAR_COLUMNS,
  CLIENT_COLUMNS,
  CLIENTS_LEGEND,
  type Columns,
  describeSilentPeers,
  putCallerLast,
} from '../../src/reporting/client-columns.ts';
import { formatNumber } from '../../src/reporting/format.ts';
import { type CommandModule, parseInteger } from '../command.ts';
import { formatTable } from '../format/table.ts';
import { formatName, printDiagnostic, printResult } from '../output.ts';

/** The layout of a table takes quadratic time, so a long list is printed as several tables. */
const MAX_TABLE_ROWS = 100;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [['--limit <count>', `list at most this many clients (default: ${DEFAULT_LISTED_CLIENTS})`]],
    details: `Lists the clients of all peers, busiest first, and the latest calls of clear. ${CLIENTS_LEGEND}
      A secure peer requires the grant "admin *:*".`,
    examples: ['config1 clients', 'config1 clients --limit 1000 --json'],
  },

  async run({ cliSession, options }) {
    const limitText = options['limit'] ?? String(DEFAULT_LISTED_CLIENTS);
    const limit = parseInteger('clients', '--limit', limitText, 1, MAX_LISTED_CLIENTS);
    const client = await cliSession.connect();
    const showProgress = (): void => {
      if (process.stderr.isTTY) printDiagnostic('waiting for all peers to respond');
    };
    const timer = setTimeout(showProgress, SECOND_MS);
    const { value } = await client.call('clients', { limit }).finally(() => clearTimeout(timer));
    await printResult(cliSession, value, () => formatClients(value));
    if (value.silentPeers.length > 0 && !cliSession.json) {
      printDiagnostic(`warning: ${describeSilentPeers(value.silentPeers.map(formatName))}`);
    }
    return undefined;
  },
};

function formatRows<Row>(columns: Columns<Row>, rows: readonly Row[]): string {
  const formats = Object.values(columns);
  const cells = rows.map((row) => formats.map((format) => format(row)));
  const tables: string[] = [];
  for (let start = 0; start < cells.length; start += MAX_TABLE_ROWS) {
    tables.push(formatTable(Object.keys(columns), cells.slice(start, start + MAX_TABLE_ROWS)));
  }
  return tables.join('\n');
}

function formatClients({ clients, total, clears }: ClientList): string {
  let text = formatRows(CLIENT_COLUMNS, putCallerLast(clients));
  const omitted = total - clients.length;
  if (omitted > 0) text += `and ${formatNumber(omitted)} more (see --limit)\n`;
  if (clears.length > 0) text += `\nLatest calls of clear:\n${formatRows(CLEAR_COLUMNS, clears)}`;
  return text;
}
