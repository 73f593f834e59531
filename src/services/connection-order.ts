/**
 * The call order of a plain Socket.IO client. The library orders its own calls, and HTTP has no order.
 *
 * Most calls name their keys and submit their write at once, so they only have to start in order. A transaction, a
 * restore, a bulk delete and a change of a bucket take several steps. Such a call starts when the earlier calls of
 * its keys have ended, and the later ones wait for its end. If it names no keys, that holds for its whole bucket.
 */
import { MAX_LIST } from '../contract/limits.ts';
import { measureArguments } from '../contract/measure-arguments.ts';
import { getBucketOption, getTextOption } from '../contract/operations/call-keys.ts';
import { CallOrder, type KeyAccess, type OrderTicket } from '../contract/operations/call-order.ts';
import { getItemKey, namesKeys, type OperationTraits } from '../contract/operations/operation-table.ts';
import type { Reply } from '../contract/operation.ts';
import type { Options } from '../contract/shared-options.ts';
import { RumeurError } from '../model/base/errors.ts';
import { toUserName } from '../model/placement/stored-names.ts';
import { splitSetMemberKey } from '../model/policies/set.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { Caller, Operation } from './caller.ts';

/** Bulk deletes have the same effect in any order, so they overlap as increments do. */
const BULK_DELETE: KeyAccess = 'increment';

export class ConnectionOrder {
  /** Its keys are the names of buckets, and `<bucket> <key>`. Each call of a key also reads its bucket. */
  readonly #order = new CallOrder();

  /** Runs an authorized call in its turn, synchronously if possible. The arguments need not be valid. */
  run(
    operation: Operation,
    caller: Caller<'placement'>,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<Reply> {
    const { traits } = operation;
    const ticket = traits && this.#enter(traits, args[0], getBucketOption(options), caller);
    if (!ticket) return operation.run(caller, args, options);
    const start = (): MaybePromise<Reply> => operation.run(caller, args, options);
    const leave = (): void => this.#order.leave(ticket);
    let reply: MaybePromise<Reply> | undefined;
    try {
      reply = ticket.isFree ? start() : waitForTurn(ticket, caller, args).then(start);
      return reply;
    } finally {
      if (reply instanceof Promise) reply.then(leave, leave);
      else leave();
    }
  }

  /** Returns `undefined` for a call that accesses no keys. */
  #enter(
    traits: OperationTraits,
    argument: unknown,
    bucket: string,
    { services }: Caller<'placement'>,
  ): OrderTicket | undefined {
    const { subject, isWrite, changes } = traits;
    if (namesKeys(traits)) {
      // A read of a leader bucket first asks the leader, so a later write could overtake it.
      const isLeaderRead = !isWrite && services.placement.hasLeader(bucket);
      return this.#enterKeys(argument, bucket, isLeaderRead ? 'read' : 'write');
    }
    if (subject === 'transaction' || changes === 'entries') {
      return this.#enterKeys(argument, bucket, 'exclusive');
    }
    if (changes === 'bucket') return this.#order.enter([toUserName(getItemKey(argument))], 'exclusive');
    const isRange = subject === 'range' || subject === 'prefix' || changes === 'range';
    if (!isRange) return undefined;
    return this.#order.enter([toUserName(bucket)], isWrite ? BULK_DELETE : 'read');
  }

  #enterKeys(argument: unknown, defaultBucket: string, access: KeyAccess): OrderTicket {
    // The call will refuse a longer list.
    const items: unknown[] = Array.isArray(argument) ? argument.slice(0, MAX_LIST) : [argument];
    const buckets = new Set<string>();
    const keys = new Set<string>();
    for (const item of items) {
      const bucket = toUserName(getTextOption(item, 'bucket') ?? defaultBucket);
      // A restore has an entry for each member of a set.
      const { key } = splitSetMemberKey(getItemKey(item));
      buckets.add(bucket);
      keys.add(bucket).add(`${bucket} ${key}`);
    }
    return this.#order.enter([...keys], access, [...buckets]);
  }
}

/** The arguments of a waiting call count as a pending write. @throws `OVERLOADED`, `CLOSED` */
async function waitForTurn(ticket: OrderTicket, caller: Caller, args: readonly unknown[]): Promise<void> {
  const whenFree = (): Promise<void> =>
    new Promise((resolve) => {
      ticket.onFree = resolve;
    });
  await caller.trackWrite(measureArguments(args), whenFree);
  // The client may have written a newer value on another connection, or its token may be revoked.
  if (caller.disconnectSignal?.().aborted) {
    throw new RumeurError('CLOSED', 'the client disconnected while this call waited for an earlier one', {
      hint: 'wait for the acks before disconnecting',
    });
  }
}
