/**
 * `rumeur/fastify-rate-limit`: the counters of `rumeur/rate-limit` as a store for `@fastify/rate-limit`. See
 * docs/reference/adapters.md.
 *
 * @packageDocumentation
 */
import { createOldVersionError } from '../plumbing/optional-packages.ts';
import { RumeurError } from '../model/base/errors.ts';
import type { BucketSource } from './arguments.ts';
import { hashId, settle, type StoreCallback, toTtl } from './stores/conversions.ts';
import { hasCode } from './stores/has-code.ts';
import { findCallSite, LimiterPrefix } from './stores/limiter-prefix.ts';
import {
  type CounterSettings,
  parseCounterOptions,
  type RateLimitStoreOptions,
  ReservingCounters,
} from './stores/reserving-counters.ts';
import { StoreBucket } from './stores/store-bucket.ts';
import { type RateLimitUsage, WindowCounters } from './stores/window-counters.ts';

export type { RateLimitStoreOptions };

/** The current window of a key. Both fields are 0 if there is none. */
export interface FastifyWindow {
  /** The number of requests in the window, including rejected requests. */
  current: number;
  /** The time until the window ends, in milliseconds. */
  ttl: number;
}

/** The methods that `@fastify/rate-limit` calls. */
export interface FastifyWindowStore {
  /** Counts a request. `timeWindow` is in milliseconds. */
  incr(key: string, callback: StoreCallback<FastifyWindow>, timeWindow: number, max: number): void;
  /** Reads the window. It includes the counts that other processes have reserved. */
  read(key: string, callback: StoreCallback<FastifyWindow>): void;
  /** Refunds a request. The count does not go below zero. */
  decr(key: string, callback: StoreCallback<FastifyWindow>): void;
  /** Returns the store of a route or limiter that has its own settings. */
  child(settings: object): FastifyWindowStore;
}

/** What the plugin passes to the constructor and to `child`. Its types do not declare these fields. */
interface Settings {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly routeInfo?: { readonly method?: unknown; readonly url?: string };
}

/**
 * Returns a class for the `store` option of `@fastify/rate-limit` 10.2 or later.
 *
 * ```ts
 * await app.register(rateLimit, { max: 100, store: createRateLimitStore(db.bucket('limits')) });
 * ```
 *
 * Requests fail with `UNSUPPORTED_BY_POLICY` unless the policy is `counter` or `leader`. The settings
 * `continueExceeding` and `exponentialBackoff` require `leader`.
 * @throws `ARGUMENT_INVALID`
 */
export function createRateLimitStore(
  source: BucketSource,
  options: RateLimitStoreOptions = {},
): new (settings: object) => FastifyWindowStore {
  const counterSettings = parseCounterOptions(options);
  const bucket = new StoreBucket<number>(source, options.bucket);
  const site = findCallSite(createRateLimitStore);
  return class extends WindowStore {
    constructor(settings: Settings) {
      checkPluginVersion(settings);
      const traits = { site, limit: settings.max, windowMs: settings.timeWindow };
      const prefix = new LimiterPrefix(bucket, counterSettings.prefix, traits);
      super(bucket, counterSettings, settings, () => prefix.use());
    }
  };
}

/**
 * Version 9 passes the limit where `incr` expects the window, so the store would admit every request. The store
 * cannot distinguish 9 from 10.1, so it requires `exponentialBackoff`, which 10.2 added.
 */
function checkPluginVersion(settings: object): void {
  const isFromPlugin = 'keyGenerator' in settings;
  if (isFromPlugin && !('exponentialBackoff' in settings)) {
    throw createOldVersionError('@fastify/rate-limit', '10.2');
  }
}

class WindowStore implements FastifyWindowStore {
  readonly #bucket: StoreBucket<number>;
  readonly #counterSettings: CounterSettings;
  readonly #settings: Settings;
  readonly #getPrefix: () => string;
  readonly #stored: WindowCounters;
  readonly #counters: ReservingCounters;
  /** The number of children with each name. */
  readonly #childCounts = new Map<string, number>();
  #isLeaderBucket = false;

  constructor(
    bucket: StoreBucket<number>,
    counterSettings: CounterSettings,
    settings: Settings,
    getPrefix: () => string,
  ) {
    this.#bucket = bucket;
    this.#counterSettings = counterSettings;
    this.#settings = settings;
    this.#getPrefix = getPrefix;
    this.#stored = new WindowCounters(bucket, getPrefix);
    this.#counters = new ReservingCounters(this.#stored, counterSettings);
  }

  incr(key: string, callback: StoreCallback<FastifyWindow>, timeWindow: number, max: number): void {
    const windowMs = Math.max(1, toTtl(timeWindow));
    settle(this.#count(key, windowMs, max), callback);
  }

  read(key: string, callback: StoreCallback<FastifyWindow>): void {
    settle(this.#counters.read(key).then(toWindow), callback);
  }

  decr(key: string, callback: StoreCallback<FastifyWindow>): void {
    settle(this.#counters.refund(key, 1).then(toWindow), callback);
  }

  child(settings: Settings): FastifyWindowStore {
    const { routeInfo, max, timeWindow } = settings;
    // All processes must derive the same name. It comes from the route if there is one, or from the settings.
    const parts = routeInfo?.url === undefined ? [max, timeWindow] : [routeInfo.method, routeInfo.url];
    const name = JSON.stringify(parts.map(String));
    // Several limiters can have the same name, so the id also includes the order of their creation.
    const index = this.#childCounts.get(name) ?? 0;
    this.#childCounts.set(name, index + 1);
    const childId = hashId(`${name}${index}`);
    const getPrefix = (): string => `${this.#getPrefix()}${childId}:`;
    return new WindowStore(this.#bucket, this.#counterSettings, settings, getPrefix);
  }

  async #count(key: string, windowMs: number, max: number): Promise<FastifyWindow> {
    const { continueExceeding = false, exponentialBackoff = false } = this.#settings;
    const extendsWindows = continueExceeding || exponentialBackoff;
    if (extendsWindows) await this.#requireLeaderBucket();
    const usage = await this.#counters.add(key, 1, windowMs, max);
    const excess = usage.totalHits - max;
    if (!extendsWindows || excess <= 0) return toWindow(usage);
    // `continueExceeding` restarts the window. `exponentialBackoff` doubles it with each further request.
    const ttl = continueExceeding ? windowMs : toTtl(windowMs * 2 ** (excess - 1));
    await this.#stored.extend(key, ttl);
    return { current: usage.totalHits, ttl };
  }

  /** Reports a wrong policy on the first request, and not only once a client exceeds the limit. */
  async #requireLeaderBucket(): Promise<void> {
    if (this.#isLeaderBucket) return;
    try {
      await this.#stored.requireLeaderBucket();
      this.#isLeaderBucket = true;
    } catch (cause) {
      if (!hasCode(cause, 'UNSUPPORTED_BY_POLICY')) throw cause;
      const message = '"continueExceeding" and "exponentialBackoff" require a leader bucket';
      const hint = 'pass a bucket with the policy "leader", or remove these settings';
      throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint, cause });
    }
  }
}

function toWindow(usage: RateLimitUsage | undefined): FastifyWindow {
  if (!usage) return { current: 0, ttl: 0 };
  return { current: usage.totalHits, ttl: Math.max(0, usage.resetTime.getTime() - Date.now()) };
}
