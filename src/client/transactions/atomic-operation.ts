import { encodeValue } from '../../contract/key-value-validation.js';
import type { AtomicOperation } from '../../contract/types/transaction-builders.js';
import { RumeurError } from '../../model/base/errors.js';
import { type CallGuard, WRITE } from '../close-and-abort-guard.js';
import { discardLoads } from '../get-or-set.js';

interface CollectedItem {
  readonly key: string;
  readonly deleted?: true;
}

/** Collects the items of one `txn` call. The operation validates their keys and options. */
export function createAtomicOperation(guard: CallGuard): AtomicOperation {
  let items: CollectedItem[] | undefined = [];
  const getItems = (): CollectedItem[] => {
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
    delete: (key, options) => add(key, options, { deleted: true }),
    incr: (key, incr = 1, options) => add(key, options, { incr }),
    async commit(options) {
      const list = getItems();
      items = undefined;
      for (const item of list) {
        if (item.deleted) discardLoads(guard, item, item.key);
      }
      return guard.call(WRITE, 'txn', [list], options);
    },
  };
  return operation;
}
