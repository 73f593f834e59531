import { encodeValue } from '../../contract/key-value-validation.ts';
import type { AtomicOperation } from '../../contract/types/transaction-builders.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type CallGuard, copyItem } from '../call-guard.ts';
import { encodeFields } from '../patch.ts';
import { discardLoads } from '../running-loads.ts';
import { checkNoCallback } from '../refuse-callbacks.ts';
import type { TransactionItem } from '../../contract/types/transactions.ts';
import { rethrowFor } from '../restate-error.ts';

const rethrowForCommit = rethrowFor({ usage: 'commit(options?)' });

/** Collects the items of one `txn` call. The operation validates their keys and options. */
export function createAtomicOperation(guard: CallGuard): AtomicOperation {
  /** Becomes `undefined` when `commit` takes the items. */
  let items: TransactionItem[] | undefined = [];
  const getItems = (): TransactionItem[] => {
    if (items) return items;
    throw new RumeurError('INVALID_STATE', 'commit was already called');
  };
  const add = (item: TransactionItem): AtomicOperation => {
    getItems().push(copyItem(item));
    return operation;
  };
  const operation: AtomicOperation = {
    check: (key, version, options) => add({ ...options, key, version }),
    set: (key, value, options) => add({ ...options, key, value: encodeValue(value, guard.invoker.limits) }),
    patch: (key, fields, options) =>
      add({ ...options, key, patch: encodeFields(fields, guard.invoker.limits) }),
    delete: (key, options) => add({ ...options, key, deleted: true }),
    incr: (key, incr = 1, options) => add({ ...options, key, incr }),
    async commit(options, ...rest: unknown[]) {
      checkNoCallback('commit', [options, ...rest]);
      const list = getItems();
      items = undefined;
      for (const item of list) {
        if ('deleted' in item) discardLoads(guard, item, item.key);
      }
      return guard.call('txn', [list], options).catch(rethrowForCommit);
    },
  };
  return operation;
}
