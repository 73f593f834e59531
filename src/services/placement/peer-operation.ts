/** Operations that a peer runs at a holder for its own purposes. Clients cannot call them. */
import * as z from 'zod';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import type { Argument, OptionSet } from '../../contract/parameter-builders.ts';
import type { Options } from '../../contract/shared-options.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { type Caller, type Definition, buildOperation, type Operation } from '../define-operation.ts';
import type { ServiceName } from '../services.ts';
import { getRemainingMs } from '../call-waits.ts';

/** The fields of a `Definition` that a peer operation sets. The others matter only to clients. */
type PeerOperationField = 'name' | 'args' | 'options' | 'access' | 'uses' | 'handler';

/** Like `defineOperation`. Add the result to `PEER_OPERATIONS`. See `Definition` for the type parameters. */
export const definePeerOperation = <
  const A extends readonly Argument[] = readonly [],
  O extends OptionSet = Readonly<Record<string, never>>,
  R extends Reply = Reply,
  S extends ServiceName = never,
>(
  definition: Pick<Definition<A, O, R, S>, PeerOperationField>,
): Operation<R> =>
  buildOperation<A, O, R, S>({
    summary: definition.name,
    output: ({ reply }) => reply(z.unknown()),
    resource: 'range',
    ...definition,
  });

/**
 * Runs a peer operation at any serving copy. `options.bucket` is a stored name. The router may repeat the
 * operation, so it must be idempotent.
 */
export const callHolder = <R extends Reply>(
  operation: Operation<R>,
  caller: Caller,
  args: readonly unknown[],
  options: Options,
): MaybePromise<R> =>
  caller.router.submit(caller, options.bucket as BucketName, {
    isWrite: false,
    timeoutMs: getRemainingMs(options),
    runLocal: () => operation.execute(caller, args, options),
    runRemote: (channel) => channel.call<R>(caller, operation.name, args, options),
  });
