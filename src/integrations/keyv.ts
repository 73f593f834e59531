import type { Bucket } from '../contract/database.js';
import { type BucketSource, toBucket } from './arguments.js';
import { toOptionalTtl } from './stores/conversions.js';
import { getAll } from './stores/get-all.js';

/**
 * A store for Keyv. TTLs require a bucket with the policy `lww` or `leader`.
 *
 * ```ts
 * const cache = new Keyv({ store: new RumeurKeyvStore(db), namespace: 'cache', ttl: 60_000 });
 * ```
 */
export class RumeurKeyvStore {
  /** Keyv sets this field, and prefixes all its keys with the namespace. */
  namespace?: string;
  /** Keyv reads this field. */
  readonly opts = { url: '' };
  readonly #bucket: Bucket;

  constructor(source: BucketSource) {
    this.#bucket = toBucket(source);
  }

  get(key: string) {
    return this.#bucket.get(key);
  }

  getMany(keys: string[]) {
    return getAll(this.#bucket, keys);
  }

  has(key: string) {
    return this.#bucket.has(key);
  }

  async hasMany(keys: string[]) {
    const values = await this.getMany(keys);
    return values.map((value) => value !== undefined);
  }

  async set(key: string, value: string, ttlMs?: number) {
    // A value that has already expired still replaces the previous one.
    if (ttlMs !== undefined && ttlMs < 0) {
      await this.#bucket.delete(key);
      return;
    }
    await this.#bucket.set(key, value, { ttlMs: toOptionalTtl(ttlMs) });
  }

  async delete(key: string) {
    return (await this.#bucket.delete(key)).found;
  }

  async clear() {
    await this.#bucket.clear({ prefix: toPrefix(this.namespace), all: !this.namespace });
  }

  async *iterator(namespace?: string) {
    const entries = this.#bucket.entries({ prefix: toPrefix(namespace) });
    for await (const { key, value } of entries) yield [key, value];
  }
}

const toPrefix = (namespace?: string) => (namespace ? `${namespace}:` : '');
