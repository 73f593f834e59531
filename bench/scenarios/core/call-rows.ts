import type { CallLoad } from '../../harness/repeat-call.ts';

/** How the application reaches Rumeur. The last two use the cluster client too. */
type Access = 'embedded' | 'one URL' | 'cluster client' | '16 shards' | 'leader bucket';

export interface CallRow extends Pick<CallLoad, 'call' | 'inFlight' | 'value' | 'hasOwnClients'> {
  readonly access: Access;
}

export const CALL_ROWS: readonly CallRow[] = [
  { access: 'embedded', call: 'get', inFlight: 64 },
  { access: 'embedded', call: 'get', inFlight: 1 },
  { access: 'embedded', call: 'set', inFlight: 64 },
  { access: 'embedded', call: 'set', inFlight: 1 },
  { access: 'one URL', call: 'get', inFlight: 64 },
  { access: 'cluster client', call: 'get', inFlight: 64 },
  { access: 'cluster client', call: 'get', inFlight: 1 },
  { access: 'cluster client', call: 'set', inFlight: 64 },
  { access: 'cluster client', call: 'set', inFlight: 1 },
  { access: 'cluster client', call: 'incr', inFlight: 64 },
  { access: '16 shards', call: 'get', inFlight: 64 },
  { access: '16 shards', call: 'set', inFlight: 64 },
];

export const LEADER_CALL_ROWS: readonly CallRow[] = [
  { access: 'leader bucket', call: 'set', inFlight: 256 },
  { access: 'leader bucket', call: 'set', inFlight: 16 },
];

/** The calls of an application that caches pages and query results, or that has many processes. */
export const SHAPE_ROWS: readonly CallRow[] = [
  { access: 'cluster client', call: 'get', inFlight: 64, hasOwnClients: true },
  { access: 'cluster client', call: 'set', inFlight: 64, hasOwnClients: true },
  { access: 'cluster client', call: 'get', inFlight: 16, value: '2 KB of JSON' },
  { access: 'cluster client', call: 'set', inFlight: 16, value: '2 KB of JSON' },
  { access: 'cluster client', call: 'get', inFlight: 16, value: '50 KB of JSON' },
  { access: 'cluster client', call: 'set', inFlight: 16, value: '50 KB of JSON' },
  { access: 'cluster client', call: 'get', inFlight: 16, value: '50 KB of HTML' },
  { access: 'cluster client', call: 'set', inFlight: 16, value: '50 KB of HTML' },
  { access: 'leader bucket', call: 'set', inFlight: 1 },
];

/** Returns the label of a row, which is also the name of its figure. */
export function formatCallRow({ access, call, inFlight, value, hasOwnClients }: CallRow): string {
  const calls = value ? `${call}s/s of ${value}` : `${call}s/s`;
  return `${access}: ${calls}, ${inFlight} ${hasOwnClients ? 'connections' : 'in flight'}`;
}
