import { RumeurError } from '../base/errors.ts';
import type { BucketName } from '../base/ids.ts';
import { type PendingTransaction, type StepMachine, type StepReply, toSteps } from './transaction-types.ts';

/**
 * Tries once to remove an overdue record from its bucket (rule "recovery" in docs/internals/consensus.md).
 * It is safe at any time, even while the coordinator is running. It sends `finish` only to its own bucket,
 * because each participant recovers its own record.
 */
export function* recover({ id, startedAt, bucket, buckets, state }: PendingTransaction): StepMachine {
  const [decider, ...otherBuckets] = buckets as readonly [BucketName, ...BucketName[]];
  if (state === 'committed') {
    const replies = yield { steps: toSteps(otherBuckets, { do: 'inquire', id }) };
    // Rule "forget last": a participant that is still prepared needs the decision.
    if (replies.every(hasFinished)) yield { steps: toSteps([bucket], { do: 'forget', id }) };
    return;
  }
  const [reply] = yield { steps: toSteps([decider], { do: 'resolve', id, startedAt }) };
  // Only the decider knows the outcome, so the record stays until it answers.
  if (reply === undefined || reply instanceof RumeurError) return;
  // `resolve` has already settled the decider's own record.
  if (bucket === decider) return;
  // A deleted decider had no decision left (rule "seal before delete"), so the transaction has not committed.
  const commit = reply !== 'deleted' && reply.isCommitted === true;
  yield { steps: toSteps([bucket], { do: 'finish', id, commit }) };
}

function hasFinished(reply: StepReply): boolean {
  if (reply === 'deleted') return true;
  if (reply instanceof RumeurError) return false;
  return reply.isPrepared === false;
}
