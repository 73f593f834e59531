/** The entry point of the cluster client. `connect` loads it only when it is given `endpoints`. */
import { CLUSTER_HANDSHAKE } from '../../contract/client-handshake.js';
import { createConnection, type ClientCredentials, toDatabase } from '../remote-database.js';
import { runTransaction } from '../transactions/run-transaction.js';
import { ClusterInvoker } from './cluster-invoker.js';
import { EndpointPool, type PoolOptions } from './endpoint-pool.js';
import {
  type ClusterDatabase,
  type ClusterSettings,
  type EndpointOptions,
  parseEndpointOptions,
} from './options.js';

/** The validated options that the cluster client shares with the client of a single peer. */
export interface ClientParts extends Omit<PoolOptions, keyof ClusterSettings | 'createConnection'> {
  readonly resolveUrl: (address: string) => string;
  readonly credentials: ClientCredentials;
}

export async function connectCluster(options: EndpointOptions, parts: ClientParts): Promise<ClusterDatabase> {
  const { credentials, timeoutMs } = parts;
  const pool = new EndpointPool({
    ...parts,
    ...parseEndpointOptions(options, parts.resolveUrl),
    createConnection: (url) => createConnection(url, { ...credentials, timeoutMs }, CLUSTER_HANDSHAKE),
  });
  await pool.open();
  const database = toDatabase(new ClusterInvoker(pool, timeoutMs), () => Promise.resolve({ runTransaction }));
  return { ...database, endpoints: () => Promise.resolve(pool.describe()) };
}
