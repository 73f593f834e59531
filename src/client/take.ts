import type { KeyValueStore } from '../contract/database.ts';
import { checkOptionNames } from '../contract/key-value-validation.ts';
import type { BucketOption } from '../contract/types/options.ts';
import { RumeurError } from '../model/base/errors.ts';
import { type CallGuard, COMPOSED_STEP } from './call-guard.ts';
import { listCallKeys } from '../contract/operations/call-keys.ts';
import type { Lifetime } from './lifetime.ts';

/** A key that other callers keep overwriting must not hold a call forever. */
const MAX_TAKE_ATTEMPTS = 100;

/** The pending deletes of each client, by version and key. They never reject. */
const DELETES = new WeakMap<Lifetime, Map<string, Promise<unknown>>>();

/** Builds `take` from a linearizable read and a conditional delete. The leader lets only one such delete succeed. */
export function createTake(
  guard: CallGuard,
  store: Pick<KeyValueStore, 'entry' | 'delete'>,
): KeyValueStore['take'] {
  // With `acks: 1`, a change of leader could undo the delete, and a second caller could take the value.
  // A larger quorum could fail after the delete, and lose the value.
  const acks = guard.defaults?.acks === 'visible' ? 'visible' : 'majority';
  const readAndDelete = async <T>(key: string, options: BucketOption) => {
    const deletes = DELETES.get(guard.lifetime.root) ?? new Map<string, Promise<unknown>>();
    DELETES.set(guard.lifetime.root, deletes);
    for (let attempt = 1; ; attempt++) {
      const entry = await store
        .entry<T>(key, { ...options, consistency: 'linearizable' })
        .catch(rethrowPolicyError);
      if (!entry) return undefined;
      const id = `${entry.version} ${key}`;
      const rival = deletes.get(id);
      // The writes of a key take one round trip each, so a burst of deletes that must fail would time out.
      if (rival && attempt < MAX_TAKE_ATTEMPTS) {
        await guard.run(options, () => rival);
        continue;
      }
      const deleted = store.delete(key, { ...options, ifVersion: entry.version, acks });
      deletes.set(id, Promise.allSettled([deleted]));
      try {
        await deleted;
        return entry.value;
      } catch (error) {
        const hasChanged = (error as RumeurError).code === 'PRECONDITION_FAILED';
        if (!hasChanged || attempt === MAX_TAKE_ATTEMPTS) throw error;
      } finally {
        deletes.delete(id);
      }
    }
  };
  return <T>(key: string, options: BucketOption = {}) =>
    guard.run(options, () => {
      checkOptionNames(options, ['bucket', 'signal']);
      const keys = listCallKeys('delete', key, guard.prepareOptions(options));
      const stepOptions = { ...options, [COMPOSED_STEP]: true };
      return guard.runInTurn(keys, 'read', () => readAndDelete<T>(key, stepOptions), true);
    });
}

function rethrowPolicyError(cause: unknown): never {
  if (!(cause instanceof RumeurError) || cause.code !== 'UNSUPPORTED_BY_POLICY') throw cause;
  const { code, message, hint } = cause;
  throw new RumeurError(code, `cannot take a value: ${message}`, { hint, cause });
}
