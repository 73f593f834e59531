import QuickLRU from 'quick-lru';
import type { Config } from '../../config/config.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { FairShare } from '../../model/base/fair-share.ts';
import type { TokenBucket } from '../../model/base/token-bucket.ts';
import type { PutOp } from '../../model/write-op.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Engine } from '../../runtime/engine.ts';
import { processHeap } from '../../runtime/js-heap.ts';
import { type ReadBudget, SET_VALUE_COST } from '../kv/reads/read-budget.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import { measureEntries } from '../kv/reads/rows.ts';
import type { PendingValues } from '../kv/writes/pending-values.ts';
import { ANONYMOUS_CALLER, createRateBucket, type QuotaSection } from './caller-quota.ts';
import { isSubject } from './end-user-rules.ts';

const MAX_BYTE_BUDGETS = 16_384;
/** `CallerQuota` pauses a caller whose debt is below this, so its reads must not fail sooner. */
const READ_GRACE_MS = 1000;
/**
 * What all subjects together may read in one turn of the event loop. Reads that wait for the same event all run
 * before the first reply counts as a client's backlog.
 */
const MAX_TURN_READ_BYTES = Math.min(64 * 2 ** 20, processHeap.maxBytes / 16);

function findSection(callerId: string): QuotaSection {
  if (isSubject(callerId)) return 'subject';
  return callerId === ANONYMOUS_CALLER ? 'anonymous' : 'token';
}

/**
 * Applies a caller's `bytesPerSecond` to the stored values that its small calls write again, and to those that a
 * subject reads. `CallerQuota` cannot do that, because only a holder of the bucket knows the size of a value.
 */
export class StoredBytesLimiter {
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #limits: Config['limits'];
  readonly #pendingBytes: FairShare;
  readonly #pendingValues: PendingValues;
  /** The map keeps up to twice its `maxSize`. */
  readonly #budgets = new QuickLRU<string, TokenBucket>({ maxSize: MAX_BYTE_BUDGETS / 2 });
  #turnReadBytes = 0;

  /** @param pendingBytes the writes of subjects that the store may not show yet */
  constructor(
    engine: Engine,
    reads: ReaderProvider,
    { limits }: Config,
    pendingBytes: FairShare,
    pendingValues: PendingValues,
  ) {
    this.#engine = engine;
    this.#reads = reads;
    this.#limits = limits;
    this.#pendingBytes = pendingBytes;
    this.#pendingValues = pendingValues;
  }

  /** Call it before a write that copies the current value of a key. @throws `RATE_LIMITED` */
  chargeRewrite(callerId: string | undefined, bucketName: string, key: string): void {
    if (callerId === undefined) return;
    const bucket = this.#engine.bucket(bucketName);
    // Such a bucket writes only the members that change.
    if (bucket.policy.storesSetMembers) return;
    // A subject cannot use `touch`, so its call parses an object, or a set that is stored as one value.
    this.#chargeValue(callerId, bucket, key, isSubject(callerId) ? SET_VALUE_COST : 1);
  }

  #chargeValue(callerId: string, bucket: BucketState, key: string, costPerByte: number): void {
    const budget = this.#getBudget(callerId);
    this.#check(callerId, budget, 0);
    const storedBytes = measureEntries(this.#reads.reader.cell(bucket, key));
    // The call follows the pending writes. Both counts may include the same ones.
    const pendingOfKey = this.#pendingValues.getBytes(bucket.name, key);
    const pendingBytes = Math.max(pendingOfKey, this.#pendingBytes.getUsage(callerId));
    budget.spend(performance.now(), costPerByte * (storedBytes + pendingBytes));
  }

  /** A leader must read the value of a key to learn whether it is a number. @throws `RATE_LIMITED` */
  chargeIncrement(callerId: string, bucketName: string, key: string): void {
    const bucket = this.#engine.bucket(bucketName);
    if (bucket.policy.usesConsensus) this.#chargeValue(callerId, bucket, key, 1);
  }

  /** The delete of a set visits all of its members, even removed ones. @throws `RATE_LIMITED` */
  chargeDeletes(callerId: string, bucketName: string, ops: readonly PutOp[]): void {
    const bucket = this.#engine.bucket(bucketName);
    if (!bucket.policy.storesSetMembers) return;
    const { reader } = this.#reads;
    const budget = this.createReadBudget(callerId);
    for (const { key } of ops) reader.withBudget(budget, () => [...reader.setMemberCells(bucket, key)]);
  }

  createReadBudget(callerId: string): ReadBudget {
    const budget = this.#getBudget(callerId);
    return {
      callerId,
      check: () => {
        this.#check(callerId, budget, READ_GRACE_MS);
        this.#checkTurn();
      },
      spend: (bytes) => {
        budget.spend(performance.now(), bytes);
        this.#chargeTurn(bytes);
      },
    };
  }

  #checkTurn(): void {
    if (this.#turnReadBytes < MAX_TURN_READ_BYTES) return;
    throw new RumeurError('OVERLOADED', 'clients with a JWT are reading too much data at once', {
      hint: 'retry, or read fewer large values at a time',
    });
  }

  #chargeTurn(bytes: number): void {
    const isFirstCharge = this.#turnReadBytes === 0 && bytes > 0;
    this.#turnReadBytes += bytes;
    if (!isFirstCharge) return;
    setImmediate(() => {
      this.#turnReadBytes = 0;
    });
  }

  #getBudget(callerId: string): TokenBucket {
    const { bytesPerSecond } = this.#limits[findSection(callerId)];
    const budget = this.#budgets.get(callerId) ?? createRateBucket(bytesPerSecond);
    this.#budgets.set(callerId, budget);
    return budget;
  }

  #check(callerId: string, budget: TokenBucket, graceMs: number): void {
    const now = performance.now();
    if (budget.readyAt(now) <= now + graceMs) return;
    const section = findSection(callerId);
    const { bytesPerSecond } = this.#limits[section];
    const message = `the caller reached limits.${section}.bytesPerSecond, which is ${bytesPerSecond}`;
    throw new RumeurError('RATE_LIMITED', message, {
      hint: 'a call pays for the stored data that it reads or writes again: make fewer such calls, or keep the values smaller',
    });
  }
}
