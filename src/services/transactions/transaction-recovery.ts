/** Drives the recovery of overdue transactions. See docs/internals/consensus.md. */
import { LogThrottle } from '../../model/base/log-throttle.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { parseStoredName, toUserName } from '../../model/placement/stored-names.ts';
import { recover } from '../../model/transactions/recovery.ts';
import type {
  PendingTransaction,
  StepReply,
  TransactionStep,
} from '../../model/transactions/transaction-types.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import type { Caller } from '../define-operation.ts';
import { sendStep, type StepService } from './send-step.ts';

export class TransactionRecovery {
  readonly #caller: Caller<StepService>;
  readonly #onLog: (event: LogEvent) => void;
  /** The records that are being recovered. `MAX_PENDING_TRANSACTIONS` bounds their number in each bucket. */
  readonly #running = new Set<string>();
  readonly #throttle = new LogThrottle();

  /** @param caller a caller without limits and without a connection */
  constructor(caller: Caller<StepService>, onLog: (event: LogEvent) => void) {
    this.#caller = caller;
    this.#onLog = onLog;
  }

  /** Tries once to recover a record, unless that is in progress. If it fails, the leader reports again. */
  async run(pending: PendingTransaction, stepTimeoutMs: number): Promise<void> {
    const name = `${pending.bucket} ${pending.id}`;
    if (this.#running.has(name)) return;
    this.#running.add(name);
    try {
      const machine = recover(pending);
      let next = machine.next();
      while (!next.done) {
        const { steps } = next.value;
        const replies = await Promise.all(steps.map((step) => this.#send(pending, step, stepTimeoutMs)));
        next = machine.next(replies);
      }
    } finally {
      this.#running.delete(name);
    }
  }

  async #send(pending: PendingTransaction, step: TransactionStep, timeoutMs: number): Promise<StepReply> {
    const reply = await this.#route(step, timeoutMs);
    if (step.command.do === 'resolve') this.#warn(pending, toUserName(step.bucket), reply);
    return reply;
  }

  async #route(step: TransactionStep, timeoutMs: number): Promise<StepReply> {
    const { placement } = this.#caller.services.engine;
    if (placement.catalog.isDeleted(parseStoredName(step.bucket))) return 'deleted';
    const { reply } = await sendStep(this.#caller, step, { timeoutMs });
    return reply;
  }

  #warn({ id, bucket }: PendingTransaction, decider: string, reply: StepReply): void {
    const subject = `transaction ${id} in bucket '${toUserName(bucket)}'`;
    if (reply === 'deleted') {
      this.#onLog({
        level: 'warn',
        event: 'transaction-decider-deleted',
        message: `aborting ${subject}, because its decider '${decider}' was deleted; if that deletion was forced, it may have committed in other buckets`,
      });
    } else if (reply instanceof RumeurError) {
      this.#onLog({
        level: this.#throttle.level(bucket, reply.code, performance.now()),
        event: 'transaction-blocked',
        message: `${subject} keeps its keys locked until its decider '${decider}' answers: ${reply.message}`,
        fields: { hint: reply.hint },
      });
    }
  }
}
