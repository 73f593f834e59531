/** The entry points of transactions. */
import * as z from 'zod';
import { defineOption } from '../../contract/parameter-builders.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import { type Caller, defineOperation, type Operation } from '../define-operation.ts';
import { forbidForJwt } from '../auth/end-user-rules.ts';
import { COMMIT_OPTIONS } from '../kv/writes/write-one.ts';
import { commitInGossipBuckets } from './commit-in-gossip-buckets.ts';
import { commitTransaction } from './commit-transaction.ts';
import { isInGossipBuckets } from './gossip-parts.ts';
import { ITEMS, requireItemSupport } from './items.ts';
import type { StepService } from './send-step.ts';
import { TransactionRecovery } from './transaction-recovery.ts';

const CONSISTENCY = defineOption(
  '`stale`: in gossip buckets, this peer checks the conditions on its own copies. `linearizable`: refuses gossip buckets',
  () => z.enum(['linearizable', 'stale']),
);

export const TRANSACTION_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'txn',
    summary:
      'writes keys of several gossip buckets, or checks and writes those of up to 16 leader buckets, atomically',
    args: [ITEMS],
    options: { ...pickOptions('bucket', 'raw'), ...COMMIT_OPTIONS, consistency: CONSISTENCY },
    output: ({ reply, changed, ackedBy }) =>
      reply(
        z.strictObject({
          ok: z.boolean().describe('whether all checks have passed, and the writes are committed'),
          results: z
            .array(z.strictObject({ ...changed, value: z.int().exactOptional(), ackedBy }))
            .exactOptional()
            .describe(
              'if `ok`: one result for each write. It has no version if several leader buckets take part',
            ),
          failed: z
            .array(z.strictObject({ bucket: z.string(), key: z.string() }))
            .exactOptional()
            .describe('if not `ok`: the failed checks'),
        }),
      ),
    access: 'write',
    resource: 'transaction',
    policies: ['leader', 'lww', 'record', 'fww', 'siblings', 'counter'],
    http: { method: 'POST', path: '/txn' },
    uses: [
      'configuredDefaults',
      'consensus',
      'decider',
      'engine',
      'faultInjector',
      'kv',
      'placement',
      'sessions',
      'storedBytes',
      'waitingCalls',
    ],
    // It must start synchronously, so that a caller's next write cannot overtake its transaction.
    handler: (caller, [items], options) => {
      requireItemSupport(caller.services.engine, items);
      if (isInGossipBuckets(caller.services.placement, items, options)) {
        return commitInGossipBuckets(caller, items, options);
      }
      // Its locks and records are tables that one end user could fill.
      if (caller.auth.subjectGrants) throw forbidForJwt('a transaction in leader buckets');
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
