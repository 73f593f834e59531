/** Sends the steps of the coordinator and of recovery to their buckets. */
import type { Reply } from '../../contract/operation.ts';
import type { Options } from '../../contract/shared-options.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { CommandResult } from '../../model/consensus/leader-command-types.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { StepReply, TransactionStep } from '../../model/transactions/transaction-types.ts';
import { createResponseSchema } from '../../protocol/forwarded-command-codec.ts';
import type { Caller, RoutedCall } from '../define-operation.ts';
import type { ServiceName } from '../services.ts';
import { isFirstRound, proposeStep, TRANSACTION_STEP } from './step-operation.ts';
import { getRemainingMs, getWaitMs } from '../call-waits.ts';

const RESPONSE = createResponseSchema();

/** The services that `sendStep` uses. */
export type StepService = 'consensus' | 'engine' | 'kv' | 'sessions';

export interface SentStep {
  readonly reply: StepReply;
  /** The token that covers the step, if the options had a session and the step extended it. */
  readonly session?: string | undefined;
}

/** Returns a caller whose steps continue if the client disconnects. */
export function withoutConnection<S extends ServiceName>(caller: Caller<S | 'kv'>): Caller<S | 'kv'> {
  const { services, router, auth, limits, codec, session, attemptMs, replyWithinMs } = caller;
  const write: Caller['write'] = (...args) => services.kv.write(...args);
  const trackWrite: Caller['trackWrite'] = (_bytes, run) => run();
  return { services, router, auth, limits, codec, session, attemptMs, replyWithinMs, write, trackWrite };
}

/**
 * Submits a step synchronously, so that a later write cannot overtake it. The promise never rejects: an error
 * becomes the reply. A `commit`, `prepare` or `decide` is sent again only if the first copy had no effect.
 */
export async function sendStep(
  caller: Caller<StepService>,
  { bucket, command }: TransactionStep,
  stepOptions: Options,
): Promise<SentStep> {
  const { engine, sessions } = caller.services;
  const args = [command];
  const options = { ...stepOptions, bucket };
  const call: RoutedCall<Reply<CommandResult>> = {
    isWrite: command.do === 'commit' || command.do === 'prepare' || command.do === 'decide',
    timeoutMs: isFirstRound(command) ? getWaitMs(caller, options) : getRemainingMs(options),
    measure: () => JSON.stringify(command).length,
    runLocal: () =>
      options.session === undefined
        ? proposeStep(caller, args, options)
        : sessions.run(TRANSACTION_STEP, caller, args, options, (timed) => proposeStep(caller, args, timed)),
    runRemote: async (channel) => {
      const reply = await channel.call(caller, TRANSACTION_STEP.name, args, options);
      return { ...reply, value: RESPONSE.parse(reply.value) };
    },
  };
  try {
    const { value, session } = await caller.router.submit(caller, bucket, call);
    return { reply: value, session };
  } catch (thrown) {
    const isDeleted = engine.placement.catalog.isDeleted(parseStoredName(bucket));
    return { reply: isDeleted ? 'deleted' : toRumeurError(thrown) };
  }
}
