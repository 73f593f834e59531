/**
 * Recovery at a peer with the role `member`. After a change of the placement, such a peer can lead one bucket
 * of a pending transaction without access to the others. An admin then sends the step on its behalf.
 */
import * as z from 'zod';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import { findCallerGroup } from '../../model/base/fair-share.js';
import { isStoredName } from '../../model/placement/stored-names.js';
import type { StepReply, TransactionStep } from '../../model/transactions/transaction-types.js';
import type { Caller } from '../define-operation.js';
import { definePeerOperation } from '../placement/peer-operation.js';
import { sendStep, type StepService } from './send-step.js';
import { STEP_ARGUMENT, STEP_OPTIONS } from './step-operation.js';

/** The limit on the steps that an admin relays for one link at a time. Each may write to the decider's log. */
const MAX_RELAYED_STEPS = 16;
/** A finished step counts towards that limit for this many milliseconds, which also limits the rate. */
const COOLDOWN_MS = 100;
/** The caller id of each step that a peer is relaying. */
const RELAYING = new WeakMap<Caller['services'], string[]>();

const RESULT = z.object({
  isCommitted: z.boolean().exactOptional(),
  isPrepared: z.boolean().exactOptional(),
});

export const RELAYED_STEP = definePeerOperation({
  name: 'relayedStep',
  args: [STEP_ARGUMENT],
  options: STEP_OPTIONS,
  access: 'write',
  uses: ['consensus', 'engine', 'sessions'],
  handler: async (caller, [command], { bucket }) => {
    // These steps reveal no data, and affect only a transaction whose random id the sender knows.
    const isRecoveryStep = command.do === 'resolve' || command.do === 'inquire';
    if (!isRecoveryStep || !isStoredName(bucket)) {
      throw new RumeurError('FORBIDDEN', 'a peer relays only the steps of recovery');
    }
    return { value: await relay(caller, { bucket, command }) };
  },
});

async function relay(caller: Caller<StepService>, step: TransactionStep): Promise<StepReply> {
  const { callerId: clientId = '' } = caller.auth;
  // The limit applies to the whole link, whichever clients the sender names.
  const callerId = findCallerGroup(clientId) ?? clientId;
  const callers = getOrCreate(RELAYING, caller.services, (): string[] => []);
  const relayedSteps = callers.filter((id) => id === callerId).length;
  if (relayedSteps >= MAX_RELAYED_STEPS) {
    throw new RumeurError('OVERLOADED', 'the admin peer is relaying too many steps for this peer', {
      hint: 'wait for pending transactions to finish, then try again',
    });
  }
  callers.push(callerId);
  const { reply } = await sendStep(caller, step, {});
  const freeSlot = (): void => {
    callers.splice(callers.indexOf(callerId), 1);
  };
  setTimeout(freeSlot, COOLDOWN_MS).unref();
  if (reply instanceof RumeurError) throw reply;
  return reply;
}

/** Sends a step of recovery through an admin neighbour. The promise never rejects. */
export async function sendThroughAdmin(
  caller: Caller,
  { bucket, command }: TransactionStep,
): Promise<StepReply> {
  try {
    const { value } = await caller.router.callAdmin((channel) =>
      channel.call(caller, RELAYED_STEP.name, [command], { bucket }),
    );
    return value === 'deleted' ? value : RESULT.parse(value);
  } catch (thrown) {
    return toRumeurError(thrown);
  }
}
