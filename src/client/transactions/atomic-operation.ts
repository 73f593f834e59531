import { encodeValue } from '../../contract/key-value-validation.js';
import type { AtomicOperation } from '../../contract/types/transaction-builders.js';
import { RumeurError } from '../../model/base/errors.js';
import { type CallGuard, WRITE } from '../close-and-abort-guard.js';
import { discardLoads } from '../get-or-set.js';

/** Collects the items of one `txn` call. The operation validates their keys and options. */
export function createAtomicOperation(guard: CallGuard): AtomicOperation {
  let items: object[] | undefined = [];
  const getItems = (): object[] => {
    if (items) return items;
    throw new RumeurError('INVALID_STATE', 'commit was already called');
  };
  const add = (key: string, options: object | undefined, fields: object): AtomicOperation => {
    getItems().push({ ...options, key, ...fields });
    return operation;
  };
  const operation: AtomicOperation = {
    check: (key, version, options) => add(key, options, { version }),
    set: (key, value, options) => add(key, options, { value: encodeValue(value, guard.invoker.limits) }),
    delete(key, options) {
      discardLoads(guard, options, key);
      return add(key, options, { deleted: true });
    },
    incr: (key, incr = 1, options) => add(key, options, { incr }),
    async commit(options) {
      const args = [getItems()];
      items = undefined;
      return guard.call(WRITE, 'txn', args, options);
    },
  };
  return operation;
}
