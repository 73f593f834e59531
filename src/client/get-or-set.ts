/**
 * `getOrSet`: a read-through cache in which concurrent callers share one load.
 *
 * A load takes a lease, so the peer rejects its result if the key was written or deleted meanwhile. Each method
 * that deletes also calls `discardLoads`, so that a later caller does not wait for a stale load.
 */
import { unlessAborted } from '../plumbing/async/abort.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { GetOrSetOptions, Loader } from '../contract/types/options.ts';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../model/base/ids.ts';
import { hashText } from '../model/base/session-token.ts';
import { toValueText } from '../model/base/stored-value.ts';
import { selectRows } from './sessions/select-rows.ts';
import { restateError } from './restate-error.ts';
import { CallGuard } from './call-guard.ts';
import { requestLock } from './locks/request-lock.ts';
import { type Load, LOADS } from './running-loads.ts';
import type { KeyValueStore } from '../contract/database.ts';
import type { ReplyOf } from '../contract/operations/operation-map.ts';

type Encode = (key: string, value: unknown) => MaybePromise<readonly [key: string, text: string]>;

type JoinLoad = (
  key: string,
  loader: Loader<unknown>,
  options: GetOrSetOptions,
  hasWaited?: boolean,
) => Promise<string | undefined>;

const GET_OR_SET = {
  usage: 'getOrSet(key, loader, options?)',
  options: ['bucket', 'ttlMs', 'tags', 'lockBucket'],
};

const toText = ({ found, value }: ReplyOf<'get', 'stored'>) => (found ? toValueText(value) : undefined);
const toFirstText = ({ value: rows }: ReplyOf<'getMany', 'stored'>) => rows[0]?.value;

/** `encode` and `decode` convert between the values of a bucket and their stored text. */
export function createGetOrSet(
  guard: CallGuard,
  encode: Encode,
  decode: (key: string, text: string) => unknown,
): KeyValueStore['getOrSet'] {
  const joinLoad = createJoinLoad(guard, encode);
  return async <T>(key: string, loader: Loader<T>, options: GetOrSetOptions = {}): Promise<T> => {
    if (typeof loader !== 'function') {
      throw invalidArgument('the loader must be a function');
    }
    // This read also validates the key and rejects unknown options.
    const readOptions = { ...options, ttlMs: undefined, tags: undefined, lockBucket: undefined };
    let cached: string | undefined;
    try {
      cached = await guard.call('get', [key], readOptions, toText);
    } catch (error) {
      throw restateError(error, GET_OR_SET);
    }
    const text = cached ?? (await joinLoad(key, loader, options));
    return (text && decode(key, text)) as T;
  };
}

/** Returns a function that waits for the running load of a key, and starts one if there is none. */
function createJoinLoad(guard: CallGuard, encode: Encode): JoinLoad {
  const joinLoad: JoinLoad = async (key, loader, options, hasWaited) => {
    const { signal, ttlMs, tags, lockBucket, bucket = guard.bucket ?? DEFAULT_BUCKET } = options;
    const id = `${bucket}/${key}`;
    const lifetime = guard.lifetime.root;
    const loads = LOADS.get(lifetime) ?? new Map<string, Load>();
    const { session } = guard.lifetime;
    const load = loads.get(id) ?? { tags, session, controller: new AbortController(), waiters: 0 };
    loads.set(id, load);
    LOADS.set(lifetime, loads);

    // The load must continue if the session that started it is closed.
    const shared = new CallGuard(guard.invoker, lifetime, undefined, guard.defaults);
    const isCurrent = (): boolean => loads.get(id) === load;
    const forget = (): void => {
      if (isCurrent()) loads.delete(id);
    };
    const consistency = lockBucket === bucket ? 'linearizable' : undefined;
    // `getMany` bypasses the client-side cache, which may not know yet that another process has stored the key.
    const read = () =>
      shared.call('getMany', [[key]], { bucket, consistency, signal: load.controller.signal }, toFirstText);
    const loadAndStore = async (): Promise<string | undefined> => {
      const lease = shared.call('lease', [key], { bucket, tags });
      // A refused lease matters only if there is a value to store.
      await Promise.allSettled([lease]);
      const value = await loader({ signal: load.controller.signal });
      const [, text] = value === undefined ? [] : await encode(key, value);
      try {
        if (text && isCurrent()) {
          const granted = await lease;
          await shared.call('set', [key, text], { bucket, ttlMs, tags, ...granted });
        }
        return text;
      } catch (error) {
        if ((error as RumeurError).code !== 'PRECONDITION_FAILED') throw error;
        return (await read()) ?? text;
      }
    };
    // Read again, because another load may have finished since the caller's read.
    const fill = async () => (await read()) ?? loadAndStore();
    const fillUnderLock = () => {
      // A key can be too long for a lock name, so use its hash. Keys with the same hash load in turn.
      const name = `getOrSet:${hashText(id)}`;
      const lockOptions = { bucket: lockBucket, signal: load.controller.signal };
      return requestLock(shared, name, lockOptions, fill) as ReturnType<typeof fill>;
    };
    const run = lockBucket === undefined ? fill : fillUnderLock;
    const start = () => {
      load.text ??= run().finally(forget);
      return load.text;
    };

    // A load that was already running may have missed a delete that this call must see. The call then waits for
    // that load, ignores its result and joins the next one, with `hasWaited` set. On the first attempt, the
    // load is new only if it has no `text` yet.
    const startedAfterCall = hasWaited ?? !load.text;
    load.waiters++;
    try {
      const text = await (signal ? unlessAborted(signal, start) : start());
      await extendSession(guard, load, key, bucket);
      if (startedAfterCall) return text;
    } finally {
      load.waiters--;
      if (load.waiters === 0 && signal?.aborted) {
        forget();
        load.controller.abort(signal.reason);
      }
    }
    return joinLoad(key, loader, options, /* hasWaited */ true);
  };

  return joinLoad;
}

/** Makes a session depend on the result of a load that it has only joined. */
async function extendSession({ invoker, lifetime }: CallGuard, load: Load, key: string, bucket: string) {
  const { session } = lifetime;
  if (!session || session === load.session) return;
  const source = load.session?.state;
  if (source) {
    const rows = selectRows(source.rows.values(), { name: 'get', args: [key], options: { bucket } });
    session.state.add(source, rows);
  } else {
    // An embedded peer has no session, but a read reaches the copy that its load has used.
    await invoker.call('get', [key], { bucket });
  }
}
