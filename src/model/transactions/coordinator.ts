/* The coordinator of two-phase commit. The rules in comments are those of docs/internals/consensus.md. */
import { RumeurError } from '../base/errors.ts';
import { MAX_TRANSACTION_ITEMS } from '../base/list-limits.ts';
import type { BucketName } from '../base/ids.ts';
import { NO_TTL } from '../base/time-units.ts';
import type { OpResultRow } from '../consensus/op-result-row.ts';
import { hashText } from '../idempotency-record-keys.ts';
import { toUserName } from '../placement/stored-names.ts';
import {
  type InBucket,
  MAX_TRANSACTION_BUCKETS,
  type StepMachine,
  type StepReply,
  type StepResult,
  type StepRound,
  toSteps,
  type TransactionOp,
  type TransactionOutcome,
  type TransactionPart,
  type TransactionPlan,
  type TransactionStep,
  type TransactionVerdict,
} from './transaction-types.ts';

/** How many times the coordinator sends its decision before it leaves the transaction to recovery. */
const MAX_DECIDE_ATTEMPTS = 3;

type Phase<T> = Generator<StepRound, T, readonly StepReply[]>;
type Idempotent = Pick<TransactionPart, 'idempotency'>;

/** Runs one attempt to commit. Exactly one of the rounds has an `outcome`. */
export function* coordinate(plan: TransactionPlan): StepMachine {
  const { checks, ops } = plan;
  const names = [...checks, ...ops].map(({ bucket }) => bucket);
  const buckets = [...new Set(names)].sort();
  const [decider] = buckets;
  const itemCount = Math.max(checks.length, ops.length);
  const isTooLarge = buckets.length > MAX_TRANSACTION_BUCKETS || itemCount > MAX_TRANSACTION_ITEMS;
  if (decider === undefined) {
    yield { steps: [], outcome: { rows: [] } };
  } else if (isTooLarge) {
    yield { steps: [], outcome: createTooLargeError() };
  } else if (buckets.length > 1) {
    yield* commitInTwoPhases(plan, decider, buckets);
  } else {
    const command = { do: 'commit', ...selectPart(plan, decider), ...describeIdempotency(plan) } as const;
    const [reply] = yield { steps: [{ bucket: decider, command }] };
    yield { steps: [], outcome: toOutcome(toResult(reply, decider)) };
  }
}

function* commitInTwoPhases(plan: TransactionPlan, decider: BucketName, buckets: BucketName[]): StepMachine {
  const { id, startedAt, transferMs } = plan;
  const header = { id, startedAt, buckets };
  const idempotent = describeIdempotency(plan);
  const steps = buckets.map((bucket): TransactionStep => {
    const command = { do: 'prepare', header, transferMs, ...selectPart(plan, bucket) } as const;
    // Only the decider records the outcome.
    if (bucket === decider) return { bucket, command: { ...command, ...idempotent } };
    return { bucket, command };
  });
  const replies = yield { steps };
  const votes = buckets.map((bucket, i) => toVote(toResult(replies[i], bucket)));
  // A bucket without a leader has prepared nothing, and its abort would only delay the error.
  const mayBePrepared = buckets.filter((_, i) => !isLeaderMissing(votes[i]));
  const proposed = combineVotes(plan, buckets, votes);
  const result = yield* decide(id, decider, proposed, idempotent);
  // Rule "unknown outcome": the participants stay prepared until recovery has asked the decider.
  if (result === undefined) yield { steps: [], outcome: createUnknownError() };
  else yield* finish(id, buckets, mayBePrepared, result);
}

const isLeaderMissing = (vote: StepResult | RumeurError | undefined): boolean =>
  vote instanceof RumeurError && vote.code === 'NOT_LEADER';

/** Returns the result to propose: a commit only if every bucket has prepared (rule "unanimous prepare"). */
function combineVotes(
  { checks, ops }: TransactionPlan,
  buckets: readonly BucketName[],
  votes: readonly (StepResult | RumeurError)[],
): StepResult | RumeurError {
  const [deciderVote] = votes;
  // An outcome that the decider has recorded overrides the other votes. Their checks may fail now, because
  // the earlier attempt has changed the keys.
  const deciderResult = deciderVote instanceof RumeurError ? undefined : deciderVote;
  if (deciderResult?.replayOf !== undefined) return deciderResult;
  const errors = votes.filter((vote) => vote instanceof RumeurError);
  // A retry is useless if any bucket has failed permanently.
  const error = errors.find(({ retryable }) => !retryable) ?? errors[0];
  if (error) return error;
  const verdicts = votes.map((vote) => (vote as Required<StepResult>).verdict);
  const failed = verdicts.flatMap((verdict, i) => {
    if (!('failed' in verdict)) return [];
    // A verdict counts only the checks of its bucket. The client needs their indexes in the whole plan.
    const planIndexes = [...checks.keys()].filter((index) => checks[index]?.bucket === buckets[i]);
    return planIndexes.filter((_, partIndex) => verdict.failed.includes(partIndex));
  });
  if (failed.length > 0) return { verdict: { failed: failed.sort((a, b) => a - b) } };
  const refusal = verdicts.find((verdict) => !('rows' in verdict));
  if (refusal) return { verdict: refusal };
  return { verdict: { rows: mergeRows(ops, buckets, verdicts) } };
}

/** Returns one row for each op of the plan. Each bucket has returned its rows in the order of its own ops. */
function mergeRows(
  ops: TransactionPlan['ops'],
  buckets: readonly BucketName[],
  verdicts: readonly TransactionVerdict[],
): OpResultRow[] {
  const rowsByBucket = verdicts.map((verdict) => ('rows' in verdict ? [...verdict.rows] : []));
  const rows: OpResultRow[] = [];
  for (const { bucket } of ops) {
    const remaining = rowsByBucket[buckets.indexOf(bucket)];
    const row = remaining?.shift();
    if (row) rows.push(row);
  }
  return rows;
}

/** Sends the decision to the decider, if it needs a record. Returns `undefined` if the outcome is unknown. */
function* decide(
  id: string,
  bucket: BucketName,
  proposed: StepResult | RumeurError,
  idempotent: Idempotent,
): Phase<StepResult | RumeurError | undefined> {
  if (proposed instanceof RumeurError || !proposed.verdict) return proposed;
  // An earlier attempt has recorded this outcome.
  if (proposed.replayOf !== undefined) return proposed;
  const { verdict } = proposed;
  const steps = toSteps([bucket], { do: 'decide', id, verdict, ...idempotent });
  // Only this coordinator can propose a commit, so an abort needs no record, except to answer a retry.
  if (!('rows' in verdict)) {
    if (!idempotent.idempotency) return proposed;
    const [reply] = yield { steps };
    return toVote(toResult(reply, bucket));
  }
  for (let attempt = 0; attempt < MAX_DECIDE_ATTEMPTS; attempt++) {
    const [reply] = yield { steps };
    // A deleted decider had no decision left (rule "seal before delete"), so the prepared parts can be
    // discarded, as recovery would do. The outcome is unknown, because recovery may have applied them all.
    if (reply === 'deleted') return createUnknownError();
    const result = toResult(reply, bucket);
    if (result instanceof RumeurError) continue;
    if (result.verdict) return result;
    // Rule "unknown outcome": an earlier `decide` may have committed, and recovery may have deleted its record.
    return attempt === 0 ? createAbortedError('it stayed prepared for too long') : createUnknownError();
  }
  return undefined;
}

/** Applies or discards the prepared parts, replies to the client, and deletes the decision. */
function* finish(
  id: string,
  buckets: readonly BucketName[],
  mayBePrepared: readonly BucketName[],
  result: StepResult | RumeurError,
): StepMachine {
  const outcome = toOutcome(result);
  // The id of the attempt that has committed, if any. After a replay, that is an earlier attempt. Its
  // coordinator may have died, so this coordinator finishes that attempt and aborts its own.
  let committed: string | undefined;
  if ('rows' in outcome) committed = (result as StepResult).replayOf ?? id;
  const steps: TransactionStep[] = [];
  if (committed !== id) steps.push(...toSteps(mayBePrepared, { do: 'finish', id, commit: false }));
  if (committed !== undefined) {
    // The decider has applied its part together with the decision.
    const otherBuckets = buckets.slice(1);
    steps.push(...toSteps(otherBuckets, { do: 'finish', id: committed, commit: true }));
  }
  const replies = yield { steps };
  // Rule "forget last": a participant that has not finished still needs the decision.
  const haveAllFinished = !replies.some((reply) => reply instanceof RumeurError);
  const forgetSteps: TransactionStep[] = [];
  if (committed !== undefined && haveAllFinished) {
    const decider = buckets[0] as BucketName;
    forgetSteps.push({ bucket: decider, command: { do: 'forget', id: committed } });
  }
  yield { steps: forgetSteps, outcome };
}

function selectPart({ checks, ops }: TransactionPlan, bucket: BucketName): TransactionPart {
  return { checks: selectItems(checks, bucket), ops: selectItems(ops, bucket) };
}

/** Returns the items of one bucket, without their `bucket` field. */
function selectItems<T>(items: readonly InBucket<T>[], wanted: BucketName): T[] {
  const selected: T[] = [];
  for (const { bucket, ...item } of items) {
    if (bucket === wanted) selected.push(item as T);
  }
  return selected;
}

function describeExpiry({ ttlMs, expiresAt }: TransactionOp): unknown {
  // The default of a bucket is no part of the request.
  if (ttlMs === NO_TTL) return [undefined];
  // Wrap `expiresAt` in a list, so that it hashes differently from a TTL with the same number.
  return ttlMs ?? [expiresAt];
}

function describeIdempotency({ idempotencyKey: key, checks, ops }: TransactionPlan): Idempotent {
  if (key === undefined) return {};
  const checkFields = checks.map((check) => [check.bucket, check.key, check.version]);
  const opFields = ops.map((op) => [op.bucket, op.key, describeChange(op), describeExpiry(op)]);
  const fingerprint = hashText(JSON.stringify([checkFields, opFields]));
  return { idempotency: { key, fingerprint } };
}

function describeChange(op: TransactionOp): unknown {
  if ('patch' in op) return { patch: op.patch };
  if ('value' in op) return [op.value, op.tags];
  const { increment, min, max, refuses } = op;
  return (min ?? max) === undefined ? increment : { increment, min, max, refuses };
}

function toResult(reply: StepReply | undefined, bucket: BucketName): StepResult | RumeurError {
  if (reply === 'deleted') {
    return new RumeurError('BUCKET_UNKNOWN', `bucket '${toUserName(bucket)}' was deleted`);
  }
  return reply ?? createUnknownError();
}

/** Interprets the reply to a step that cannot commit. If its outcome is unknown, the coordinator aborts. */
function toVote(result: StepResult | RumeurError): StepResult | RumeurError {
  if (!(result instanceof RumeurError)) {
    if (result.isPaused) {
      return createAbortedError('a backup, a read or a deletion has paused one of its buckets');
    }
    return result.verdict ? result : createAbortedError('a vote is missing');
  }
  const isUnknown = result.code === 'OUTCOME_UNKNOWN' || result.code === 'TIMEOUT';
  return isUnknown ? createAbortedError('one of its buckets did not respond') : result;
}

function toOutcome(result: StepResult | RumeurError): TransactionOutcome | RumeurError {
  if (result instanceof RumeurError) return result;
  const { verdict } = result;
  if (!verdict) return createUnknownError();
  if (!('invalid' in verdict)) return verdict;
  return new RumeurError(verdict.error?.code ?? 'VALUE_INVALID', verdict.invalid, verdict.error);
}

const createAbortedError = (reason: string): RumeurError =>
  new RumeurError('TRANSACTION_ABORTED', `the transaction was aborted, because ${reason}`, {
    hint: 'this attempt wrote nothing: try again',
  });

const createUnknownError = (): RumeurError =>
  new RumeurError(
    'OUTCOME_UNKNOWN',
    'the outcome of the transaction is unknown: its decision was not confirmed',
    {
      hint: 'it commits in all buckets or in none: retry with the same `idempotencyKey`, or read one of its keys',
    },
  );

const createTooLargeError = (): RumeurError =>
  new RumeurError(
    'TOO_LARGE',
    `a transaction may have at most ${MAX_TRANSACTION_ITEMS} checks and writes, in at most ${MAX_TRANSACTION_BUCKETS} buckets`,
    { hint: 'nothing was written: split the transaction' },
  );
