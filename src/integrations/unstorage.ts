import type { Driver, StorageValue } from 'unstorage';
import { checkOptionNames, checkString } from '../contract/key-value-validation.ts';
import { invalidArgument } from '../model/base/errors.ts';
import type { BucketSource, StoreOptions } from './arguments.ts';
import { toOptionalTtl } from './stores/conversions.ts';
import { followKeys } from './stores/follow-keys.ts';
import { ItemStore } from './stores/item-store.ts';
import { StoreBucket } from './stores/store-bucket.ts';

/** The options of `rumeurDriver`. `base` and `ttl` replace those of the Redis driver. */
export interface DriverOptions extends StoreOptions {
  /** Separates the drivers of one bucket. The keys have the prefix `unstorage:<base>:`. Default: empty. */
  readonly base?: string | undefined;
  /** The TTL of an item that has no `ttl` of its own, in seconds. Default: no expiry. */
  readonly ttl?: number | undefined;
}

/**
 * Creates a driver for unstorage. Keys can have any length. `watch` reports the writes of every peer.
 * If a watch fails, the driver logs the error to the console, watches again, and reports every key.
 *
 * ```ts
 * const storage = createStorage({ driver: rumeurDriver(db) });
 * await storage.setItem('users:1', { name: 'Ada' }, { ttl: 3600 });
 * ```
 * @throws `ARGUMENT_INVALID`
 */
export function rumeurDriver(source: BucketSource, options: DriverOptions = {}): Driver {
  checkOptionNames(options, ['bucket', 'base', 'ttl']);
  const { bucket, base = '', ttl: defaultTtl = 0 } = options;
  checkString(base, '"base"');
  const isValidTtl = defaultTtl >= 0;
  if (!isValidTtl) throw invalidArgument('"ttl" must be a number of seconds, or 0 for no expiry');
  const items = new ItemStore(new StoreBucket(source, bucket), `unstorage:${base.replace(/:$/, '')}:`);
  return {
    name: 'rumeur',
    options,
    hasItem: (key) => items.has(key),
    getItem: (key) => items.get(key).then(toStorageValue),
    async getItems(requested) {
      const keys = requested.map(({ key }) => key);
      const values = await items.getMany(keys);
      return keys.map((key, index) => ({ key, value: toStorageValue(values[index]) }));
    },
    setItem(key, value, itemOptions?: { ttl?: number }) {
      return items.set(key, value, toOptionalTtl(itemOptions?.ttl ?? defaultTtl, 1000));
    },
    async removeItem(key) {
      await items.delete(key);
    },
    getKeys: (prefix?: string) => items.listKeys(prefix ?? ''),
    clear: (prefix?: string) => items.clear(prefix ?? ''),
    watch: (notify) => followKeys(items, notify),
  };
}

const toStorageValue = (value: unknown): StorageValue => value ?? null;
