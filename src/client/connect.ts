/**
 * `rumeur/client`: the `Database` of a remote peer, for Node.js and browsers. It contains no engine code.
 *
 * @packageDocumentation
 */
import { io } from 'socket.io-client';
import { addCache } from './cache/add-cache.js';
import { parseCacheRules } from './cache/cache-rules.js';
import { CallGuard } from './call-guard.js';
import { type ClusterDatabase, type EndpointOptions, parseEndpointOptions } from './cluster/options.js';
import { createRemoteClient } from './cluster/remote-client.js';
import { checkOptions, type ConnectOptions, resolveUrl } from './connect-options.js';
import { Connection } from './connection.js';
import { createDatabase } from './create-database.js';
import { EphemeralKeys } from './ephemeral-keys.js';
import { Lifetime } from './lifetime.js';
import { BROWSER_PLATFORM } from './platform/browser-platform.js';
import type { ClientPlatform } from './platform/client-platform.js';
import { NODE_PLATFORM } from './platform/node-platform.js';
import { checkNoCallback, refuseCallbacks } from './refuse-callbacks.js';
import { TokenSource } from './token-source.js';
import { isRecord } from '../model/base/is-json.js';

export { type ErrorBody, type ErrorCode, RumeurError } from '../model/base/errors.js';
export type { BalanceRule, ClusterDatabase, EndpointInfo, EndpointOptions } from './cluster/options.js';
export type { ConnectOptions, TlsOptions, TokenFunction } from './connect-options.js';
export type * from '../contract/database.js';
export type * from '../contract/types/options.js';
export type * from '../contract/types/locks.js';
export type * from '../contract/types/cache.js';
export type * from '../contract/types/view.js';
export type * from '../contract/types/transaction-builders.js';
export type * from '../contract/types/transactions.js';
export type * from '../contract/types/buckets.js';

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
 * Connects to a cluster, and returns a `Database` that stays with one healthy peer and fails over to the
 * others. It waits up to `timeoutMs` for one endpoint to become reachable.
 *
 * ```ts
 * const db = await connect({ endpoints: ['db1:3001', 'db2:3001'] });
 * ```
 *
 * Retries, order and streams follow the same rules as with one URL. See docs/guides/client.md.
 *
 * @throws the same errors as for one peer; `CLUSTER_MISMATCH` if the endpoints are in different clusters
 */
export function connect(options: EndpointOptions & ConnectOptions): Promise<ClusterDatabase>;
export async function connect(
  target: string | (EndpointOptions & ConnectOptions),
  options: ConnectOptions = {},
  ...rest: unknown[]
): Promise<ClusterDatabase> {
  checkNoCallback('connect', [target, options, ...rest]);
  if (isRecord(target)) {
    const { endpoints, balance, discover, zone, ...others } = { ...options, ...(target as EndpointOptions) };
    const timeoutMs = checkOptions(others, 'endpoints, balance, discover, zone, ');
    return openDatabase({ endpoints, balance, discover, zone }, others, timeoutMs);
  }
  const timeoutMs = checkOptions(options);
  // `resolveUrl` rejects a target that is not a string either.
  return openDatabase({ endpoints: [{ url: target as string }], discover: false }, options, timeoutMs);
}

async function openDatabase(
  endpoints: EndpointOptions,
  options: ConnectOptions,
  timeoutMs: number,
): Promise<ClusterDatabase> {
  const { token, tls, failFast, onWarning } = options;
  const hasToken = token !== undefined;
  const { pool, invoker, session } = createRemoteClient({
    ...parseEndpointOptions(endpoints, (address) => resolveUrl(address, options)),
    timeoutMs,
    failFast,
    onWarning,
    needsTls: hasToken || tls !== undefined,
    hasToken,
    createConnection: await prepareConnections(options, timeoutMs),
  });
  await pool.open(options);
  const cacheSettings = { cache: parseCacheRules(options.cache), timeoutMs, onWarning: session.onWarning };
  const cached = await addCache(new EphemeralKeys(invoker, session.onWarning), cacheSettings);
  const guard = new CallGuard(cached, new Lifetime(undefined, session));
  const ownMethods = refuseCallbacks({ endpoints: () => Promise.resolve(pool.describe()) });
  return { ...createDatabase(guard), ...ownMethods };
}

/**
 * Returns the function that creates the connections of one client. They share the results of a token function.
 * @throws `UNAUTHENTICATED` if the token function fails
 */
async function prepareConnections(
  { token, tls, onWarning = console.warn }: ConnectOptions,
  timeoutMs: number,
): Promise<(url: string) => Connection> {
  const options = { timeoutMs, isLibrary: true, platform: detectPlatform(), socket: { ...(tls as object) } };
  const create = (url: string, getCredentials: () => object) =>
    new Connection(io, url, { ...options, getCredentials });
  if (typeof token !== 'function') return (url) => create(url, () => ({ token }));
  const tokens = new TokenSource(token, timeoutMs, onWarning);
  await tokens.open();
  return (url) => tokens.createConnection((getCredentials) => create(url, getCredentials));
}

function detectPlatform(): ClientPlatform {
  const { process: runtime } = globalThis as { process?: Partial<NodeJS.Process> };
  // Bundlers and edge runtimes define parts of `process`.
  return runtime?.versions?.node && runtime.getBuiltinModule ? NODE_PLATFORM : BROWSER_PLATFORM;
}
