import type { Reply } from '../../contract/operation.ts';
import { defineArgument } from '../../contract/parameter-builders.ts';
import { type Options, pickOptions } from '../../contract/shared-options.ts';
import type { CommandResult, LeaderCommand } from '../../model/consensus/leader-command-types.ts';
import { createTransactionCommandSchema } from '../../protocol/forwarded-command-codec.ts';
import type { Caller } from '../define-operation.ts';
import { definePeerOperation } from '../placement/peer-operation.ts';
import { getWaitMs } from '../call-waits.ts';

const STEP_ARGUMENT = defineArgument({
  name: 'command',
  description: 'a step of a transaction',
  schema: () => createTransactionCommandSchema(),
  expected: 'a step of a transaction',
});
const STEP_OPTIONS = pickOptions('bucket', 'timeoutMs');

/** A later round must outlast an election and the deadline of its call, because the keys are locked by then. */
export const isFirstRound = (
  command: LeaderCommand,
): command is Extract<LeaderCommand, { do: 'commit' | 'prepare' }> =>
  command.do === 'commit' || command.do === 'prepare';

/** Submits a step to the leader of a bucket that this peer serves. */
export async function proposeStep(
  caller: Caller<'consensus' | 'kv'>,
  [step]: readonly unknown[],
  options: Options,
): Promise<Reply<CommandResult>> {
  const command = step as LeaderCommand;
  const group = caller.services.consensus.bucket(options.bucket);
  const mayFailEarly =
    caller.replyWithinMs !== undefined && (isFirstRound(command) || command.do === 'pause');
  if (mayFailEarly && !group.isLeaderReady) await group.waitForLeader(getWaitMs(caller, options));
  const proposed = group.propose(command, options.timeoutMs);
  if (isFirstRound(command)) caller.services.kv.pendingValues.trackOps(group.name, command.ops, proposed);
  return { value: await proposed };
}

/** Runs a step for a peer that does not serve the bucket. */
export const TRANSACTION_STEP = definePeerOperation({
  name: 'transactionStep',
  args: [STEP_ARGUMENT],
  options: STEP_OPTIONS,
  access: 'write',
  uses: ['consensus', 'kv'],
  handler: (caller, args, options) => proposeStep(caller, args, options),
});
