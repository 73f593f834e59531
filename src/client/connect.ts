/**
 * `rumeur/client`: the `Database` of a remote peer, for Node.js and browsers. It contains no engine code.
 *
 * @packageDocumentation
 */
import type { ClusterDatabase, EndpointOptions } from './cluster/options.ts';
import type { ConnectOptions } from './connect-options.ts';
import { type ConnectArguments, openClient } from './open-client.ts';
import { BROWSER_PLATFORM } from './platform/browser-platform.ts';
import type { ClientPlatform } from './platform/client-platform.ts';
import { NODE_PLATFORM } from './platform/node-platform.ts';

export { type ErrorBody, type ErrorCode, RumeurError } from '../model/base/errors.ts';
export type { BalanceRule, ClusterDatabase, EndpointInfo, EndpointOptions } from './cluster/options.ts';
export type { ConnectOptions, TlsOptions, TokenFunction } from './connect-options.ts';
export type * from '../contract/database.ts';
export type * from '../contract/types/options.ts';
export type * from '../contract/types/locks.ts';
export type * from '../contract/types/cache.ts';
export type * from '../contract/types/view.ts';
export type * from '../contract/types/transaction-builders.ts';
export type * from '../contract/types/transactions.ts';
export type * from '../contract/types/buckets.ts';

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
 * This is short for `connect({ endpoints: [url], discover: false })`. If the connection drops, the client
 * reconnects, and its streams resume. It retries a call within `timeoutMs` wherever that is safe. A write that may
 * have been applied rejects with `OUTCOME_UNKNOWN`. See docs/guides/client.md.
 *
 * @param url `https://host:port`, `http://host:port`, or `host:port`. Without a scheme, TLS is used
 * if `tls` is set, or if a token would be sent to another machine.
 * @throws `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `UNAUTHENTICATED`, `FORBIDDEN`, `RATE_LIMITED`,
 *   `OVERLOADED`, `PROTOCOL_MISMATCH`; `PEER_REFUSED` if the peer's certificate is not trusted
 */
export function connect(url: string, options?: ConnectOptions): Promise<ClusterDatabase>;
/**
 * Connects to a cluster. The client stays with one healthy peer, and fails over to the others.
 *
 * ```ts
 * const db = await connect({ endpoints: ['db1:3001', 'db2:3001'] });
 * ```
 *
 * It follows the same rules as with one URL. See docs/guides/client.md.
 *
 * @throws the same errors as for one peer; `CLUSTER_MISMATCH` if the endpoints are in different clusters
 */
export function connect(options: EndpointOptions & ConnectOptions): Promise<ClusterDatabase>;
export function connect(...args: ConnectArguments): Promise<ClusterDatabase> {
  return openClient(detectPlatform(), ...args);
}

function detectPlatform(): ClientPlatform {
  const { process: runtime } = globalThis as { process?: Partial<NodeJS.Process> };
  // Bundlers and edge runtimes define parts of `process`.
  return runtime?.versions?.node && runtime.getBuiltinModule ? NODE_PLATFORM : BROWSER_PLATFORM;
}
