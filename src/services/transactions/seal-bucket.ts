/**
 * Prepares a leader bucket for its deletion (rule "seal before delete" in docs/internals/consensus.md).
 * The steps go to the bucket's leader, so the result is the same at every peer.
 */
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { Caller } from '../define-operation.ts';
import { sendStep, type StepService } from './send-step.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';

/** How long each of the two phases waits. That is enough for an election, or for recovery. */
const MAX_WAIT_MS = 5_000;
const POLLING = { intervalMs: 25, timeoutMs: MAX_WAIT_MS };
const FORCE_HINT =
  '`--force` deletes the bucket anyway, and may leave half of a transaction in other buckets';

/**
 * Waits until the other buckets have applied the decisions that this bucket has now. It changes nothing.
 * @throws `INVALID_STATE`
 */
export async function checkSealable(caller: Caller<StepService>, bucket: BucketName): Promise<void> {
  let failure: RumeurError | undefined;
  let awaited: readonly string[] | undefined;
  const isApplied = async (): Promise<boolean> => {
    const reply = await sendSeal(caller, bucket, { dryRun: true });
    if (reply instanceof RumeurError) {
      failure = reply;
      return false;
    }
    failure = undefined;
    // Only the decisions of the first reply count, because a busy bucket always has newer ones.
    if (awaited === undefined) awaited = reply;
    else awaited = awaited.filter((id) => reply.includes(id));
    return awaited.length === 0;
  };
  if (await pollUntil(isApplied, POLLING)) return;
  throw failure ? createNoLeaderError(bucket, failure) : createUnappliedError(bucket);
}

/**
 * Seals the bucket. A seal is permanent, so call `checkSealable` before, and delete the bucket afterwards.
 * @throws `INVALID_STATE`, `OUTCOME_UNKNOWN`
 */
export async function sealBucket(caller: Caller<StepService>, bucket: BucketName): Promise<void> {
  let failure: RumeurError | undefined;
  const trySeal = async (): Promise<boolean> => {
    const reply = await sendSeal(caller, bucket, { dryRun: false });
    if (reply instanceof RumeurError) {
      failure = reply;
      return false;
    }
    return reply.length === 0;
  };
  if (await pollUntil(trySeal, POLLING)) return;
  if (!failure) throw createUnappliedError(bucket);
  throw new RumeurError('OUTCOME_UNKNOWN', `the deletion of bucket '${toUserName(bucket)}' was interrupted`, {
    hint: 'repeat the deletion; until then, the bucket may refuse transactions with other buckets',
    cause: failure,
  });
}

/** Returns the ids of the bucket's decisions, or the reason why its leader has not answered. */
async function sendSeal(
  caller: Caller<StepService>,
  bucket: BucketName,
  { dryRun }: { dryRun: boolean },
): Promise<readonly string[] | RumeurError> {
  const { engine } = caller.services;
  const { reply } = await sendStep(
    caller,
    { bucket, command: { do: 'seal', dryRun } },
    { timeoutMs: MAX_WAIT_MS },
  );
  if (engine.closedError) throw engine.closedError;
  if (reply === 'deleted') return [];
  if (!(reply instanceof RumeurError)) return reply.decisions ?? [];
  // If all holders were evicted, the decisions are lost already.
  const hasCompleteCopy = engine.placement.listCopies(bucket).some(({ state }) => state !== 'joining');
  if (!hasCompleteCopy && reply.code === 'BUCKET_UNAVAILABLE') return [];
  return reply;
}

const createUnappliedError = (bucket: BucketName): RumeurError =>
  new RumeurError(
    'INVALID_STATE',
    `bucket '${toUserName(bucket)}' has committed transactions that other buckets have not applied yet`,
    { hint: `restore the majority of the other buckets, and try again. ${FORCE_HINT}` },
  );

const createNoLeaderError = (bucket: BucketName, cause: RumeurError): RumeurError =>
  new RumeurError(
    'INVALID_STATE',
    `no leader of bucket '${toUserName(bucket)}' has confirmed that its transactions are finished: ${cause.message}`,
    { hint: `restore its majority, and try again. ${FORCE_HINT}`, cause },
  );
