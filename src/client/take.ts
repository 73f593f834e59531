import type { KeyValueStore } from '../contract/database.js';
import { checkOptionNames } from '../contract/key-value-validation.js';
import type { BucketOption } from '../contract/types/options.js';
import { RumeurError } from '../model/base/errors.js';
import type { CallGuard } from './call-guard.js';

/** A key that other callers keep overwriting must not hold a call forever. */
const MAX_TAKE_ATTEMPTS = 100;

/** Builds `take` from a linearizable read and a conditional delete. The leader lets only one such delete succeed. */
export function createTake(
  guard: CallGuard,
  store: Pick<KeyValueStore, 'entry' | 'delete'>,
): KeyValueStore['take'] {
  // With `acks: 1`, a change of leader could undo the delete, and a second caller could take the value.
  // A larger quorum could fail after the delete, and lose the value.
  const acks = guard.defaults?.acks === 'visible' ? 'visible' : 'majority';
  return async <T>(key: string, options: BucketOption = {}) => {
    checkOptionNames(options, ['bucket', 'signal']);
    for (let attempt = 1; ; attempt++) {
      const entry = await store
        .entry<T>(key, { ...options, consistency: 'linearizable' })
        .catch(rethrowPolicyError);
      if (!entry) return undefined;
      try {
        await store.delete(key, { ...options, ifVersion: entry.version, acks });
        return entry.value;
      } catch (error) {
        const hasChanged = (error as RumeurError).code === 'PRECONDITION_FAILED';
        if (!hasChanged || attempt === MAX_TAKE_ATTEMPTS) throw error;
      }
    }
  };
}

function rethrowPolicyError(cause: unknown): never {
  if (!(cause instanceof RumeurError) || cause.code !== 'UNSUPPORTED_BY_POLICY') throw cause;
  const { code, message, hint } = cause;
  throw new RumeurError(code, `cannot take a value: ${message}`, { hint, cause });
}
