/** The tables that the `clients` command and the console share. */
import type { ClientList } from '../contract/schemas/clients.ts';
import { formatElapsed, formatList, formatNumber, formatSize } from './format.ts';

type Client = ClientList['clients'][number];
type Clear = ClientList['clears'][number];

/** The function that formats each cell, by the title of its column. */
export type Columns<Row> = Readonly<Record<string, (row: Row) => string>>;

function formatAddress({ address, port }: Client): string {
  if (address === null) return 'local';
  if (port === null) return address;
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}

function formatTransport({ transport, isGroup, isCaller }: Client): string {
  if (isCaller) return `${transport} (you)`;
  if (transport === 'http') return isGroup ? 'http' : 'http stream';
  return isGroup ? `${transport} (closed)` : transport;
}

const formatBytes = ({ transport }: Client, bytes: number): string =>
  transport === 'embedded' ? '-' : formatSize(bytes);

export const CLIENT_COLUMNS: Columns<Client> = {
  peer: ({ peer }) => peer,
  token: ({ token }) => token ?? '-',
  address: formatAddress,
  via: formatTransport,
  age: ({ ageMs }) => formatElapsed(ageMs),
  'calls/s': ({ callsPerSecond }) => formatNumber(callsPerSecond),
  calls: ({ calls }) => formatNumber(calls),
  writes: ({ writes }) => formatNumber(writes),
  in: (client) => formatBytes(client, client.bytesIn),
  out: (client) => formatBytes(client, client.bytesOut),
  'last call': ({ lastOperation }) => lastOperation ?? '-',
};

export const CLEAR_COLUMNS: Columns<Clear> = {
  peer: ({ peer }) => peer,
  token: ({ token }) => token ?? '-',
  address: ({ address }) => address ?? 'local',
  via: ({ transport }) => transport,
  time: ({ at }) => new Date(at).toISOString(),
  bucket: ({ bucket }) => bucket,
  keys: ({ range }) => range,
  deleted: ({ count, outcome }) =>
    outcome === 'ok' ? formatNumber(count) : `at least ${formatNumber(count)} (${outcome})`,
};

/** Moves the connection that asked for the list to the end, because its only load is the monitoring. */
export const putCallerLast = (clients: readonly Client[]): Client[] =>
  clients.toSorted((a, b) => Number(a.isCaller ?? false) - Number(b.isCaller ?? false));

export const CLIENTS_LEGEND =
  'HTTP requests and closed connections are summed by token and address, until they have been idle for 10 minutes. ' +
  'calls/s covers the last 2 to 4 seconds, and the other numbers cover the whole age.';

export const describeSilentPeers = (names: readonly string[]): string =>
  `the list is incomplete, because ${formatList(names)} did not respond`;
