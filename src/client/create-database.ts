/// <reference lib="esnext.disposable" preserve="true" />
/** The one implementation of `Database`. `Peer` and `connect` differ only in their `Invoker`. */
import type { Admin, Bucket, Database } from '../contract/database.js';
import type { CallKind } from '../contract/invoker.js';
import type { StandardSchema } from '../contract/types/standard-schema.js';
import { checkString, decodeValue, encodeValue, parseList } from '../contract/key-value-validation.js';
import { toToken } from '../model/base/session-token.js';
import type { SessionState } from '../model/base/sessions/session-state.js';
import { checkSchema } from './bucket-schema.js';
import { CallGuard, Lifetime, LONG_READ, LONG_WRITE, READ, WRITE } from './call-guard.js';
import { createKeyValueStore } from './key-value-store.js';
import { createLocks, type LockRequester } from './locks/locks.js';
import { SessionInvoker } from './sessions/session-invoker.js';
import { createAtomicOperation } from './transactions/atomic-operation.js';
import type { runTransaction } from './transactions/run-transaction.js';
import type { StreamOptions, Message } from '../contract/types/options.js';

const PUBLISH: CallKind = { ...WRITE, isPinned: true };

const toNothing = (): undefined => undefined;

/** The code that a client may load on first use. The caller chooses the chunk that a bundler puts it in. */
export interface LazyFeatures {
  readonly runTransaction: typeof runTransaction;
  readonly requestLock: LockRequester;
}

export function createDatabase(guard: CallGuard, features: LazyFeatures): Database {
  const { invoker, lifetime } = guard;
  const { session } = lifetime;
  const { requestLock } = features;
  const close = (): Promise<void> => {
    lifetime.close();
    return invoker.close();
  };
  return {
    ...createKeyValueStore(guard, requestLock),
    ...createAdmin(guard),
    locks: createLocks(guard, requestLock),
    atomic: () => createAtomicOperation(guard),
    transaction: async (callback, options) => features.runTransaction(guard, callback, options),
    bucket<T>(name: string, { schema }: { readonly schema?: StandardSchema } = {}): Bucket<T> {
      checkString(name, 'the name of a bucket');
      if (schema !== undefined) checkSchema(schema);
      const bucketGuard = new CallGuard(invoker, lifetime, name);
      return { name, ...createKeyValueStore(bucketGuard, requestLock, schema) } as Bucket<T>;
    },
    buckets: (options) => guard.call(READ, 'buckets', [], options),
    publish: (topic, message) =>
      guard.call(
        PUBLISH,
        'publish',
        () => [topic, encodeValue(message, invoker.limits)],
        undefined,
        toNothing,
      ),
    subscribe: <T>(pattern: string, options?: StreamOptions) =>
      guard.stream('subscribe', [pattern], options, (item): Message<T> => ({
        ...item,
        message: decodeValue(item.message) as T,
      })),
    // A `Peer` is not a session, and replaces this method.
    sessionToken: () => (session ? issueToken(session.state, lifetime) : ''),
    session(token) {
      const child = new SessionInvoker(invoker, token);
      const childLifetime = new Lifetime(lifetime, child);
      return createDatabase(new CallGuard(child, childLifetime), features);
    },
    resetSession: () => session?.reset(),
    close,
    [Symbol.asyncDispose]: close,
  };
}

function issueToken(state: SessionState, { onWarning }: Lifetime): string {
  return toToken(state, (warning) => {
    state.hasDroppedWrites = true;
    onWarning(warning);
  });
}

const createAdmin = (guard: CallGuard): Admin => ({
  status: (options) => guard.call(READ, 'status', [], options),
  createBucket: (name, options) => guard.call(LONG_WRITE, 'createBucket', [name], options),
  showBucket: (name, options) => guard.call(READ, 'showBucket', [name], options),
  updateBucket: (name, options) => guard.call(WRITE, 'updateBucket', [name], options),
  deleteBucket: (name, options) => guard.call(WRITE, 'deleteBucket', [name], options),
  retainChanges: (consumer, options) => guard.call(WRITE, 'retainChanges', [consumer], options),
  getPeers: (options) => guard.call(READ, 'getPeers', [], options),
  addPeer: (url, options) => guard.call(WRITE, 'addPeer', [url], options, ({ value }) => value ?? undefined),
  removePeer: (peer, options) => guard.call(WRITE, 'removePeer', [peer], options),
  invite: (options) => guard.call(WRITE, 'invite', [], options),
  join: (invitation, options) => guard.call(LONG_WRITE, 'join', [invitation], options),
  createToken: (name, options) => guard.call(WRITE, 'createToken', [name], options),
  tokens: (options) => guard.call(READ, 'tokens', [], options),
  revokeToken: (nameOrId, options) => guard.call(WRITE, 'revokeToken', [nameOrId], options),
  voters: (options) => guard.call(READ, 'voters', [], options),
  setVoters: (peers, options) =>
    guard.call(LONG_WRITE, 'setVoters', () => [parseList(peers, 'peers')], options),
  recoverQuorum: (options) => guard.call(LONG_WRITE, 'recoverQuorum', [], options),
  checkSync: (options) => guard.call(LONG_READ, 'checkSync', [], options),
  verify: (options) => guard.call(LONG_READ, 'verify', [], options),
  clusterStatus: (options) => guard.call(READ, 'clusterStatus', [], options),
  trace: (version, options) => guard.call(READ, 'trace', [version], options),
  recentMetrics: (options) => guard.call(READ, 'recentMetrics', [], options),
});
