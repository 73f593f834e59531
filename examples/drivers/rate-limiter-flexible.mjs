// A store for rate-limiter-flexible. See README.md.
import { RateLimiterRes } from 'rate-limiter-flexible';
// @ts-expect-error The package has no types for the base class of its stores.
import RateLimiterStoreAbstract from 'rate-limiter-flexible/lib/RateLimiterStoreAbstract.js';

/** @typedef {{ value: number, expiresAt?: number }} Counter */

export class RateLimiterRumeur extends RateLimiterStoreAbstract {
  #bucket;

  /**
   * @param {import('rate-limiter-flexible').IRateLimiterOptions & { storeClient: import('rumeur').Bucket<number> }} options
   *   `storeClient` is a bucket with the policy `counter` or `leader`
   */
  constructor(options) {
    super(options);
    this.#bucket = options.storeClient;
  }

  /**
   * Adds points. The first call of a key starts its window.
   * @param {string} key
   * @param {number} points
   * @param {number} durationMs 0 if the key never expires
   * @param {boolean} isReset whether to replace the counter, as `block` and `set` do
   * @returns {Promise<Counter>}
   */
  async _upsert(key, points, durationMs, isReset = false) {
    if (isReset) await this.#bucket.delete(key);
    const ttlMs = durationMs > 0 ? Math.ceil(durationMs) : undefined;
    // With a bound, one peer decides all increments of the key, so no two requests get the same total.
    return this.#bucket.incr(key, points, { ttlMs, min: Number.MIN_SAFE_INTEGER, clamp: true });
  }

  /** @param {string} key */
  _get(key) {
    return this.#bucket.entry(key);
  }

  /** @param {string} key */
  async _delete(key) {
    const { found } = await this.#bucket.delete(key);
    return found;
  }

  /**
   * @param {string} _key
   * @param {number} addedPoints
   * @param {Counter} counter
   */
  _getRateLimiterRes(_key, addedPoints, { value, expiresAt }) {
    // @ts-expect-error The base class defines `points`, which an application can change.
    const remainingPoints = Math.max(0, this.points - value);
    const msBeforeNext = expiresAt === undefined ? -1 : Math.max(0, expiresAt - Date.now());
    return new RateLimiterRes(remainingPoints, msBeforeNext, value, value === addedPoints);
  }
}
