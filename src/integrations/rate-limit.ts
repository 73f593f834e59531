/**
 * `rumeur/rate-limit`: fixed-window rate limits that all processes share. The first request of a key starts
 * its window.
 *
 * A healthy cluster admits no more than the limit. In a `counter` bucket, a process may reserve up to 5% of the limit
 * ahead (`syncIntervalMs`), and each side of a partition admits the rest of the limit. A `leader` bucket is exact.
 * See docs/reference/adapters.md.
 *
 * @packageDocumentation
 */
import { checkOptionNames, checkString } from '../contract/key-value-validation.ts';
import { MAX_TTL_MS } from '../contract/limits.ts';
import { type BucketSource, checkInteger } from './arguments.ts';
import { findCallSite, LimiterPrefix } from './stores/limiter-prefix.ts';
import {
  COUNTER_OPTION_NAMES,
  type CounterSettings,
  parseCounterOptions,
  type RateLimitStoreOptions,
  ReservingCounters,
} from './stores/reserving-counters.ts';
import { StoreBucket } from './stores/store-bucket.ts';
import { type RateLimitUsage, WindowCounters } from './stores/window-counters.ts';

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
  readonly #site: string;
  /** Both are created by `init`, or by the first call of a store that is used without it. */
  #prefix: LimiterPrefix | undefined;
  #counters: ReservingCounters | undefined;
  #windowMs = 60_000;
  /** 0 if the limit is unknown. */
  #limit = 0;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RateLimitStoreOptions = {}) {
    this.#settings = parseCounterOptions(options);
    this.#bucket = new StoreBucket(source, options.bucket);
    this.#site = findCallSite(new.target);
  }

  /** The prefix of all keys. Its default depends on the arguments of `init`. */
  get prefix(): string {
    return this.#getPrefix().text;
  }

  /**
   * Sets the length of a window and the limit. express-rate-limit calls this method. Unless `limit` is a
   * number, the store writes every request.
   * @throws `ARGUMENT_INVALID`
   */
  init({ windowMs, limit }: { readonly windowMs: number; readonly limit?: unknown }): void {
    this.#limit = typeof limit === 'number' ? limit : 0;
    this.#windowMs = parseWindow(windowMs);
    this.#prefix = undefined;
    this.#counters = this.#createCounters();
  }

  /** Returns the current window of a key, or `undefined` if there is none. Includes what other processes have reserved. */
  get(key: string): Promise<RateLimitUsage | undefined> {
    return this.#getCounters().read(key);
  }

  /** Counts a request. @throws `UNSUPPORTED_BY_POLICY` unless the policy is `counter` or `leader` */
  async increment(key: string, cost = 1): Promise<RateLimitUsage> {
    return this.#getCounters().add(key, parseCost(cost), this.#windowMs, this.#limit);
  }

  /** Subtracts a request from the current window, down to zero. Does nothing if the key has no window. */
  async decrement(key: string, cost = 1): Promise<void> {
    await this.#getCounters().refund(key, parseCost(cost));
  }

  /** Ends the window of a key. */
  resetKey(key: string): Promise<void> {
    return this.#getCounters().reset(key);
  }

  /** Deletes all keys that start with `prefix`. */
  resetAll(): Promise<void> {
    return this.#getCounters().resetAll();
  }

  #getPrefix(): LimiterPrefix {
    const traits = { site: this.#site, limit: this.#limit, windowMs: this.#windowMs };
    this.#prefix ??= new LimiterPrefix(this.#bucket, this.#settings.prefix, traits);
    return this.#prefix;
  }

  #getCounters(): ReservingCounters {
    this.#counters ??= this.#createCounters();
    return this.#counters;
  }

  #createCounters(): ReservingCounters {
    const prefix = this.#getPrefix();
    return new ReservingCounters(new WindowCounters(this.#bucket, () => prefix.use()), this.#settings);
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
  readonly #counters: ReservingCounters;
  readonly #limit: number;
  readonly #windowMs: number;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RateLimiterOptions) {
    checkOptionNames(options, ['limit', 'windowMs', ...COUNTER_OPTION_NAMES]);
    const { limit, windowMs, ...storeOptions } = options;
    this.#limit = checkInteger('limit', limit, 0);
    this.#windowMs = parseWindow(windowMs);
    const settings = parseCounterOptions(storeOptions);
    const bucket = new StoreBucket<number>(source, options.bucket);
    const traits = { site: findCallSite(new.target), limit, windowMs: this.#windowMs };
    const prefix = new LimiterPrefix(bucket, settings.prefix, traits);
    this.#counters = new ReservingCounters(new WindowCounters(bucket, () => prefix.use()), settings);
  }

  /**
   * Counts a request, and returns whether it is within the limit. A rejected request is counted too.
   * @param key any string
   * @param cost a positive integer, default 1
   * @throws `UNSUPPORTED_BY_POLICY` unless the policy is `counter` or `leader`
   */
  async consume(key: string, cost = 1): Promise<RateLimitResult> {
    const usage = await this.#counters.add(parseKey(key), parseCost(cost), this.#windowMs, this.#limit);
    const left = this.#limit - usage.totalHits;
    return { allowed: left >= 0, remaining: Math.max(0, left), ...usage };
  }

  /** Subtracts `cost` (default 1) from the current window, if there is one. The count stops at zero. */
  async refund(key: string, cost = 1): Promise<void> {
    await this.#counters.refund(parseKey(key), parseCost(cost));
  }

  /** Ends the window of a key. */
  async reset(key: string): Promise<void> {
    await this.#counters.reset(parseKey(key));
  }
}

const parseWindow = (windowMs: number): number =>
  checkInteger('windowMs', Math.ceil(windowMs), 1, MAX_TTL_MS);
const parseCost = (cost: number): number => checkInteger('cost', cost, 1);

/** Accepts a numeric user id too. @throws `ARGUMENT_INVALID` */
function parseKey(key: unknown): string {
  if (typeof key === 'number') return String(key);
  checkString(key, 'the key of a rate limit');
  return key;
}
