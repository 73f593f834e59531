import type { Driver } from 'unstorage';
import { type BucketSource, toBucket } from './arguments.js';
import { toOptionalTtl } from './stores/conversions.js';
import { followKeys } from './stores/follow-keys.js';
import { getAll } from './stores/get-all.js';

/**
 * Creates a driver for unstorage 1. The `ttl` option is in seconds. `watch` reports the writes of every peer.
 * If a watch fails, the driver logs the error to the console, watches again, and reports every key.
 *
 * ```ts
 * const storage = createStorage({ driver: rumeurDriver(db) });
 * await storage.setItem('users:1', { name: 'Ada' }, { ttl: 3600 });
 * ```
 */
export function rumeurDriver(source: BucketSource): Driver {
  const bucket = toBucket<string | Uint8Array>(source);
  const getItem = async (key: string) => (await bucket.get(key)) ?? null;
  const setItem = async (key: string, value: string | Uint8Array, { ttl }: { ttl?: number } = {}) => {
    await bucket.set(key, value, { ttlMs: toOptionalTtl(ttl, 1000) });
  };
  return {
    name: 'rumeur',
    hasItem: (key) => bucket.has(key),
    getItem,
    getItemRaw: getItem,
    async getItems(items) {
      const keys = items.map(({ key }) => key);
      const values = await getAll(bucket, keys);
      return keys.map((key, index) => ({ key, value: values[index] ?? null }));
    },
    setItem,
    setItemRaw: setItem,
    async removeItem(key) {
      await bucket.delete(key);
    },
    getKeys: (prefix) => bucket.keys({ prefix }).toArray(),
    async clear(prefix = '') {
      await bucket.clear({ prefix, all: prefix === '' });
    },
    watch: (notify) => followKeys(bucket, notify),
  };
}
