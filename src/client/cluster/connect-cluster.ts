/** The entry point of the cluster client. `connect` loads it only when it is given `endpoints`. */
import { CLUSTER_HANDSHAKE } from '../../contract/cluster-handshake.js';
import { checkOptions, type ConnectOptions, resolveUrl } from '../connect-options.js';
import { requestLock } from '../locks/request-lock.js';
import { prepareConnections, toDatabase } from '../remote-database.js';
import { PlainSession } from '../sessions/plain-session.js';
import { runTransaction } from '../transactions/run-transaction.js';
import { ClusterInvoker } from './cluster-invoker.js';
import { EndpointPool } from './endpoint-pool.js';
import { type ClusterDatabase, type EndpointOptions, parseEndpointOptions } from './options.js';

export async function connectCluster(allOptions: EndpointOptions & ConnectOptions): Promise<ClusterDatabase> {
  const { endpoints, balance, discover, zone, ...options } = allOptions;
  const timeoutMs = checkOptions(options, 'endpoints, balance, discover, zone, ');
  const session = new PlainSession(timeoutMs, options.onWarning);
  const toUrl = (address: string): string => resolveUrl(address, options);
  const settings = parseEndpointOptions({ endpoints, balance, discover, zone }, toUrl);
  const hasToken = options.token !== undefined;
  const pool = new EndpointPool({
    ...settings,
    timeoutMs,
    session,
    needsTls: hasToken || options.tls !== undefined,
    hasToken,
    createConnection: await prepareConnections({ ...options, timeoutMs }, CLUSTER_HANDSHAKE, session),
  });
  await pool.open(options.waitForReady);
  const database = toDatabase(new ClusterInvoker(pool, timeoutMs), session, { runTransaction, requestLock });
  return { ...database, endpoints: () => Promise.resolve(pool.describe()) };
}
