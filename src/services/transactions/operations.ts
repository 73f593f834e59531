/** The entry points of transactions. */
import * as z from 'zod';
import { pickOptions } from '../../contract/shared-options.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import { type Caller, defineOperation, type Operation } from '../define-operation.ts';
import { commitTransaction } from './commit-transaction.ts';
import { ITEMS, requireItemSupport } from './items.ts';
import type { StepService } from './send-step.ts';
import { TransactionRecovery } from './transaction-recovery.ts';

export const TRANSACTION_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'txn',
    summary: 'checks and writes keys of up to 16 leader buckets atomically; a failed check is not an error',
    args: [ITEMS],
    options: pickOptions('bucket', 'raw', 'idempotencyKey', 'timeoutMs'),
    output: ({ reply, changed }) =>
      reply(
        z.strictObject({
          ok: z.boolean().describe('whether all checks have passed, and the writes are committed'),
          results: z
            .array(z.strictObject({ ...changed, value: z.int().exactOptional() }))
            .exactOptional()
            .describe('if `ok`: one result for each write. It has no version if several buckets take part'),
          failed: z
            .array(z.strictObject({ bucket: z.string(), key: z.string() }))
            .exactOptional()
            .describe('if not `ok`: the failed checks'),
        }),
      ),
    access: 'write',
    resource: 'transaction',
    policies: ['leader'],
    http: { method: 'POST', path: '/txn' },
    uses: ['consensus', 'engine', 'faultInjector', 'kv', 'placement', 'sessions'],
    // It must start synchronously, so that a caller's next write cannot overtake its transaction.
    handler: (caller, [items], options) => {
      requireItemSupport(caller.services.engine, items);
      return commitTransaction(caller, items, options);
    },
  }),
];

/** Recovers the transactions that a leader on this peer reports as overdue. */
export function recoverOverdueTransactions(
  caller: Caller<StepService>,
  onLog: (event: LogEvent) => void,
): void {
  const recovery = new TransactionRecovery(caller, onLog);
  caller.services.engine.addListener({
    onDelivery(delivery) {
      if (!('overdue' in delivery)) return;
      // A step must not start inside the replica loop.
      Promise.resolve()
        .then(() => recovery.run(delivery.overdue, delivery.stepTimeoutMs))
        .catch((thrown: unknown) =>
          onLog({
            level: 'error',
            event: 'transaction-recovery-failed',
            message: toRumeurError(thrown).message,
          }),
        );
    },
  });
}
