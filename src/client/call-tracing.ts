/**
 * Publishes the application's calls on the tracing channel `rumeur:call`. See docs/guides/monitoring.md.
 *
 * Apply `traceCalls` once, to the object that the application receives. Retries, pages, forwarded requests and
 * the peer's own work happen below that object, so each call is published once. Browsers never load this module.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import type { AsyncStream, Database, KeyValueStore } from '../contract/database.ts';
import type { ListingName, OperationName } from '../contract/operations/operation-map.ts';
import { findTraits } from '../contract/operations/operation-table.ts';
import { RumeurError } from '../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../model/base/ids.ts';
import { ensureTraceContext, type PeerListener, type ServingPeer } from './serving-peer.ts';

/** The message of the tracing channel `rumeur:call`. It never contains a key, a value or a result. */
export interface TracedCall {
  /** The name of the method, such as `get`, `locks.request` or `atomic.commit`. */
  readonly operation: string;
  /** The bucket of a key-value call. Other calls have none. */
  readonly bucket: string | undefined;
  /** The peer that received the call's latest request. Absent at the start, and if the call needed no peer. */
  readonly peer?: ServingPeer;
  /** Set if the call has failed. `code` is the code of a `RumeurError`, or the name of any other error. */
  readonly error?: Error & { readonly code: string };
}

type Method = (...args: unknown[]) => unknown;

const channel = tracingChannel<TracedCall>('rumeur:call');

/** The key-value methods that are not operations. Each has the parameters of the operation that it names here. */
const COMPOSED_METHODS: Readonly<Record<string, OperationName>> = {
  siblings: 'entry',
  getOrSet: 'set',
  take: 'delete',
} as const satisfies Record<Exclude<keyof KeyValueStore, OperationName | SynchronousMethod>, OperationName>;

type AsyncMethod = (...args: never) => Promise<unknown>;

type MethodName = Exclude<keyof Database, 'locks'>;
/** Keeps the names of the methods of `Database` that do not return a promise. */
type SynchronousMethod = keyof {
  [Name in MethodName as Database[Name] extends AsyncMethod ? never : Name]: true;
};

/**
 * The methods that are not traced as a promise. A `factory` returns an object with further methods. The
 * compiler requires an entry for each method of `Database` that returns no promise, except for the scans.
 */
const METHOD_KINDS: Readonly<Record<string, 'factory' | 'untraced'>> = {
  atomic: 'factory',
  bucket: 'factory',
  session: 'factory',
  watch: 'untraced',
  changes: 'untraced',
  view: 'untraced',
  cacheStats: 'untraced',
  subscribe: 'untraced',
  backup: 'untraced',
  sessionToken: 'untraced',
  resetSession: 'untraced',
  endpoints: 'untraced',
  close: 'untraced',
} as const satisfies Record<
  Exclude<SynchronousMethod, ListingName> | 'backup' | 'endpoints' | 'close',
  string
>;

/**
 * Replaces the methods of a database, a bucket or a snapshot with traced ones, and returns the same object.
 * @param bucket the bucket of the key-value calls whose options name none
 */
export function traceCalls<T extends object>(target: T, bucket: string = DEFAULT_BUCKET): T {
  const properties = target as Record<string, unknown>;
  for (const name in properties) {
    const property = properties[name];
    if (typeof property === 'function') properties[name] = traceMethod(name, property as Method, bucket);
    else if (name === 'locks') traceLocks(property as Record<string, Method>);
  }
  return target;
}

function traceLocks(locks: Record<string, Method>): void {
  for (const [name, method] of Object.entries(locks)) locks[name] = traceMethod(`locks.${name}`, method);
}

function traceMethod(operation: string, method: Method, bucket?: string): Method {
  const kind = METHOD_KINDS[operation];
  if (kind === 'untraced') return method;
  if (kind === 'factory') return (...args) => traceChild(method(...args) as Child);
  const { optionsAt, isScan } = findTraits(COMPOSED_METHODS[operation] ?? operation) ?? {};
  // The closures are outside the method, so that a call that is not traced allocates none.
  const callTraced = (args: unknown[]): unknown => {
    const run = (): unknown => method(...args);
    // Take the options by position, because a stored value can look like options.
    const call = {
      operation,
      bucket: optionsAt === undefined ? undefined : findBucket(args[optionsAt], bucket),
    };
    return isScan ? traceScan(call, recordPeer(call, run) as AsyncStream<unknown>) : tracePromise(call, run);
  };
  return (...args) => (channel.hasSubscribers ? callTraced(args) : method(...args));
}

/** Runs a step of a call, and sets `call.peer` at each of its requests. */
function recordPeer<T>(call: TracedCall, step: () => T): T {
  const context = ensureTraceContext(() => new AsyncLocalStorage<PeerListener>());
  return context.run((peer) => Object.assign(call, { peer }), step);
}

/** A bucket has a `name`, an atomic operation has `commit`, and a session has neither. */
interface Child {
  readonly name?: string;
  commit?: Method;
}

function traceChild(child: Child): Child {
  if (child.commit === undefined) return traceCalls(child, child.name);
  child.commit = traceMethod('atomic.commit', child.commit);
  return child;
}

function findBucket(options: unknown, fallback?: string): string | undefined {
  const { bucket } = Object(options) as { bucket?: unknown };
  return typeof bucket === 'string' ? bucket : fallback;
}

/** Node.js publishes the outcome of a traced promise, so trace one with no result and a redacted error. */
async function tracePromise(call: TracedCall, run: () => unknown): Promise<unknown> {
  let result: unknown;
  let failure: unknown;
  const runRedacted = async (): Promise<void> => {
    try {
      result = await recordPeer(call, run);
    } catch (error) {
      failure = error;
      throw redactError(call, error);
    }
  };
  try {
    await channel.tracePromise(runRedacted, call);
    return result;
  } catch {
    // The channel rejects with the redacted error, but the caller must receive the original one.
    throw failure;
  }
}

/** Keeps only the code, because a message or a cause can quote a key or a value. */
function redactError({ operation }: TracedCall, error: unknown): Error {
  const { name = 'Error' } = Object(error) as Partial<Error>;
  const code = error instanceof RumeurError ? error.code : name;
  return Object.assign(new Error(`${operation} failed with ${code}`), { code });
}

/** A scan is one call, which lasts until the stream ends, fails or is closed. */
function traceScan(call: TracedCall, stream: AsyncStream<unknown>): AsyncStream<unknown> {
  const original = { ...stream };
  const observe = (finish: (value?: unknown) => void, fail: (error: unknown) => void): void => {
    stream.next = async () => {
      try {
        const result = await recordPeer(call, () => original.next());
        if (result.done === true) finish();
        return result;
      } catch (error) {
        fail(error);
        throw error;
      }
    };
    stream.return = () => original.return().finally(finish);
    stream[Symbol.asyncDispose] = () => original[Symbol.asyncDispose]().finally(finish);
  };
  // The caller receives the error from `next`.
  tracePromise(call, () => new Promise(observe)).catch(() => undefined);
  return stream;
}
