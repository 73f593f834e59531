/**
 * Commits a transaction in gossip buckets, at this peer. See "Commits across buckets" in docs/internals/replication.md.
 *
 * Each part passes the stages of a call as a batch of its bucket, so it gets their call order, catch-up, session and
 * visibility. Its handler waits until all parts have got that far, and the last one submits the commit.
 */
import * as z from 'zod';
import type { Reply } from '../../contract/operation.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import { OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import type { Argument } from '../../contract/parameter-builders.ts';
import { withIdempotencyKey } from '../../contract/shared-arguments.ts';
import type { Options } from '../../contract/shared-options.ts';
import type { TransactionWriteResult } from '../../contract/types/transactions.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { estimateOpSize, type WriteOp } from '../../model/write-op.ts';
import type { OpResult } from '../../replica/core/inputs-and-effects.ts';
import { getRemainingMs, withDeadline } from '../call-waits.ts';
import { isConditional } from '../decider/is-conditional.ts';
import { buildOperation, type Caller } from '../define-operation.ts';
import { formatWriteId } from '../kv/reads/rows.ts';
import { retryWhileCatchingUp } from '../kv/retry-while-catching-up.ts';
import { awaitBatchQuorum } from '../kv/writes/write-quorum.ts';
import { gather } from '../placement/route-call.ts';
import { findPendingCopy, type GossipPart, splitIntoParts } from './gossip-parts.ts';
import type { ParsedItem } from './items.ts';

type GossipCaller = Caller<
  | 'configuredDefaults'
  | 'decider'
  | 'engine'
  | 'kv'
  | 'placement'
  | 'sessions'
  | 'storedBytes'
  | 'waitingCalls'
>;

/** The results of each part. */
type CommitResults = readonly (readonly OpResult[])[];

type PartReply = Reply<{ readonly results: readonly TransactionWriteResult[] }>;

/** Receives the options that the stages have given a part. */
type PartHandler = (options: Options) => Promise<PartReply>;

const defineParsedArgument = <T>(name: string): Argument<T> => ({
  name,
  description: name,
  schema: () => z.unknown(),
  parse: (parsed) => parsed as T,
});

const PART = buildOperation({
  name: 'batch',
  summary: 'writes one part of a transaction',
  args: [defineParsedArgument<readonly WriteOp[]>('ops'), defineParsedArgument<PartHandler>('handler')],
  output: ({ reply }) => reply(z.unknown()),
  access: 'write',
  resource: 'content',
  isLocal: true,
  handler: (_caller, [, handle], options) => handle(options),
});

/** Runs an authorized transaction. If no part must wait, it submits the writes synchronously. */
export function commitInGossipBuckets(
  caller: GossipCaller,
  items: readonly ParsedItem[],
  requested: Options,
): Promise<ReplyOf<'txn'>> {
  const { engine, placement, waitingCalls } = caller.services;
  engine.inspector.requireUpgradedCluster('a transaction in gossip buckets');
  const options = withDeadline(caller, requested);
  const bytes = items.reduce((total, item) => total + ('version' in item ? 0 : estimateOpSize(item)), 0);
  const start = (): Promise<ReplyOf<'txn'>> =>
    new GossipCommit(caller, splitIntoParts(placement, items, options), options).run();
  const pending = findPendingCopy(caller, items, options);
  if (!pending) return caller.trackWrite(bytes, start);
  const isOver = (): boolean => findPendingCopy(caller, items, options) === undefined;
  const wait = { isOver, createTimeoutError: () => pending, holdsKeys: true };
  return caller.trackWrite(bytes, () =>
    waitingCalls.hold({ operation: {}, caller, args: [], options }, start, wait),
  );
}

class GossipCommit {
  readonly #caller: GossipCaller;
  readonly #parts: readonly GossipPart[];
  readonly #options: Options;
  /** The number of parts that have passed the stages. */
  #readyCount = 0;
  /** The buckets in which the commit has a condition for the whole cluster. */
  readonly #conditional: BucketName[] = [];
  readonly #committed = Promise.withResolvers<CommitResults>();

  constructor(caller: GossipCaller, parts: readonly GossipPart[], options: Options) {
    this.#caller = caller;
    this.#parts = parts;
    this.#options = options;
    // If all parts fail in their stages, none waits for the commit.
    this.#committed.promise.catch(() => undefined);
  }

  async run(): Promise<ReplyOf<'txn'>> {
    const calls = this.#parts.map((part, index) => () => this.#runPart(part, index));
    const { replies, sessionField } = await gather(this.#caller, this.#options, 'write', calls);
    const results: TransactionWriteResult[] = [];
    for (const [index, { positions }] of this.#parts.entries()) {
      const partResults = replies[index]?.value.results ?? [];
      for (const [i, result] of partResults.entries()) results[positions[i] as number] = result;
    }
    return { value: { ok: true, results }, ...sessionField };
  }

  async #runPart(part: GossipPart, index: number): Promise<PartReply> {
    const { configuredDefaults, sessions } = this.#caller.services;
    const handle: PartHandler = (staged) => this.#handlePart(part, index, staged);
    try {
      const narrowed = sessions.narrow(this.#options, part.bucket);
      const options = configuredDefaults.apply(OPERATION_TABLE.batch, narrowed);
      return await PART.execute(this.#caller, [part.ops, handle], options);
    } catch (thrown) {
      // The other parts must not wait for this one.
      this.#committed.reject(thrown);
      throw thrown;
    }
  }

  async #handlePart({ bucket, ops }: GossipPart, index: number, staged: Options): Promise<PartReply> {
    const { auth, services } = this.#caller;
    for (const op of ops) {
      if ('patch' in op) services.storedBytes.chargeRewrite(auth.callerId, bucket, op.key);
    }
    const call = { operation: PART, args: [ops], options: staged };
    if (isConditional(call, services.engine)) this.#conditional.push(bucket);
    this.#readyCount++;
    if (this.#readyCount === this.#parts.length) this.#committed.resolve(this.#commit());
    const committed = await this.#committed.promise;
    const written = (committed[index] ?? []).map(toItemResult);
    const options = { ...this.#options, ...(staged.acks !== undefined && { acks: staged.acks }) };
    const results = await awaitBatchQuorum(services.kv, bucket, ops, written, options);
    return { value: { results } };
  }

  async #commit(): Promise<CommitResults> {
    const { decider, engine, kv } = this.#caller.services;
    const { idempotencyKey } = this.#options;
    const writes = this.#parts.map(({ bucket, ops }) => ({
      bucket,
      ops: withIdempotencyKey(ops, idempotencyKey),
    }));
    // A part of an earlier attempt may be in transit.
    const write = async (): Promise<CommitResults> =>
      retryWhileCatchingUp(() => kv.commit(writes), getRemainingMs(this.#options));
    if (this.#conditional.length === 0 || engine.inspector.linkCount === 0) return write();
    return decider.decideHere(this.#conditional, performance.now() + getRemainingMs(this.#options), write);
  }
}

const toItemResult = ({ found, entry, sum }: OpResult): TransactionWriteResult => ({
  found,
  ...(sum !== undefined && { value: sum }),
  ...(entry && formatWriteId(entry)),
});
