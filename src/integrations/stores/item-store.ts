/**
 * The items of Keyv and unstorage: values under keys of any length, all below one prefix of a bucket.
 *
 * Applications build these keys from URLs and tokens. A key that is malformed or above 1 KiB is stored as its
 * head and a hash. The head keeps it in the range of its prefix, and its value includes the whole key, for listings.
 */
import { MAX_SHORT_KEY_BYTES } from '../../model/base/ids.ts';
import { hashId } from './conversions.ts';
import type { StoreBucket } from './store-bucket.ts';

/** At three bytes for each character, the head and the hash fit in `MAX_SHORT_KEY_BYTES`. */
const MAX_HEAD_LENGTH = 320;
const MAX_CONCURRENT_DELETES = 1000;
/** Matches the result of `hashId`. */
const HASH_SUFFIX = /#[\w-]{43}$/;
const FROM_UNPAIRED_SURROGATE = /\p{Surrogate}.*/su;

export interface Item {
  readonly key: string;
  readonly value: unknown;
}

export interface TaggedItem extends Item {
  readonly tags: readonly string[] | undefined;
}

export class ItemStore {
  readonly bucket: StoreBucket;
  readonly #prefix: string;

  constructor(bucket: StoreBucket, prefix: string) {
    this.bucket = bucket;
    this.#prefix = prefix;
  }

  async get(key: string): Promise<unknown> {
    const storedKey = this.toStoredKey(key);
    return this.toItem(storedKey, await this.bucket.get(storedKey))?.value;
  }

  async getMany(keys: readonly string[]): Promise<unknown[]> {
    const storedKeys = keys.map((key) => this.toStoredKey(key));
    const values = await this.bucket.getMany(storedKeys);
    return storedKeys.map((storedKey, index) => this.toItem(storedKey, values[index])?.value);
  }

  has(key: string): Promise<boolean> {
    return this.bucket.has(this.toStoredKey(key));
  }

  async set(key: string, value: unknown, ttlMs: number | undefined, tags?: readonly string[]): Promise<void> {
    const storedKey = this.toStoredKey(key);
    const storedValue = isHashed(storedKey) ? { key: this.#prefix + key, value } : value;
    await this.bucket.set(storedKey, storedValue, ttlMs, tags);
  }

  /** Returns whether the key existed. */
  delete(key: string): Promise<boolean> {
    return this.bucket.delete(this.toStoredKey(key));
  }

  /** Uses no batch, because the keys may be in several shards. */
  async deleteMany(keys: readonly string[]): Promise<void> {
    for (let start = 0; start < keys.length; start += MAX_CONCURRENT_DELETES) {
      const page = keys.slice(start, start + MAX_CONCURRENT_DELETES);
      await Promise.all(page.map((key) => this.delete(key)));
    }
  }

  async clear(prefix: string): Promise<void> {
    const range = this.toRange(prefix);
    const isExactRange = range.prefix === this.#prefix + prefix;
    if (isExactRange) await this.bucket.clear(range);
    else await this.deleteMany(await this.listKeys(prefix));
  }

  async listKeys(prefix: string): Promise<string[]> {
    const bucket = await this.bucket.open();
    const keys = [];
    for await (const storedKey of bucket.keys(this.toRange(prefix))) {
      const storedValue = isHashed(storedKey) ? await bucket.get(storedKey) : undefined;
      const item = this.toItem(storedKey, storedValue);
      if (item?.key.startsWith(prefix)) keys.push(item.key);
    }
    return keys;
  }

  async *scan(prefix: string): AsyncGenerator<TaggedItem> {
    const bucket = await this.bucket.open();
    for await (const { key, value, tags } of bucket.entries(this.toRange(prefix))) {
      const item = this.toItem(key, value);
      if (item?.key.startsWith(prefix)) yield { ...item, tags };
    }
  }

  /** Returns a range with the stored keys of `prefix`. For a very long prefix, it can contain other keys too. */
  toRange(prefix: string): { readonly prefix: string } {
    return { prefix: getHead(this.#prefix + prefix) };
  }

  toStoredKey(key: string): string {
    const fullKey = this.#prefix + key;
    const isValid = fullKey.isWellFormed() && Buffer.byteLength(fullKey) <= MAX_SHORT_KEY_BYTES;
    // A key that looks hashed is hashed too, so that it cannot name the item of another key.
    if (isValid && !isHashed(fullKey)) return fullKey;
    return getHead(fullKey) + hashId(fullKey);
  }

  /** Returns `undefined` for a hashed key without a value, and for a key of another store. */
  toItem(storedKey: string, storedValue: unknown): Item | undefined {
    const item = isHashed(storedKey)
      ? (storedValue as Item | undefined)
      : { key: storedKey, value: storedValue };
    if (!item?.key.startsWith(this.#prefix)) return undefined;
    return { key: item.key.slice(this.#prefix.length), value: item.value };
  }
}

const isHashed = (storedKey: string): boolean => HASH_SUFFIX.test(storedKey);

const getHead = (text: string): string => text.slice(0, MAX_HEAD_LENGTH).replace(FROM_UNPAIRED_SURROGATE, '');
