import { io } from 'socket.io-client';
import { addCache } from './cache/add-cache.ts';
import { parseCacheRules } from './cache/cache-rules.ts';
import { CallGuard } from './call-guard.ts';
import { type ClusterDatabase, type EndpointOptions, parseEndpointOptions } from './cluster/options.ts';
import { createRemoteClient } from './cluster/remote-client.ts';
import { checkOptions, type ConnectOptions, resolveUrl } from './connect-options.ts';
import { Connection } from './connection.ts';
import { createDatabase } from './create-database.ts';
import { EphemeralKeys } from './ephemeral-keys.ts';
import { Lifetime } from './lifetime.ts';
import type { ClientPlatform } from './platform/client-platform.ts';
import { checkNoCallback, refuseCallbacks } from './refuse-callbacks.ts';
import { readSubject, TokenSource } from './token-source.ts';
import { isRecord } from '../model/base/is-json.ts';

export type ConnectArguments = [
  target: string | (EndpointOptions & ConnectOptions),
  options?: ConnectOptions | undefined,
];

/** Implements `connect` for a platform. */
export async function openClient(
  platform: ClientPlatform,
  target: string | (EndpointOptions & ConnectOptions),
  options: ConnectOptions = {},
  ...rest: unknown[]
): Promise<ClusterDatabase> {
  checkNoCallback('connect', [target, options, ...rest]);
  if (isRecord(target)) {
    const { endpoints, balance, discover, zone, ...others } = { ...options, ...(target as EndpointOptions) };
    const timeoutMs = checkOptions(others, 'endpoints, balance, discover, zone, ');
    return openDatabase({ endpoints, balance, discover, zone }, others, timeoutMs, platform);
  }
  const timeoutMs = checkOptions(options);
  // `resolveUrl` rejects a target that is not a string either.
  return openDatabase(
    { endpoints: [{ url: target as string }], discover: false },
    options,
    timeoutMs,
    platform,
  );
}

async function openDatabase(
  endpoints: EndpointOptions,
  options: ConnectOptions,
  timeoutMs: number,
  platform: ClientPlatform,
): Promise<ClusterDatabase> {
  const { token, tls, failFast, onWarning } = options;
  const hasToken = token !== undefined;
  const settings = parseEndpointOptions(endpoints, (address) => resolveUrl(address, options));
  const { createConnection, firstToken = '' } = await prepareConnections(options, timeoutMs, platform);
  // The devices of users are many, and pay for each probe. Only connected endpoints can be compared, though.
  const isUserDevice = platform.isBrowser ?? readSubject(firstToken) !== undefined;
  const comparesEndpoints = endpoints.balance !== undefined || endpoints.zone !== undefined;
  const { pool, invoker, session } = createRemoteClient({
    ...settings,
    keepsOneConnection: isUserDevice && !comparesEndpoints,
    timeoutMs,
    failFast,
    onWarning,
    needsTls: hasToken || tls !== undefined,
    hasToken,
    createConnection,
  });
  await pool.open(options);
  const cacheSettings = { cache: parseCacheRules(options.cache), timeoutMs, onWarning: session.onWarning };
  const cached = await addCache(new EphemeralKeys(invoker, session.onWarning), cacheSettings);
  const guard = new CallGuard(cached, new Lifetime(undefined, session));
  const ownMethods = refuseCallbacks({ endpoints: () => Promise.resolve(pool.describe()) });
  return { ...createDatabase(guard), ...ownMethods };
}

/**
 * Returns the function that creates the connections of one client, and its first token. The connections share the
 * results of a token function.
 * @throws `UNAUTHENTICATED` if the token function fails
 */
async function prepareConnections(
  { token, tls, onWarning = console.warn }: ConnectOptions,
  timeoutMs: number,
  platform: ClientPlatform,
): Promise<{ createConnection: (url: string) => Connection; firstToken: string | undefined }> {
  const options = { timeoutMs, isLibrary: true, platform, socket: { ...(tls as object) } };
  const create = (url: string, getCredentials: () => object) =>
    new Connection(io, url, { ...options, getCredentials });
  if (typeof token !== 'function') {
    return { createConnection: (url) => create(url, () => ({ token })), firstToken: token };
  }
  const tokens = new TokenSource(token, timeoutMs, onWarning);
  return {
    createConnection: (url) => tokens.createConnection((getCredentials) => create(url, getCredentials)),
    firstToken: await tokens.open(),
  };
}
