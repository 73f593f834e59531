/** Drives the coordinator of a transaction. See docs/internals/consensus.md. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { OpResultRow } from '../../model/consensus/op-result-row.ts';
import { nanoid } from 'nanoid';
import type { Reply } from '../../contract/operation.ts';
import { resolveExpiry } from '../../contract/shared-arguments.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import type { TransactionResult } from '../../contract/types/transactions.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { NEW_SESSION_TOKEN } from '../../model/base/session-token.ts';
import { getMaxTransferMs } from '../../model/base/supported-links.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { coordinate } from '../../model/transactions/coordinator.ts';
import {
  type InBucket,
  MAX_PREPARE_PAUSE_MS,
  type StepReply,
  type TransactionOp,
  type TransactionOutcome,
  type TransactionPlan,
  type TransactionStep,
  type VersionCheck,
} from '../../model/transactions/transaction-types.ts';
import { estimateOpSize } from '../../model/write-op.ts';
import { getRemainingMs } from '../call-waits.ts';
import type { Caller } from '../define-operation.ts';
import { LIST_KEYS } from '../kv/operations.ts';
import { applyDefaultTtl } from '../kv/writes/default-ttl.ts';
import type { ParsedItem } from './items.ts';
import { sendStep, type StepService, withoutConnection } from './send-step.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';

/** The interval between the attempts of a commit. */
const RETRY_MS = 25;

type CommitService = StepService | 'faultInjector' | 'kv' | 'placement';

/** Runs an authorized transaction in leader buckets. Only the deletion of the decision continues after the reply. */
export function commitTransaction(
  caller: Caller<CommitService>,
  items: readonly ParsedItem[],
  options: Options,
): Promise<ReplyOf<'txn'>> {
  if (options.acks !== undefined && options.acks !== 'majority' && items.length > 0) {
    throw new RumeurError(
      'UNSUPPORTED_BY_POLICY',
      'a transaction in leader buckets is always acknowledged by a majority',
      { hint: 'omit the option "acks"' },
    );
  }
  let plan = buildPlan(caller, items, options);
  let bytes = 0;
  for (const { key } of plan.checks) bytes += key.length;
  for (const op of plan.ops) bytes += estimateOpSize(op);
  const timeoutMs = getRemainingMs(options, MAX_PREPARE_PAUSE_MS);
  // A leader cannot see the progress of the values that are on their way to the other leaders.
  const transferMs = Math.min(getMaxTransferMs(bytes), timeoutMs);
  return caller.trackWrite(bytes, async () => {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const run = new CoordinatorRun(caller, options, deadline);
      try {
        const outcome = await run.start({ ...plan, transferMs });
        const value = toResult(outcome, items, options);
        if (value.ok) await run.whenFinished();
        return options.session === undefined ? { value } : { value, ...run.extendSession() };
      } catch (thrown) {
        if (!run.mayRepeatAfter(toRumeurError(thrown)) || performance.now() >= deadline) throw thrown;
        // A client that has left may have made later writes at another peer.
        if (caller.disconnectSignal?.().aborted) throw thrown;
      }
      await sleep(RETRY_MS);
      // Every attempt needs a new id.
      plan = buildPlan(caller, items, options);
    }
  });
}

function buildPlan(
  caller: Caller<'engine' | 'placement'>,
  items: readonly ParsedItem[],
  options: Options,
): TransactionPlan {
  const { engine } = caller.services;
  const now = Math.floor(engine.now());
  const defaultBucket = getBucket(options);
  const names = new Set(items.map(({ bucket }) => bucket ?? defaultBucket));
  const stored = resolveBuckets(caller, names);
  const checks: InBucket<VersionCheck>[] = [];
  const ops: InBucket<TransactionOp>[] = [];
  for (const item of items) {
    const bucket = stored.get(item.bucket ?? defaultBucket) as BucketName;
    if ('version' in item) {
      checks.push({ ...item, bucket });
    } else {
      const expiresAt = resolveExpiry(item, now);
      const op = { ...item, bucket, ...(expiresAt !== undefined && { expiresAt }) };
      ops.push(...applyDefaultTtl(engine, bucket, [op]));
    }
  }
  // Checks alone are safe to repeat. They need only the `read` grant, so they must not store a record.
  const idempotencyKey = ops.length > 0 ? options.idempotencyKey : undefined;
  return { id: nanoid(), startedAt: now, checks, ops, idempotencyKey };
}

/** Maps the user's names to stored names. @throws `BUCKET_UNKNOWN` */
function resolveBuckets(
  { services }: Caller<'engine' | 'placement'>,
  names: ReadonlySet<string>,
): Map<string, BucketName> {
  const { placement } = services;
  const stored = new Map<string, BucketName>();
  for (const name of names) stored.set(name, placement.resolveOne(name));
  return stored;
}

function toResult(
  outcome: TransactionOutcome,
  items: readonly ParsedItem[],
  options: Options,
): TransactionResult {
  if ('rows' in outcome) {
    const results = outcome.rows.map(toItemResult);
    return { ok: true, results };
  }
  const indexes = new Set(outcome.failed);
  const checks = items.filter((item) => 'version' in item);
  const failedChecks = checks.filter((_, i) => indexes.has(i));
  const failed = failedChecks.map(({ bucket, key }) => ({ bucket: bucket ?? getBucket(options), key }));
  return { ok: false, failed };
}

/** Sends the steps of one transaction, and collects their session tokens. */
class CoordinatorRun {
  /** Whether a pause has refused one of the prepares. */
  #wasPaused = false;
  /** Whether the decider had no record left to decide, because recovery came first. */
  #wasOverdue = false;
  readonly #caller: Caller<CommitService>;
  readonly #options: Options;
  /** The end of the call, as a value of `performance.now()`. */
  readonly #deadline: number;
  readonly #tokens: string[] = [];
  /** The buckets that have not confirmed the commit. */
  readonly #unfinished: BucketName[] = [];

  constructor(caller: Caller<CommitService>, options: Options, deadline: number) {
    this.#caller = withoutConnection(caller);
    this.#options = options;
    this.#deadline = deadline;
  }

  start(plan: TransactionPlan): Promise<TransactionOutcome> {
    return new Promise((resolve, reject) => {
      const reply = (outcome: TransactionOutcome | RumeurError): void => {
        if (outcome instanceof RumeurError) reject(outcome);
        else resolve(outcome);
      };
      this.#drive(plan, reply).catch(reject);
    });
  }

  /** A backup or a burst must only delay a commit. In both cases, the failed attempt has written nothing. */
  mayRepeatAfter({ code, retryable }: RumeurError): boolean {
    if (this.#wasPaused) return retryable;
    return this.#wasOverdue && code === 'TRANSACTION_ABORTED';
  }

  async #drive(
    plan: TransactionPlan,
    reply: (outcome: TransactionOutcome | RumeurError) => void,
  ): Promise<void> {
    const { faultInjector } = this.#caller.services;
    const machine = coordinate(plan);
    let next = machine.next();
    while (!next.done) {
      const { steps, outcome } = next.value;
      if (steps.some(({ command }) => command.do === 'finish' && command.commit)) {
        faultInjector?.afterDecision?.();
      }
      const replies = Promise.all(steps.map((step) => this.#send(step)));
      if (outcome) reply(outcome);
      next = machine.next(await replies);
    }
  }

  async #send(step: TransactionStep): Promise<StepReply> {
    const { bucket, command } = step;
    const { session, timeoutMs } = this.#options;
    // A short timeout must not leave keys locked until recovery, so it applies only to the first round.
    const isFirstRound = command.do === 'commit' || command.do === 'prepare';
    const stepOptions: { session?: string; timeoutMs?: number } = {};
    if (timeoutMs !== undefined && isFirstRound) {
      stepOptions.timeoutMs = Math.max(1, Math.ceil(this.#deadline - performance.now()));
    }
    if (session !== undefined && command.do !== 'forget') {
      // The session must not delay or fail a later round, because the keys are locked by then.
      stepOptions.session = isFirstRound ? session : NEW_SESSION_TOKEN;
    }
    const sent = await sendStep(this.#caller, step, stepOptions);
    if (sent.session !== undefined) this.#tokens.push(sent.session);
    if (command.do === 'finish' && sent.reply instanceof RumeurError) this.#unfinished.push(bucket);
    if (sent.reply === 'deleted' || sent.reply instanceof RumeurError) return sent.reply;
    if ('isPaused' in sent.reply) this.#wasPaused = true;
    if (command.do === 'decide' && !sent.reply.verdict) this.#wasOverdue = true;
    return sent.reply;
  }

  /** Waits until a commit has taken effect in every bucket. @throws `OUTCOME_UNKNOWN` if one cannot confirm it */
  async whenFinished(): Promise<void> {
    await Promise.all(this.#unfinished.map((bucket) => this.#waitForRecovery(bucket)));
  }

  /** Returns a token that covers all writes. */
  extendSession(): Pick<Reply, 'session'> {
    return this.#caller.services.sessions.merge(this.#caller, this.#options, this.#tokens);
  }

  /** A linearizable scan waits until recovery has finished the transaction in this bucket. */
  async #waitForRecovery(bucket: BucketName): Promise<void> {
    const { session = NEW_SESSION_TOKEN } = this.#options;
    const options = { bucket, session, limit: 1, consistency: 'linearizable' } as const;
    try {
      const reply = await this.#caller.router.run(LIST_KEYS, this.#caller, [], options);
      if (reply.session !== undefined) this.#tokens.push(reply.session);
    } catch (thrown) {
      throw new RumeurError(
        'OUTCOME_UNKNOWN',
        `the transaction is committed, but bucket '${toUserName(bucket)}' has not confirmed its writes, so reads may not see them yet`,
        { hint: 'retry with the same idempotency key, and never without one', cause: toRumeurError(thrown) },
      );
    }
  }
}

/** Omits `expiresAt` from every transaction, because a commit across buckets cannot report it. */
function toItemResult({
  sum,
  ...row
}: OpResultRow): Omit<OpResultRow, 'sum' | 'expiresAt'> & { value?: number } {
  const result = sum === undefined ? row : { ...row, value: sum };
  delete result.expiresAt;
  return result;
}
