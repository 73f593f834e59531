import { checkOptionNames } from '../contract/key-value-validation.ts';
import { invalidArgument } from '../model/base/errors.ts';
import type { BucketSource, StoreOptions } from './arguments.ts';
import { toOptionalTtl } from './stores/conversions.ts';
import { hasCode } from './stores/has-code.ts';
import { ItemStore, type TaggedItem } from './stores/item-store.ts';
import { StoreBucket } from './stores/store-bucket.ts';

/** Ends a namespace, as in `@keyv/redis` and in Keyv 6. */
const SEPARATOR = '::';
/** Marks a key that has no namespace although it seems to, such as the address `2001:db8::1`. */
const NO_NAMESPACE_TAG = 'keyv:no-namespace';
/** In a bucket without tags, a second key with this prefix is the mark. It is in a namespace of its own. */
const MARKER_PREFIX = NO_NAMESPACE_TAG + SEPARATOR;

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  readonly ttl?: number;
}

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
  #hasInstance = false;
  #isShared = false;
  #sharingError: Error | undefined;
  #isKeyv6 = false;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: StoreOptions = {}) {
    checkOptionNames(options, ['bucket']);
    this.#items = new ItemStore(new StoreBucket(source, options.bucket), 'keyv:');
  }

  /**
   * Only Keyv 6 reads this property. It assigns its namespace only to a store with the bulk methods. Keyv 5
   * must not see them, because it would then skip the application's hooks.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    Object.assign(this, {
      setMany: (entries: KeyvEntry[]) =>
        Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl))),
      deleteMany: (keys: string[]) => Promise.all(keys.map((key) => this.delete(key))),
    });
    return undefined;
  }

  /** Keyv assigns its namespace here. */
  get namespace(): string {
    return this.#namespace ?? '';
  }

  set namespace(namespace: string | undefined) {
    const isConflict = this.#isShared && namespace !== this.#namespace;
    // The keys of Keyv 6 do not show which instance they belong to.
    if (isConflict && this.#isKeyv6) throw createSharingError('use');
    if (this.#isKeyv6) this.#sharingError = undefined;
    if (isConflict) {
      this.#sharingError = createSharingError('clear');
      // Keyv hides the errors of `clear` by default.
      process.emitWarning(this.#sharingError);
    }
    this.#namespace = namespace;
  }

  /** The store emits no events. Each Keyv instance calls this method before it assigns its namespace. */
  on(): this {
    this.#isShared = this.#hasInstance;
    this.#hasInstance = true;
    // Keyv 6 assigns nothing if it has no namespace, and would then use that of the first instance.
    if (this.#isKeyv6 && this.#isShared && this.#namespace) this.#sharingError = createSharingError('use');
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
    else await this.#write(key, value, toOptionalTtl(ttlMs));
  }

  async #write(key: string, value: unknown, ttlMs: number | undefined): Promise<void> {
    const write = (tags?: string[]): Promise<void> => this.#items.set(this.#toKey(key), value, ttlMs, tags);
    if (!this.#needsMark(key)) return write();
    try {
      await write([NO_NAMESPACE_TAG]);
    } catch (error) {
      if (!hasCode(error, 'UNSUPPORTED_BY_POLICY')) throw error;
      await write();
      await this.#items.set(MARKER_PREFIX + key, true, undefined);
    }
  }

  #needsMark(key: string): boolean {
    return !this.#namespace && mayHaveNamespace(key);
  }

  async delete(key: string) {
    const [existed, hasMarker] = await Promise.all([
      this.#items.delete(this.#toKey(key)),
      this.#needsMark(key) && this.#items.has(MARKER_PREFIX + key),
    ]);
    if (hasMarker) await this.#items.delete(MARKER_PREFIX + key);
    return existed;
  }

  /** @throws `ARGUMENT_INVALID` if two namespaces share this store, because Keyv does not say which one to clear */
  async clear() {
    if (this.#sharingError) throw this.#sharingError;
    if (this.#namespace) {
      await this.#items.clear(toPrefix(this.#namespace));
      return;
    }
    const keys = [];
    for await (const item of this.#items.scan('')) {
      const markedKey = parseMarker(item.key);
      if (markedKey !== undefined) keys.push(markedKey, item.key);
      else if (hasNoNamespace(item)) keys.push(item.key);
    }
    await this.#items.deleteMany(keys);
  }

  async *iterator(namespace = this.#namespace) {
    const addedLength = toPrefix(this.#namespace).length;
    for await (const item of this.#items.scan(toPrefix(namespace))) {
      if (namespace || hasNoNamespace(item)) yield [item.key.slice(addedLength), item.value];
      else yield* this.#readMarked(item.key);
    }
  }

  /** Yields the entry of the marked key. Yields nothing if `marker` is not a marker. */
  async *#readMarked(marker: string): AsyncGenerator<unknown[]> {
    const key = parseMarker(marker);
    if (key === undefined) return;
    const value = await this.#items.get(key);
    if (value !== undefined) yield [key, value];
  }

  #toKey(key: string): string {
    if (this.#isKeyv6 && this.#sharingError) throw this.#sharingError;
    return toPrefix(this.#namespace) + key;
  }
}

const toPrefix = (namespace: string | undefined): string => (namespace ? namespace + SEPARATOR : '');

/** A namespace has at least one character, so `::1` has none. */
const mayHaveNamespace = (key: string): boolean => key.includes(SEPARATOR, 1);

const hasNoNamespace = ({ key, tags = [] }: TaggedItem): boolean =>
  !mayHaveNamespace(key) || tags.includes(NO_NAMESPACE_TAG);

const parseMarker = (key: string): string | undefined =>
  key.startsWith(MARKER_PREFIX) ? key.slice(MARKER_PREFIX.length) : undefined;

const createSharingError = (action: 'use' | 'clear'): Error =>
  invalidArgument(
    `cannot ${action} a store that two Keyv namespaces share`,
    'create one RumeurKeyvStore for each namespace',
  );
