/**
 * `rumeur/client`: the `Database` of a remote peer, for Node.js and browsers. It contains no engine code.
 *
 * @packageDocumentation
 */
import type { Database } from '../contract/database.js';
import { LIBRARY_HANDSHAKE, parsePeerUrl } from '../contract/client-handshake.js';
import { checkString } from '../contract/key-value-validation.js';
import { RumeurError } from '../model/base/errors.js';
import type { ClusterDatabase, EndpointOptions } from './cluster/options.js';
import { isRecord } from './connection-errors.js';
import type * as OnDemand from './on-demand.js';
import { createConnection, toDatabase } from './remote-database.js';
import { RemoteInvoker } from './remote-invoker.js';

export { type ErrorBody, type ErrorCode, RumeurError } from '../model/base/errors.js';
export type { BalanceRule, ClusterDatabase, EndpointInfo, EndpointOptions } from './cluster/options.js';
export type * from '../contract/database.js';
export type * from '../contract/types/options.js';
export type * from '../contract/types/locks.js';
export type * from '../contract/types/transaction-builders.js';
export type * from '../contract/types/transactions.js';
export type * from '../contract/types/buckets.js';

const DEFAULT_TIMEOUT_MS = 10_000;
const TLS_FIELDS = ['ca', 'cert', 'key', 'agent'];
const LOOPBACK = /^http:\/\/(localhost|127(\.\d+){3}|\[::1\]):/;

const loadOnDemand = (): Promise<typeof OnDemand> => import('./on-demand.js');

/** The options of `connect`. */
export interface ConnectOptions {
  /**
   * A token from `createToken`, for a secure peer. The client sends it only if the connection uses TLS or the
   * peer is on the same machine.
   */
  readonly token?: string | undefined;
  /** TLS settings, in Node.js only. A browser uses its own trusted certificates. */
  readonly tls?: TlsOptions | undefined;
  /**
   * Time limit for connecting and for each reply, in milliseconds. Default 10,000. If a call has its own
   * `timeoutMs` option, that time is added to this limit. There is no limit for calls whose duration grows
   * with the amount of data, such as `clear` and `verify`.
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * Certificates for verifying a secure peer, and for authenticating the client to a proxy. All values are in
 * PEM format.
 */
export interface TlsOptions {
  /** The peer's certificate (`rumeur <config> fingerprint --pem`) or its CA. Default: the CAs of Node.js. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[];
  /** A client certificate. */
  readonly cert?: string | Uint8Array;
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array;
  /** An `https.Agent` that verifies the peer instead of `ca`. `trustFingerprint` from `rumeur/tls` sets it. */
  readonly agent?: object;
}

/**
 * Connects to a peer, and returns a `Database` with the same methods, results and errors as an embedded
 * `Peer`.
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
 * Connects to a cluster, and returns a `Database` that spreads its calls over the peers and fails over between
 * them. It resolves if at least one endpoint is reachable.
 *
 * ```ts
 * const db = await connect({ endpoints: ['db1:3001', 'db2:3001'] });
 * ```
 *
 * The client retries a call within `timeoutMs` wherever that is safe. A write that may have been applied
 * rejects with `OUTCOME_UNKNOWN`. Streams resume at another peer. See docs/guides/failover.md.
 *
 * @throws the same errors as for one peer; `CLUSTER_MISMATCH` if the endpoints are in different clusters
 */
export function connect(options: EndpointOptions & ConnectOptions): Promise<ClusterDatabase>;
export async function connect(
  target: string | (EndpointOptions & ConnectOptions),
  given: ConnectOptions = {},
): Promise<Database> {
  if (typeof target === 'string' || !isRecord(target)) {
    const timeoutMs = checkOptions(given);
    const connection = createConnection(
      resolveUrl(target as string, given),
      { ...given, timeoutMs },
      LIBRARY_HANDSHAKE,
    );
    const invoker = new RemoteInvoker(connection, timeoutMs);
    await invoker.open();
    return toDatabase(invoker, loadOnDemand);
  }
  const { endpoints, balance, discover, zone, ...options } = { ...given, ...target };
  const timeoutMs = checkOptions(options, 'endpoints, balance, discover, zone, ');
  const { connectCluster } = await loadOnDemand();
  return connectCluster(
    { endpoints, balance, discover, zone },
    {
      timeoutMs,
      needsTls: options.token !== undefined || options.tls !== undefined,
      resolveUrl: (address) => resolveUrl(address, options),
      credentials: options,
    },
  );
}

/**
 * Returns the time limit.
 * @param others the names of further valid options, for the hint
 * @throws `ARGUMENT_INVALID`
 */
function checkOptions(
  { token, tls, timeoutMs = DEFAULT_TIMEOUT_MS, ...unknown }: ConnectOptions,
  others = '',
): number {
  const name = Object.keys(unknown)[0] ?? Object.keys(tls ?? {}).find((field) => !TLS_FIELDS.includes(field));
  if (name !== undefined)
    throw invalid(`unknown option "${name}"`, `valid options: ${others}token, tls, timeoutMs`);
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs >= 2 ** 31)
    throw invalid('option "timeoutMs" must be a positive integer', 'specify it in milliseconds');
  if (token !== undefined) checkString(token, 'a token');
  return timeoutMs;
}

function resolveUrl(given: string, { token, tls }: ConnectOptions): string {
  checkString(given, 'the URL of a peer');
  // Strip a trailing `/rumeur`. A peer on a shared HTTP server serves its console and API under that path, so
  // users often include it in the URL.
  const url = parsePeerUrl(given.replace(/(?<=[^/])\/rumeur\/?$/, ''));
  const needsTls = tls !== undefined || (token !== undefined && !LOOPBACK.test(url));
  if (!needsTls || url.startsWith('https:')) return url;
  if (!given.includes('://')) return url.replace('http:', 'https:');
  throw invalid(
    `${url} is not encrypted, but the "token" or "tls" option was given`,
    'use https:// on the same port',
  );
}

const invalid = (message: string, hint: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint });
