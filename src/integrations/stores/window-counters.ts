/** The stored fixed-window counters behind all rate limits. The first request of a key starts its window. */
import type { Bucket } from '../../contract/database.ts';
import { needsVoters } from '../../plumbing/async/retry.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { isBucketName } from '../../model/base/ids.ts';
import { explainNewBucket } from '../../model/placement/bucket-hints.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { encodeId } from './conversions.ts';
import { hasCode } from './has-code.ts';
import type { StoreBucket } from './store-bucket.ts';

/** The current window of a key. */
export interface RateLimitUsage {
  /** The total cost of the requests in the window, including rejected requests. */
  readonly totalHits: number;
  /** When the window ends, by the clock of the cluster. */
  readonly resetTime: Date;
}

/** Maps the ids of one limiter's clients to counters. Calls wait for the database, and keep their order. */
export class WindowCounters {
  readonly #bucket: StoreBucket<number>;
  readonly #getPrefix: () => string;

  /** @param getPrefix is called only once the database has opened */
  constructor(bucket: StoreBucket<number>, getPrefix: () => string) {
    this.#bucket = bucket;
    this.#getPrefix = getPrefix;
  }

  async read(id: unknown): Promise<RateLimitUsage | undefined> {
    const counter = await this.#call(id, (bucket, key) => bucket.entry(key));
    return counter && toUsage(counter.value, counter.expiresAt);
  }

  /** @param isAsynchronous whether to return before near peers can read the count. Requires a `counter` bucket. */
  async add(id: unknown, cost: number, windowMs: number, isAsynchronous = false): Promise<RateLimitUsage> {
    const counted = this.#call(id, (bucket, key) => {
      const acks = bucket.defaults.acks ?? (isAsynchronous ? 1 : undefined);
      // The bound sends the increment to the deciding peer. It also removes the negative count that refunds on
      // both sides of a partition can leave.
      return bucket.incr(key, cost, { min: cost, clamp: true, ttlMs: windowMs, acks });
    });
    const { value, expiresAt } = await counted.catch((cause: unknown) => this.#rethrowWithHint(cause));
    return toUsage(value, expiresAt);
  }

  /** Subtracts `cost`, down to `min`. Does nothing if the key has no window. */
  async refund(id: unknown, cost: number, min: number): Promise<RateLimitUsage | undefined> {
    const counter = await this.#call(id, (bucket, key) => bucket.entry(key));
    if (!counter) return undefined;
    // If the window ends after the read, `expiresAt` keeps this call from starting another one.
    const { expiresAt } = counter;
    const { value } = await this.#call(id, (bucket, key) =>
      bucket.incr(key, -cost, { expiresAt, min, clamp: true }),
    );
    return toUsage(value, expiresAt);
  }

  /** Moves the end of a window. Requires a leader bucket. */
  async extend(id: unknown, ttlMs: number): Promise<void> {
    await this.#call(id, (_bucket, key) => this.#bucket.touch(key, ttlMs));
  }

  /** Unlike the deletes of other stores, a reset is not repeated, because that would delete newer counts. */
  async reset(id: unknown): Promise<void> {
    await this.#call(id, (bucket, key) => bucket.delete(key));
  }

  async resetAll(): Promise<void> {
    await this.#bucket.call((bucket) => bucket.clear({ prefix: this.#getPrefix() }));
  }

  /** @param id has a counter, so that the policy is `counter` or `leader` */
  async isCounterBucket(id: unknown): Promise<boolean> {
    const { policy } = await this.#call(id, (bucket, key) => bucket.explain(key));
    return !getPolicy(policy).usesConsensus;
  }

  /** @throws `UNSUPPORTED_BY_POLICY` unless the policy is `leader` */
  async requireLeaderBucket(): Promise<void> {
    // Only a leader bucket accepts a linearizable read. The key does not have to exist.
    await this.#call('policy', (bucket, key) => bucket.has(key, { consistency: 'linearizable' }));
  }

  /** A `keyGenerator` in plain JavaScript may return a numeric user id, or `undefined` for a missing header. */
  #call<R>(id: unknown, action: (bucket: Bucket<number>, key: string) => Promise<R>): Promise<R> {
    return this.#bucket.call((bucket) => action(bucket, this.#getPrefix() + encodeId(String(id))));
  }

  /** Replaces the hint of an error that results from the bucket's config. */
  async #rethrowWithHint(cause: unknown): Promise<never> {
    const { name } = await this.#bucket.open();
    const hint = findHint(cause, name);
    if (hint === undefined) throw cause;
    const { code, message, details } = cause as RumeurError;
    throw new RumeurError(code, `cannot count the request: ${message}`, { hint, details, cause });
  }
}

/** If another program has written the counter without a TTL, the window is reported to end now. */
function toUsage(count: number, expiresAt = Date.now()): RateLimitUsage {
  return { totalHits: Math.max(0, count), resetTime: new Date(expiresAt) };
}

function findHint(error: unknown, bucket: string): string | undefined {
  const alternative = 'For a limit that also holds in a partition, use a leader bucket';
  if (hasCode(error, 'BUCKET_UNKNOWN') && isBucketName(bucket)) {
    return `${explainNewBucket(bucket, 'counter')}. ${alternative}`;
  }
  if (hasCode(error, 'UNSUPPORTED_BY_POLICY')) {
    return `${explainNewBucket('limits', 'counter')}. Then pass the option { bucket: 'limits' }. ${alternative}`;
  }
  // The error for missing voters already has the right hint.
  if (hasCode(error, 'NOT_LEADER') && !needsVoters(error as RumeurError)) {
    return 'do not set "forward": false for the bucket, and keep a majority of its voters running';
  }
  return undefined;
}
