/**
 * The single entry point to the operations, for Socket.IO, HTTP and the embedded library.
 * `call-stages.ts` has the stages of a call, in order.
 *
 * A transport must authenticate its client and build its caller from `defaultCaller`. It must replace at
 * least `auth`, because the default has all permissions. The transport then calls `auth.countRequest()`,
 * looks up the operation and calls `dispatch`. It serializes the reply itself, and must pass every error
 * through `auth.redactError()` before sending it.
 *
 * A call that needs no I/O returns or throws synchronously. The transport must therefore handle both plain
 * values and promises, and both exceptions and rejections.
 */
import { invalidArgument } from '../model/base/errors.ts';
import type { ValueLimits } from '../contract/json-validation.ts';
import { WIRE_CODEC } from '../contract/value-codec.ts';
import type { Reply } from '../contract/operation.ts';
import { dispatchCall, validateOptions } from './call-stages.ts';
import { didYouMean, quote } from '../plumbing/did-you-mean.ts';
import { ALLOW_ALL } from './auth/allow-all.ts';
import { AUTH_OPERATIONS } from './auth/operations.ts';
import { BACKUP_OPERATIONS } from './backup/operations.ts';
import { CLUSTER_OPERATIONS } from './cluster/operations.ts';
import { COMPACTION_OPERATIONS } from './compaction/operations.ts';
import { CONSENSUS_OPERATIONS } from './consensus/operations.ts';
import { DIAGNOSTICS_OPERATIONS } from './diagnostics/operations.ts';
import { EPHEMERAL_OPERATIONS } from './ephemeral/operations.ts';
import { FIND_OPERATIONS } from './kv/find-operations.ts';
import { KV_OPERATIONS } from './kv/operations.ts';
import { SIZE_OPERATIONS } from './kv/size-operations.ts';
import type { Meter } from './meter.ts';
import type { FullCaller, Operation } from './define-operation.ts';
import { createLocalRouter } from './placement/local-router.ts';
import { PLACEMENT_OPERATIONS } from './placement/operations.ts';
import { PUBSUB_OPERATIONS } from './pubsub/operations.ts';
import { RESTORE_OPERATIONS } from './restore/operations.ts';
import type { Services } from './services.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { STATUS_OPERATIONS } from './status/operations.ts';
import { TRANSACTION_OPERATIONS } from './transactions/operations.ts';
import { WATCH_OPERATIONS } from './watch/operations.ts';
import type { ArgsOf, Encoding, OperationName, ReplyOf } from '../contract/operations/operation-map.ts';

export { withReplayCondition } from './placement/replay-condition.ts';
export { findStart, openFeed, resolveStreamBucket } from './watch/routed-streams.ts';
export { ConnectionWatches, type WatchListener } from './watch/connection-watches.ts';
export { toAttemptMs } from './call-waits.ts';
export { ConnectionOrder } from './connection-order.ts';
export { HeldCalls } from './held-calls.ts';
export { estimateParsedBytes, findMemoryError, parseWithinHeap } from './parse-memory.ts';
export { ConnectionSession } from './sessions/connection-session.ts';
export { validateOptions };
export type { LocalOwner } from './ephemeral/local-owner.ts';
export type { ClientSource, ClientUsage } from './diagnostics/client-usage.ts';
export type { Services } from './services.ts';
export type { FullCaller, Operation, AuthContext, RowsReply } from './define-operation.ts';

/** All operations, in the order of the reference docs. */
export const OPERATIONS: readonly Operation[] = [
  ...KV_OPERATIONS,
  ...FIND_OPERATIONS,
  ...SIZE_OPERATIONS,
  ...PLACEMENT_OPERATIONS,
  ...EPHEMERAL_OPERATIONS,
  ...WATCH_OPERATIONS,
  ...PUBSUB_OPERATIONS,
  ...CLUSTER_OPERATIONS,
  ...COMPACTION_OPERATIONS,
  ...STATUS_OPERATIONS,
  ...BACKUP_OPERATIONS,
  ...AUTH_OPERATIONS,
  ...DIAGNOSTICS_OPERATIONS,
  ...CONSENSUS_OPERATIONS,
  ...TRANSACTION_OPERATIONS,
  ...RESTORE_OPERATIONS,
];

const BY_NAME: ReadonlyMap<unknown, Operation> = new Map(OPERATIONS.map((op) => [op.name, op]));

/** @throws `ARGUMENT_INVALID` */
export function findOperation(name: unknown): Operation {
  const operation = BY_NAME.get(name);
  if (operation !== undefined) return operation;
  const names = OPERATIONS.map((op) => op.name);
  const listing = `the events are ${names.join(', ')}`;
  if (typeof name !== 'string') {
    throw invalidArgument('the event name must be a string', listing);
  }
  throw invalidArgument(`unknown event ${quote(name)}`, didYouMean(name, names, listing));
}

export class Dispatcher {
  /** Measures the requests of network clients. */
  readonly meter: Meter = {};
  /** A caller with all permissions and no quotas. Transports copy it and override fields. */
  readonly defaultCaller: FullCaller;

  constructor(services: Services, limits: ValueLimits, router = createLocalRouter(services.engine)) {
    this.defaultCaller = {
      services,
      router,
      limits,
      codec: WIRE_CODEC,
      auth: ALLOW_ALL,
      write: (bucket, ops, options) => services.kv.write(bucket, ops, options),
      trackWrite: (_bytes, write) => write(),
    };
  }

  /**
   * Runs an operation for a network client.
   * @param receivedAt when the call arrived, on the monotonic clock, if the transport has held it
   * @param elapsedMs the time that the call had spent in its client before it arrived
   * @throws RumeurError, either synchronously or as a rejection
   */
  dispatch(
    caller: FullCaller,
    operation: Operation,
    args: readonly unknown[],
    rawOptions?: unknown,
    receivedAt?: number,
    elapsedMs?: number,
  ): MaybePromise<Reply> {
    caller.usage?.countCall(operation);
    return dispatchCall(this.meter, operation, caller, args, rawOptions, receivedAt, elapsedMs);
  }

  /**
   * Runs an operation for the embedded library. The call is not counted in the request metrics. Errors are
   * the same as for `dispatch`.
   */
  call<N extends OperationName, E extends Encoding = 'json'>(
    name: N,
    args: ArgsOf<N>,
    rawOptions?: unknown,
    caller?: FullCaller,
  ): MaybePromise<ReplyOf<N, E>>;
  call(
    name: string,
    args: readonly unknown[],
    rawOptions?: unknown,
    caller = this.defaultCaller,
  ): MaybePromise<Reply> {
    const operation = findOperation(name);
    caller.usage?.countCall(operation);
    const options = validateOptions(operation, rawOptions, caller.signal);
    return operation.run(caller, args, options);
  }
}
