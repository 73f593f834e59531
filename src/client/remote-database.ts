/**
 * The parts that the client of one peer and the cluster client share. Both import them, so that a bundler
 * puts nearly all eager code into one chunk, which compresses better than two.
 */
import { io } from 'socket.io-client';
import { LIBRARY_HANDSHAKE, LIMITS_EVENT } from '../contract/client-handshake.js';
import type { Database } from '../contract/database.js';
import type { Invoker } from '../contract/invoker.js';
import { RumeurError } from '../model/base/errors.js';
import { CallGuard, Lifetime } from './call-guard.js';
import { checkOptions, type ConnectOptions, resolveUrl } from './connect-options.js';
import { Connection } from './connection.js';
import { createDatabase, type LazyFeatures } from './create-database.js';
import { EphemeralKeys } from './ephemeral-keys.js';
import type { ClientPlatform } from './platform/client-platform.js';
import { RemoteInvoker } from './remote-invoker.js';
import { PlainSession } from './sessions/plain-session.js';
import type { TokenSource } from './token-source.js';

export function toDatabase(invoker: Invoker, session: PlainSession, features: LazyFeatures): Database {
  const withEphemeralKeys = new EphemeralKeys(invoker, session.onWarning);
  const lifetime = new Lifetime(undefined, session);
  return createDatabase(new CallGuard(withEphemeralKeys, lifetime), features);
}

const BROWSER_PLATFORM: ClientPlatform = {
  async explainFailure(url, failure) {
    // Copy these now, because Engine.IO resets its XMLHttpRequest while the import is pending.
    const { status = 0, responseText = '' } = failure.context ?? {};
    return (await import('./platform/on-demand.js')).explainBrowserFailure(url, status, responseText);
  },
};

async function loadPlatform(): Promise<ClientPlatform> {
  const { process: runtime } = globalThis as { process?: Partial<NodeJS.Process> };
  // Bundlers and edge runtimes define parts of `process`.
  if (!runtime?.versions?.node || !runtime.getBuiltinModule) return BROWSER_PLATFORM;
  return (await import('./platform/on-demand.js')).NODE_PLATFORM;
}

type CheckedOptions = ConnectOptions & { readonly timeoutMs: number };

/** Creates every connection of the library, to a single peer and to each endpoint of a cluster. */
export function createConnection(
  url: string,
  { token, tls, timeoutMs }: CheckedOptions,
  handshake: object,
  session: PlainSession,
): Connection {
  const connection = new Connection(io, url, {
    timeoutMs,
    readyEvent: LIMITS_EVENT,
    platform: loadPlatform(),
    socket: { auth: { ...handshake, token, timeoutMs }, ...(tls as object | undefined) },
  });
  session.attach(connection);
  return connection;
}

/**
 * Returns the function that creates the connections of one client. They share the results of a token function.
 * @throws `UNAUTHENTICATED` if the token function fails
 */
export async function prepareConnections(
  options: CheckedOptions,
  handshake: object,
  session: PlainSession,
): Promise<(url: string) => Connection> {
  const { token, timeoutMs } = options;
  let tokens: TokenSource | undefined;
  if (typeof token === 'function') {
    const loaded = await import('./token-source.js');
    tokens = new loaded.TokenSource(token, timeoutMs, session.onWarning, RumeurError);
    await tokens.open();
  }
  return (url) => {
    const connection = createConnection(url, options, handshake, session);
    tokens?.attach(connection);
    return connection;
  };
}

/** Connects to a single peer. */
export async function connectPeer(
  address: string,
  options: ConnectOptions,
  features: LazyFeatures,
): Promise<Database> {
  const timeoutMs = checkOptions(options);
  const url = resolveUrl(address, options);
  const session = new PlainSession(timeoutMs, options.onWarning);
  const connectTo = await prepareConnections({ ...options, timeoutMs }, LIBRARY_HANDSHAKE, session);
  const invoker = new RemoteInvoker(connectTo(url), timeoutMs, session);
  if (options.waitForReady === false) await invoker.open();
  else await invoker.openWhenReady();
  return toDatabase(invoker, session, features);
}
