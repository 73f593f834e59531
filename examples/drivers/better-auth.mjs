// A secondary storage for Better Auth: sessions, one-time values and rate limits. See README.md.
import { createHash, randomUUID } from 'node:crypto';

/** @typedef {import('rumeur').Database} Database */

/**
 * @param {Database | Promise<Database>} db
 * @param {{ bucket?: string }} options `bucket` must have the policy `leader`
 */
export function createSecondaryStorage(db, { bucket: name = 'auth' } = {}) {
  // A read of a leader bucket sees every completed logout, at any process.
  const openBucket = async () => (await db).bucket(name);

  return {
    /** @param {string} key */
    async get(key) {
      const bucket = await openBucket();
      return (await bucket.get(toStoredKey(key))) ?? null;
    },

    /**
     * @param {string} key
     * @param {string} value
     * @param {number} [ttlSeconds]
     */
    async set(key, value, ttlSeconds) {
      const bucket = await openBucket();
      // Without the idempotency key, a repeat could restore a session after its logout.
      const options = { ...toExpiry(ttlSeconds), idempotencyKey: randomUUID() };
      // Only that repeat has the key, so the peer can check its own copy.
      await repeatOnce(() => bucket.set(toStoredKey(key), value, { ...options, consistency: 'stale' }));
    },

    /** @param {string} key */
    async delete(key) {
      const bucket = await openBucket();
      await repeatOnce(() => bucket.delete(toStoredKey(key)));
    },

    /**
     * Returns a one-time value, such as the token of a magic link, to at most one caller.
     * @param {string} key
     */
    async getAndDelete(key) {
      const bucket = await openBucket();
      return (await bucket.take(toStoredKey(key))) ?? null;
    },

    /**
     * Counts a request. It is never repeated, because the request could then count twice.
     * @param {string} key
     * @param {number} ttlSeconds the length of the window, if this request starts one
     */
    async increment(key, ttlSeconds) {
      const bucket = await openBucket();
      const { value } = await bucket.incr(toStoredKey(key), 1, toExpiry(ttlSeconds));
      return value;
    },
  };
}

/**
 * Better Auth builds keys from the paths and tokens of requests, and Rumeur rejects a key above 8 KiB.
 * @param {string} key
 */
function toStoredKey(key) {
  return `better-auth:${createHash('sha256').update(key).digest('base64url')}`;
}

/** @param {number | undefined} ttlSeconds */
function toExpiry(ttlSeconds) {
  return ttlSeconds ? { ttlMs: Math.ceil(ttlSeconds * 1000) } : {};
}

/**
 * Runs a write again if its outcome is unknown, as when the process that ran the peer has ended.
 * @param {() => Promise<unknown>} write
 */
function repeatOnce(write) {
  return write().catch((error) => {
    if (error.code !== 'OUTCOME_UNKNOWN') throw error;
    return write();
  });
}
