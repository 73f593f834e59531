import { RumeurError } from '../base/errors.js';
import { type PendingTransaction, type StepMachine, type StepReply, toSteps } from './transaction-types.js';

/**
 * Tries once to remove an overdue record from its bucket (rule "recovery" in docs/internals/transactions.md).
 * It is safe at any time, even while the coordinator is running. It sends `finish` only to its own bucket,
 * because each participant recovers its own record.
 */
export function* recover({ id, startedAt, bucket, buckets, state }: PendingTransaction): StepMachine {
  if (state === 'committed') {
    const replies = yield { steps: toSteps(buckets.slice(1), { do: 'inquire', id }) };
    // Rule "forget last": a participant that is still prepared needs the decision.
    if (replies.every(hasFinished)) yield { steps: toSteps([bucket], { do: 'forget', id }) };
    return;
  }
  const [reply] = yield { steps: toSteps(buckets.slice(0, 1), { do: 'resolve', id, startedAt }) };
  if (reply === undefined || reply instanceof RumeurError || bucket === buckets[0]) return;
  // A deleted decider had no decision left (rule "seal before delete"), so the transaction has not committed.
  const commit = reply !== 'deleted' && reply.isCommitted === true;
  yield { steps: toSteps([bucket], { do: 'finish', id, commit }) };
}

const hasFinished = (reply: StepReply): boolean =>
  reply === 'deleted' || (!(reply instanceof RumeurError) && reply.isPrepared === false);
