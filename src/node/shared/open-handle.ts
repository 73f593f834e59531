/**
 * Lets all `openShared` calls of a process use one client. Each call returns a handle: a `Database` with its own
 * streams and locks. The last handle that closes also closes the client.
 *
 * A hot reload or a second bundle loads another copy of this module. The table of
 * clients therefore lives on `globalThis`, and a client may come from another copy.
 */
import process from 'node:process';
import { getCopyRule } from '../../config/copy-rule.ts';
import { CallGuard } from '../../client/call-guard.ts';
import { Lifetime } from '../../client/lifetime.ts';
import { checkOptions } from '../../client/connect-options.ts';
import type { ConfigInput } from '../../config/config.ts';
import type { Invoker } from '../../contract/invoker.ts';
import { incrementCount } from '../../model/base/collections.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { VERSION } from '../../model/base/package-version.ts';
import { createDatabase } from '../../client/create-database.ts';
import type { OpenSharedOptions, SharedDatabase } from '../../contract/types/open-shared-options.ts';
import { openSharedClient, type SharedClient, type SharedClientOptions } from './shared-client.ts';
import { type ConfigDigest, digestConfig, findMismatch, loadSharedConfig } from './shared-config.ts';
import { SharedDirectory } from './shared-directory.ts';
import { checkOptionNames } from '../../contract/key-value-validation.ts';
import { parseCacheRules } from '../../client/cache/cache-rules.ts';
import type { EmbeddedConfig } from '../embedded-config.ts';
import { createPeerWaits } from '../create-peer-waits.ts';
import { checkDataDir } from '../../storage/open-store.ts';

/** Two versions of the package share a peer as two processes do. */
const CLIENTS = Symbol.for(`rumeur.sharedClients@${VERSION}`);

type WarningListener = (error: RumeurError) => void;

interface ClientEntry {
  readonly config: ConfigDigest;
  readonly client: Promise<SharedClient>;
  /** The parent of the handles' lifetimes, through which they share the loads of `getOrSet`. */
  readonly lifetime: Lifetime;
  /** The number of open handles that use each listener. The client closes when the map is empty. */
  readonly handles: Map<WarningListener, number>;
}

/** Implements `openShared`. @param clients the open clients of this process */
export async function openHandle(
  input: string | ConfigInput,
  options: OpenSharedOptions,
  clients = getProcessClients(),
): Promise<SharedDatabase> {
  const { onWarning, ...settings } = parseOptions(options);
  const config = await loadSharedConfig(input);
  await checkDataDir(config.dataDir, getCopyRule(config));
  const directoryId = await new SharedDirectory(config.dataDir).ensure();
  // These options are properties of the client.
  const key = `${directoryId} ${JSON.stringify(settings)}`;
  const entry = clients.getOrInsertComputed(key, () => createEntry(config, settings));
  const mismatch = findMismatch(digestConfig(config), entry.config, process.pid);
  if (mismatch) throw mismatch;

  incrementCount(entry.handles, onWarning, 1);
  const release = async (): Promise<void> => {
    incrementCount(entry.handles, onWarning, -1);
    if (entry.handles.size > 0) return;
    clients.delete(key);
    const client = await entry.client.catch(() => undefined);
    // The calls of other handles may still be pending too.
    await client?.close(entry.lifetime.close());
  };
  try {
    const { invoker, session } = await entry.client;
    const lifetime = new Lifetime(entry.lifetime, session);
    const handleInvoker = createHandleInvoker(invoker, release);
    const guard = new CallGuard(handleInvoker, lifetime);
    const db = createDatabase(guard);
    const waits = createPeerWaits(
      guard,
      async (_timeoutMs, signal) => (await db.status({ signal })).notReady,
    );
    return { ...db, ...waits };
  } catch (error) {
    await release();
    return rethrowAsOwn(error);
  }
}

function getProcessClients(): Map<string, ClientEntry> {
  const globals = globalThis as Record<symbol, Map<string, ClientEntry> | undefined>;
  const clients = globals[CLIENTS] ?? new Map<string, ClientEntry>();
  globals[CLIENTS] = clients;
  return clients;
}

function parseOptions(options: OpenSharedOptions) {
  checkOptionNames(options, ['timeoutMs', 'canOwn', 'failFast', 'cache', 'onWarning']);
  const { timeoutMs, canOwn = true, failFast = false, cache, onWarning = console.warn } = options;
  if (typeof canOwn !== 'boolean') {
    throw invalidArgument('option "canOwn" must be true or false');
  }
  const effectiveTimeoutMs = checkOptions({ timeoutMs, failFast, onWarning });
  return { timeoutMs: effectiveTimeoutMs, canOwn, failFast, cache: parseCacheRules(cache), onWarning };
}

function createEntry(config: EmbeddedConfig, settings: Omit<SharedClientOptions, 'onWarning'>): ClientEntry {
  const handles = new Map<WarningListener, number>();
  const warn: WarningListener = (error) => {
    // A listener that throws must not end the election.
    for (const listener of handles.keys()) queueMicrotask(() => listener(error));
  };
  return {
    config: digestConfig(config),
    client: openSharedClient(config, { ...settings, onWarning: warn }),
    lifetime: new Lifetime(),
    handles,
  };
}

function createHandleInvoker(shared: Invoker, release: () => Promise<void>): Invoker {
  return {
    get limits() {
      return shared.limits;
    },
    cacheStats: shared.cacheStats,
    async call(...args) {
      try {
        return await shared.call(...args);
      } catch (error) {
        return rethrowAsOwn(error);
      }
    },
    stream(...args) {
      try {
        const source = shared.stream(...args);
        return {
          started: Promise.resolve(source.started).then((error) => error && toOwnError(error)),
          next: () => source.next().catch(rethrowAsOwn),
          return: () => source.return(),
          end: () => source.end(),
        };
      } catch (error) {
        return rethrowAsOwn(error);
      }
    },
    async close(pendingCalls) {
      await release().catch(rethrowAsOwn);
      await pendingCalls;
    },
  };
}

/** Converts the `RumeurError` of another copy of the package, so that `instanceof` works for the caller. */
function toOwnError<E>(thrown: E): E | RumeurError {
  if (thrown instanceof RumeurError) return thrown;
  const { name, code, message, hint, details } = Object(thrown) as RumeurError;
  if (name !== 'RumeurError') return thrown;
  return new RumeurError(code, message, { ...(hint !== undefined && { hint }), details, cause: thrown });
}

function rethrowAsOwn(thrown: unknown): never {
  throw toOwnError(thrown);
}
