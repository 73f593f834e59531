/** The stored fixed-window counters behind all rate limits. The first request of a key starts its window. */
import type { Bucket } from '../../contract/database.js';
import { needsVoters } from '../../contract/retry.js';
import { type ErrorCode, RumeurError } from '../../model/base/errors.js';
import { explainNewBucket } from '../../model/placement/bucket-hints.js';
import { getPolicy } from '../../model/policies/get-policy.js';
import { hasCode } from './has-code.js';

const HINTS = new Map<ErrorCode, string>([
  [
    'UNSUPPORTED_BY_POLICY',
    `${explainNewBucket('limits', 'counter')}. Then pass db.bucket('limits'). For an exact limit, use a leader bucket`,
  ],
  ['NOT_LEADER', 'do not set "forward": false for the bucket, and keep a majority of its voters running'],
]);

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
  readonly #bucket: Bucket<number>;

  constructor(bucket: Bucket<number>) {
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
    const { value, expiresAt } = await this.#bucket.incr(key, cost, options).catch(rethrowWithHint);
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
    await this.#bucket.touch(key, { ttlMs });
  }

  async reset(key: string): Promise<void> {
    await this.#bucket.delete(key);
  }

  async resetAll(prefix: string): Promise<void> {
    await this.#bucket.clear({ prefix });
  }

  /** @param key a counter that exists, so that the policy is `counter` or `leader` */
  async isCounterBucket(key: string): Promise<boolean> {
    const { policy } = await this.#bucket.explain(key);
    return !getPolicy(policy).usesConsensus;
  }
}

/** If another program has written the counter without a TTL, the window is reported to end now. */
function toUsage(count: number, expiresAt = Date.now()): RateLimitUsage {
  return { totalHits: Math.max(0, count), resetTime: new Date(expiresAt) };
}

/** Replaces the hint of an error that results from the bucket's config. */
function rethrowWithHint(cause: unknown): never {
  for (const [code, hint] of HINTS) {
    if (!hasCode(cause, code)) continue;
    const { message, details } = cause as RumeurError;
    // This error already has the right hint.
    if (needsVoters(cause as RumeurError)) throw cause;
    throw new RumeurError(code, `cannot count the request: ${message}`, { hint, details, cause });
  }
  throw cause;
}
