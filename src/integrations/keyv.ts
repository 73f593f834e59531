import { checkOptionNames } from '../contract/key-value-validation.js';
import { invalidArgument } from '../model/base/errors.js';
import type { BucketSource, StoreOptions } from './arguments.js';
import { toOptionalTtl } from './stores/conversions.js';
import { ItemStore } from './stores/item-store.js';
import { StoreBucket } from './stores/store-bucket.js';

/** Ends a namespace, as in `@keyv/redis` and in Keyv 6. */
const SEPARATOR = '::';

/**
 * A store for Keyv. Its keys have the prefix `keyv:`, and any length. TTLs require a bucket with the policy
 * `lww` or `leader`. Create one store for each Keyv instance.
 *
 * ```ts
 * const cache = new Keyv({ store: new RumeurKeyvStore(db), namespace: 'cache', ttl: 60_000 });
 * ```
 */
export class RumeurKeyvStore {
  /** Keyv 5 offers `iterator` only for a fixed list of dialects. */
  readonly opts = { dialect: 'redis', url: '' };
  readonly #items: ItemStore;
  #namespace: string | undefined;
  #isNamespaceAssigned = false;
  #isShared = false;
  #sharingError: Error | undefined;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: StoreOptions = {}) {
    checkOptionNames(options, ['bucket']);
    this.#items = new ItemStore(new StoreBucket(source, options.bucket), 'keyv:');
  }

  /** Keyv 5 assigns its namespace here. Keyv 6 adds its namespace to each key instead. */
  get namespace(): string {
    return this.#namespace ?? '';
  }

  set namespace(namespace: string | undefined) {
    if (this.#isShared && namespace !== this.#namespace) {
      this.#sharingError = invalidArgument(
        'cannot clear a store that two Keyv namespaces share',
        'create one RumeurKeyvStore for each namespace',
      );
      // Keyv hides the errors of `clear` by default.
      process.emitWarning(this.#sharingError);
    }
    this.#namespace = namespace;
    this.#isNamespaceAssigned = true;
  }

  /**
   * The store emits no events. Each Keyv instance calls this method before it assigns its namespace, so a call
   * after an assignment reveals a second instance.
   */
  on(): this {
    this.#isShared = this.#isNamespaceAssigned;
    return this;
  }

  get(key: string) {
    return this.#items.get(this.#toKey(key));
  }

  getMany(keys: string[]) {
    return this.#items.getMany(keys.map((key) => this.#toKey(key)));
  }

  has(key: string) {
    return this.#items.has(this.#toKey(key));
  }

  async hasMany(keys: string[]) {
    const values = await this.getMany(keys);
    return values.map((value) => value !== undefined);
  }

  async set(key: string, value: unknown, ttlMs?: number) {
    // A value that has already expired still replaces the previous one.
    if (ttlMs !== undefined && ttlMs < 0) await this.delete(key);
    else await this.#items.set(this.#toKey(key), value, toOptionalTtl(ttlMs));
  }

  delete(key: string) {
    return this.#items.delete(this.#toKey(key));
  }

  /** @throws `ARGUMENT_INVALID` if two namespaces share this store, because Keyv 5 does not say which one to clear */
  async clear() {
    if (this.#sharingError) throw this.#sharingError;
    if (this.#namespace) {
      await this.#items.clear(toPrefix(this.#namespace));
      return;
    }
    const keys = await this.#items.listKeys('');
    await this.#items.deleteMany(keys.filter(hasNoNamespace));
  }

  async *iterator(namespace = this.#namespace) {
    const addedLength = toPrefix(this.#namespace).length;
    for await (const { key, value } of this.#items.scan(toPrefix(namespace))) {
      if (namespace || hasNoNamespace(key)) yield [key.slice(addedLength), value];
    }
  }

  #toKey(key: string): string {
    return toPrefix(this.#namespace) + key;
  }
}

const toPrefix = (namespace: string | undefined): string => (namespace ? namespace + SEPARATOR : '');

const hasNoNamespace = (key: string): boolean => !key.includes(SEPARATOR);
