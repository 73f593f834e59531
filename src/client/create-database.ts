/// <reference lib="esnext.disposable" preserve="true" />
/** The one implementation of `Database`. `Peer` and `connect` differ only in their `Invoker`. */
import { BEFORE_CLOSE } from '../contract/before-close.ts';
import type { Admin, Bucket, Database } from '../contract/database.ts';
import { DATABASE_IDENTITY } from '../contract/database-identity.ts';
import { IDENTIFY } from '../contract/identify.ts';
import type { StandardSchema } from '../contract/types/standard-schema.ts';
import { checkOptionNames, checkString, encodeValue, parseList } from '../contract/key-value-validation.ts';
import { toToken } from '../model/base/session-token.ts';
import type { SessionState } from '../model/base/sessions/session-state.ts';
import { parseDefaults } from './bucket-defaults.ts';
import { checkSchema } from './bucket-schema.ts';
import { CallGuard } from './call-guard.ts';
import { decodeStreamValue } from './decode-stream-value.ts';
import { Lifetime } from './lifetime.ts';
import { createKeyValueStore } from './key-value-store.ts';
import { runTransaction } from './transactions/run-transaction.ts';
import { createLocks } from './locks/locks.ts';
import { refuseCallbacks } from './refuse-callbacks.ts';
import { SessionInvoker } from './sessions/session-invoker.ts';
import { createAtomicOperation } from './transactions/atomic-operation.ts';
import type { AbortOption, BucketDefaults, StreamOptions, Message } from '../contract/types/options.ts';

const toNothing = (): undefined => undefined;

export function createDatabase(guard: CallGuard): Database {
  const { invoker, lifetime } = guard;
  const { session } = lifetime;
  let closed: Promise<void> | undefined;
  const close = (): Promise<void> => {
    const pendingCalls = lifetime.close();
    closed ??= invoker.close(pendingCalls);
    return closed;
  };
  const hooks = { [BEFORE_CLOSE]: lifetime.beforeClose, [DATABASE_IDENTITY]: lifetime.root };
  const identity = { [IDENTIFY]: (options: AbortOption) => guard.call('whoami', [], options) };
  return refuseCallbacks<Database>({
    ...hooks,
    ...identity,
    ...createKeyValueStore(guard),
    ...createAdmin(guard),
    locks: refuseCallbacks(createLocks(guard)),
    atomic: () => createAtomicOperation(guard),
    transaction: (callback, options) => runTransaction(guard, callback, options),
    bucket<T>(name: string, options: BucketDefaults & { readonly schema?: StandardSchema } = {}): Bucket<T> {
      checkString(name, 'the name of a bucket');
      checkOptionNames(options, ['schema', 'acks', 'consistency']);
      const { schema } = options;
      if (schema !== undefined) checkSchema(schema);
      const defaults = parseDefaults(options);
      const bucketGuard = new CallGuard(invoker, lifetime, name, defaults);
      const store = refuseCallbacks(createKeyValueStore(bucketGuard, schema));
      return { name, defaults, ...hooks, ...store } as Bucket<T>;
    },
    buckets: (options) => guard.call('buckets', [], options),
    publish: (topic, message) =>
      guard.call('publish', () => [topic, encodeValue(message, invoker.limits)], undefined, toNothing),
    subscribe: <T>(pattern: string, options?: StreamOptions) =>
      guard.stream('subscribe', [pattern], options, ({ topic, message, from }): Message<T> => ({
        topic,
        message: decodeStreamValue(message) as T,
        from: { ...from },
      })),
    // A `Peer` is not a session, and replaces this method.
    sessionToken: () => (session ? issueToken(session.state, lifetime) : ''),
    session(token) {
      const child = new SessionInvoker(invoker, token);
      const childLifetime = new Lifetime(lifetime, child);
      return createDatabase(new CallGuard(child, childLifetime));
    },
    resetSession: () => session?.reset(),
    cacheStats: () => invoker.cacheStats?.() ?? [],
    close,
    [Symbol.asyncDispose]: close,
  });
}

function issueToken(state: SessionState, { onWarning }: Lifetime): string {
  return toToken(state, (warning) => {
    state.hasDroppedWrites = true;
    onWarning(warning);
  });
}

const createAdmin = (guard: CallGuard): Admin => ({
  status: (options) => guard.call('status', [], options),
  createBucket: (name, options) => guard.call('createBucket', [name], options),
  showBucket: (name, options) => guard.call('showBucket', [name], options),
  updateBucket: (name, options) => guard.call('updateBucket', [name], options),
  deleteBucket: (name, options) => guard.call('deleteBucket', [name], options),
  retainChanges: (consumer, options) => guard.call('retainChanges', [consumer], options),
  getPeers: (options) => guard.call('getPeers', [], options),
  addPeer: (url, options) => guard.call('addPeer', [url], options, ({ value }) => value ?? undefined),
  removePeer: (peer, options) => guard.call('removePeer', [peer], options),
  invite: (options) => guard.call('invite', [], options),
  invitations: (options) => guard.call('invitations', [], options),
  revokeInvitation: (id, options) => guard.call('revokeInvitation', [id], options),
  join: (invitation, options) => guard.call('join', [invitation], options),
  createToken: (name, options) => guard.call('createToken', [name], options),
  tokens: (options) => guard.call('tokens', [], options),
  revokeToken: (nameOrId, options) => guard.call('revokeToken', [nameOrId], options),
  voters: (options) => guard.call('voters', [], options),
  setVoters: (peers, options) => guard.call('setVoters', () => [parseList(peers, 'peers')], options),
  recoverQuorum: (options) => guard.call('recoverQuorum', [], options),
  checkSync: (options) => guard.call('checkSync', [], options),
  verify: (options) => guard.call('verify', [], options),
  compact: (options) => guard.call('compact', [], options),
  clusterStatus: (options) => guard.call('clusterStatus', [], options),
  trace: (version, options) => guard.call('trace', [version], options),
  recentMetrics: (options) => guard.call('recentMetrics', [], options),
});
