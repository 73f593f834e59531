import { type Ack, call, callForValue } from '../../tools/socket-client.ts';
import { BUCKET_NAMES, type TestbedBucket, type PeerSlot } from './testbed.ts';

export interface DumpRow {
  readonly key: string;
  readonly value: unknown;
  readonly version: string;
  readonly timestamp: string;
}

/** All data of one peer, as its clients see it. */
export interface PeerDump {
  readonly rows: Readonly<Record<TestbedBucket, ReadonlyMap<string, DumpRow>>>;
  /** The siblings of each key. */
  readonly siblings: ReadonlyMap<string, readonly string[]>;
}

const PAGE = 1000;

export async function dumpPeer({ peer }: PeerSlot): Promise<PeerDump> {
  const socket = await peer.socket();
  const rows: Partial<Record<TestbedBucket, Map<string, DumpRow>>> = {};
  for (const bucket of BUCKET_NAMES) {
    const found = new Map<string, DumpRow>();
    let after: string | undefined = '';
    while (after !== undefined) {
      const page: Ack = await call(socket, 'entries', { bucket, after, limit: PAGE });
      if (!page.ok) throw new Error(`entries failed: ${JSON.stringify(page.error)}`);
      for (const row of page.value as DumpRow[]) found.set(row.key, row);
      after = page.after;
    }
    rows[bucket] = found;
  }
  const siblings = new Map<string, string[]>();
  for (const key of rows.carts?.keys() ?? []) {
    const values = await callForValue(socket, 'get', key, { bucket: 'carts', siblings: true });
    siblings.set(key, values as string[]);
  }
  return { rows: rows as PeerDump['rows'], siblings };
}

/**
 * Returns one string per key. The strings of two peers are equal exactly when their data is equal. The
 * writer's name is omitted, because a peer may not know it.
 */
export const serializeDump = ({ rows, siblings }: PeerDump): string[] => [
  ...BUCKET_NAMES.flatMap((bucket) =>
    [...rows[bucket].values()].map((row) => `${bucket} ${JSON.stringify({ ...row, by: undefined })}`),
  ),
  ...[...siblings].map(([key, values]) => `carts ${key} ${JSON.stringify(values)}`),
];
