/** The stored fixed-window counters behind all rate limits. The first request of a key starts its window. */
import { needsVoters } from '../../plumbing/async/retry.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { isBucketName } from '../../model/base/ids.ts';
import { explainNewBucket } from '../../model/placement/bucket-hints.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { hasCode } from './has-code.ts';
import type { StoreBucket } from './store-bucket.ts';

/** When a window ends, if the write starts one. */
export type WindowEnd = { readonly ttlMs: number } | { readonly expiresAt: number };

/** The current window of a key. */
export interface RateLimitUsage {
  /** The total cost of the requests in the window, including rejected requests. */
  readonly totalHits: number;
  /** When the window ends, by the clock of the cluster. */
  readonly resetTime: Date;
}

export class WindowCounters {
  readonly #bucket: StoreBucket<number>;

  constructor(bucket: StoreBucket<number>) {
    this.#bucket = bucket;
  }

  async read(key: string): Promise<RateLimitUsage | undefined> {
    const counter = await this.#bucket.entry(key);
    return counter && toUsage(counter.value, counter.expiresAt);
  }

  async add(key: string, cost: number, end: WindowEnd): Promise<RateLimitUsage> {
    // In a `counter` bucket, refunds at several peers can add up to a negative count.
    // `min` raises the new count to at least the cost of this request.
    const options = { min: cost, ...end };
    const { value, expiresAt } = await this.#bucket
      .incr(key, cost, options)
      .catch((cause: unknown) => this.#rethrowWithHint(cause));
    return toUsage(value, expiresAt);
  }

  /** Does nothing if the key has no window. */
  async refund(key: string, cost: number): Promise<RateLimitUsage | undefined> {
    const counter = await this.#bucket.entry(key);
    if (!counter) return undefined;
    // If the window ends after the read, `expiresAt` keeps this call from starting another one.
    const { expiresAt } = counter;
    const { value } = await this.#bucket.incr(key, -cost, { expiresAt, min: 0 });
    return toUsage(value, expiresAt);
  }

  /** Moves the end of a window. Requires a leader bucket. */
  async extend(key: string, ttlMs: number): Promise<void> {
    await this.#bucket.touch(key, ttlMs);
  }

  async reset(key: string): Promise<void> {
    // Unlike the deletes of other stores, a reset neither waits for other peers nor is repeated.
    const bucket = await this.#bucket.open();
    await bucket.delete(key);
  }

  async resetAll(prefix: string): Promise<void> {
    const bucket = await this.#bucket.open();
    await bucket.clear({ prefix });
  }

  /** @param key a counter that exists, so that the policy is `counter` or `leader` */
  async isCounterBucket(key: string): Promise<boolean> {
    const bucket = await this.#bucket.open();
    const { policy } = await bucket.explain(key);
    return !getPolicy(policy).usesConsensus;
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
  const alternative = 'For an exact limit, use a leader bucket';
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
