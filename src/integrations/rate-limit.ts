/**
 * `rumeur/rate-limit`: fixed-window rate limits that all processes share. The first request of a key starts
 * its window.
 *
 * In a `leader` bucket the limit is exact. In a `counter` bucket a
 * peer counts only the requests that have reached it, so each side of a partition admits the whole limit.
 * Each process may also hold up to 5% of the limit in memory (`syncIntervalMs`).
 * See docs/reference/adapters.md.
 *
 * @packageDocumentation
 */
import { checkOptionNames, checkString } from '../contract/key-value-validation.ts';
import { MAX_TTL_MS } from '../contract/limits.ts';
import { type BucketSource, checkInteger } from './arguments.ts';
import {
  COUNTER_OPTION_NAMES,
  type CounterSettings,
  getDefaultPrefix,
  LocalCounters,
  parseCounterOptions,
  type RateLimitStoreOptions,
} from './stores/local-counters.ts';
import { StoreBucket } from './stores/store-bucket.ts';
import type { RateLimitUsage } from './stores/window-counters.ts';

export type { RateLimitStoreOptions, RateLimitUsage };

/** The options of `RateLimiter`. */
export interface RateLimiterOptions extends RateLimitStoreOptions {
  /** The total cost that one key may consume in a window. */
  readonly limit: number;
  /** The length of a window, in milliseconds. */
  readonly windowMs: number;
}

/** The result of `RateLimiter.consume`. */
export interface RateLimitResult extends RateLimitUsage {
  /** Whether the request is within the limit. */
  readonly allowed: boolean;
  /** The cost that the key may still consume in the window. */
  readonly remaining: number;
}

/**
 * A store for express-rate-limit. Its methods fail with the errors of `incr`.
 *
 * ```ts
 * app.use(rateLimit({ limit: 100, windowMs: 60_000, store: new RumeurRateLimitStore(db.bucket('limits')) }));
 * ```
 */
export class RumeurRateLimitStore {
  readonly #bucket: StoreBucket<number>;
  readonly #settings: CounterSettings;
  #counters: LocalCounters;
  #windowMs = 60_000;
  /** 0 if the limit is unknown. */
  #limit = 0;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RateLimitStoreOptions = {}) {
    this.#settings = parseCounterOptions(options);
    this.#bucket = new StoreBucket(source, options.bucket);
    this.#counters = this.#createCounters();
  }

  /** The prefix of all keys. Its default depends on the arguments of `init`. */
  get prefix(): string {
    return this.#counters.prefix;
  }

  /**
   * Sets the length of a window and the limit. express-rate-limit calls this method. Unless `limit` is a
   * number, the store writes every request.
   * @throws `ARGUMENT_INVALID`
   */
  init({ windowMs, limit }: { readonly windowMs: number; readonly limit?: unknown }): void {
    this.#limit = typeof limit === 'number' ? limit : 0;
    this.#windowMs = checkInteger('windowMs', Math.ceil(windowMs), 1, MAX_TTL_MS);
    this.#counters = this.#createCounters();
  }

  /** Returns the current window of a key, or `undefined` if there is none. Includes the counts that this store holds. */
  get(key: string): Promise<RateLimitUsage | undefined> {
    return this.#counters.read(key);
  }

  /** Counts a request. @throws `UNSUPPORTED_BY_POLICY` unless the policy is `counter` or `leader` */
  async increment(key: string, cost = 1): Promise<RateLimitUsage> {
    return this.#counters.add(key, checkInteger('cost', cost, 1), this.#windowMs, this.#limit);
  }

  /** Subtracts a request from the current window, down to zero. Does nothing if the key has no window. */
  async decrement(key: string, cost = 1): Promise<void> {
    await this.#counters.refund(key, checkInteger('cost', cost, 1));
  }

  /** Ends the window of a key. */
  resetKey(key: string): Promise<void> {
    return this.#counters.reset(key);
  }

  /** Deletes all keys that start with `prefix`. */
  resetAll(): Promise<void> {
    return this.#counters.resetAll();
  }

  #createCounters(): LocalCounters {
    return new LocalCounters(this.#bucket, this.#settings, getDefaultPrefix(this.#limit, this.#windowMs));
  }
}

/**
 * A rate limiter for any framework. Its methods fail with the errors of `incr`.
 *
 * ```ts
 * const logins = new RateLimiter(db.bucket('limits'), { limit: 5, windowMs: 900_000, prefix: 'login:' });
 * if (!(await logins.consume(email)).allowed) return reply.code(429).send();
 * ```
 */
export class RateLimiter {
  readonly #store: RumeurRateLimitStore;
  readonly #limit: number;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RateLimiterOptions) {
    checkOptionNames(options, ['limit', 'windowMs', ...COUNTER_OPTION_NAMES]);
    const { limit, windowMs, ...storeOptions } = options;
    this.#limit = checkInteger('limit', limit, 0);
    this.#store = new RumeurRateLimitStore(source, storeOptions);
    this.#store.init({ windowMs, limit });
  }

  /**
   * Counts a request, and returns whether it is within the limit. A rejected request is counted too.
   * @param key any string
   * @param cost a positive integer, default 1
   * @throws `UNSUPPORTED_BY_POLICY` unless the policy is `counter` or `leader`
   */
  async consume(key: string, cost = 1): Promise<RateLimitResult> {
    const usage = await this.#store.increment(parseKey(key), cost);
    const left = this.#limit - usage.totalHits;
    return { allowed: left >= 0, remaining: Math.max(0, left), ...usage };
  }

  /** Subtracts `cost` (default 1) from the current window, if there is one. The count stops at zero. */
  async refund(key: string, cost = 1): Promise<void> {
    await this.#store.decrement(parseKey(key), cost);
  }

  /** Ends the window of a key. */
  async reset(key: string): Promise<void> {
    await this.#store.resetKey(parseKey(key));
  }
}

/** Accepts a numeric user id too. @throws `ARGUMENT_INVALID` */
function parseKey(key: unknown): string {
  if (typeof key === 'number') return String(key);
  checkString(key, 'the key of a rate limit');
  return key;
}
