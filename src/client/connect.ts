/**
 * `rumeur/client`: the `Database` of a remote peer, for Node.js and browsers. It contains no engine code.
 *
 * @packageDocumentation
 */
// With this import, a bundle has Socket.IO first and all of Rumeur in one piece, which compresses better.
// The braces keep it out of the type declarations.
import {} from 'socket.io-client';
import type { Database } from '../contract/database.js';
import type { ClusterDatabase, EndpointOptions } from './cluster/options.js';
import type { ConnectOptions } from './connect-options.js';
import { isRecord } from './connection-errors.js';
import type { LazyFeatures } from './create-database.js';
import type * as OnDemand from './on-demand.js';
import { connectPeer } from './remote-database.js';

export { type ErrorBody, type ErrorCode, RumeurError } from '../model/base/errors.js';
export type { BalanceRule, ClusterDatabase, EndpointInfo, EndpointOptions } from './cluster/options.js';
export type { ConnectOptions, TlsOptions, TokenFunction } from './connect-options.js';
export type * from '../contract/database.js';
export type * from '../contract/types/options.js';
export type * from '../contract/types/locks.js';
export type * from '../contract/types/transaction-builders.js';
export type * from '../contract/types/transactions.js';
export type * from '../contract/types/buckets.js';

let loaded: typeof OnDemand | undefined;
async function loadOnDemand(): Promise<typeof OnDemand> {
  loaded = await import('./on-demand.js');
  return loaded;
}

const LAZY_FEATURES: LazyFeatures = {
  runTransaction: async (...args) => (await loadOnDemand()).runTransaction(...args),
  async requestLock(...args) {
    // Once the code is loaded, a request starts synchronously, and so keeps its order among other calls.
    const features = loaded ?? (await loadOnDemand());
    return features.requestLock(...args);
  },
};

/**
 * Connects to a peer, and returns a `Database` with the same methods, results and errors as an embedded
 * `Peer`. It waits up to `timeoutMs` for the peer to start.
 *
 * ```ts
 * const db = await connect('localhost:3001');
 * await db.set('city', 'Lyon');
 * await db.close();
 * ```
 *
 * If the connection drops, writes in flight reject with `OUTCOME_UNKNOWN`; reads and streams reject with
 * `PEER_UNREACHABLE`. The next call reconnects. The client never repeats a call. See docs/guides/client.md.
 *
 * @param url `https://host:port`, `http://host:port`, or `host:port`. Without a scheme, TLS is used
 * if `tls` is set, or if a token would be sent to another machine.
 * @throws `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `UNAUTHENTICATED`, `FORBIDDEN`, `RATE_LIMITED`,
 *   `OVERLOADED`; `PEER_REFUSED` if the peer's certificate is not trusted
 */
export function connect(url: string, options?: ConnectOptions): Promise<Database>;
/**
 * Connects to a cluster, and returns a `Database` that stays with one healthy peer and fails over to the
 * others. It waits up to `timeoutMs` for one endpoint to become reachable.
 *
 * ```ts
 * const db = await connect({ endpoints: ['db1:3001', 'db2:3001'] });
 * ```
 *
 * The client retries a call within `timeoutMs` wherever that is safe. A write that may have been applied
 * rejects with `OUTCOME_UNKNOWN`. Streams resume at another peer. See docs/guides/client.md.
 *
 * @throws the same errors as for one peer; `CLUSTER_MISMATCH` if the endpoints are in different clusters
 */
export function connect(options: EndpointOptions & ConnectOptions): Promise<ClusterDatabase>;
export async function connect(
  target: string | (EndpointOptions & ConnectOptions),
  options: ConnectOptions = {},
): Promise<Database> {
  // `connectPeer` rejects a target that is not a string either.
  if (!isRecord(target)) return connectPeer(target as string, options, LAZY_FEATURES);
  const features = await loadOnDemand();
  return features.connectCluster({ ...options, ...(target as EndpointOptions) });
}
