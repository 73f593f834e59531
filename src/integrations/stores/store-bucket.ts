import type { Bucket, WithoutBucket } from '../../contract/database.ts';
import { checkString } from '../../contract/key-value-validation.ts';
import { MAX_LIST } from '../../contract/limits.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { KeyChange, KeyRange } from '../../contract/types/options.ts';
import { invalidArgument, toRumeurError } from '../../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import { type BucketSource, isDatabase, resolveSource } from '../arguments.ts';
import { createWarner } from '../create-warner.ts';
import { hasCode } from './has-code.ts';
import { repeatOnce, WriteRepeater } from './write-repeater.ts';

/**
 * The bucket of an adapter, whose database may still be opening. Calls wait for the database, and keep their
 * order. If it fails to open, each call rejects with that error.
 *
 * After an unknown outcome, a save or a delete is repeated once.
 */
export class StoreBucket<T = unknown> {
  #bucket: MaybePromise<Bucket<T, T>>;
  readonly #repeater = new WriteRepeater();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, name: string | undefined) {
    if (name !== undefined) checkString(name, '"bucket"');
    this.#bucket = resolveSource(source, (opened) => selectBucket<T>(opened, name));
    // Some libraries treat a failed call as a cache miss, which would hide the cause.
    const warn = createWarner('An adapter has no database');
    this.open().then(
      (bucket) => {
        // Later calls start at once, so that a `close` directly after them finishes them.
        this.#bucket = bucket;
      },
      (thrown: unknown) => warn(toRumeurError(thrown)),
    );
  }

  readonly get: Bucket<T, T>['get'] = (...args) => this.call((bucket) => bucket.get(...args));
  readonly entry: Bucket<T, T>['entry'] = (...args) => this.call((bucket) => bucket.entry(...args));
  readonly has: Bucket<T, T>['has'] = (...args) => this.call((bucket) => bucket.has(...args));

  async set(key: string, value: T, ttlMs?: number, tags?: readonly string[]): Promise<void> {
    await this.#replace([key], (bucket) => bucket.set(key, value, { ttlMs, tags }));
  }

  /** Returns whether the key existed. After an unknown outcome, it can return false for a key that it has deleted. */
  async delete(key: string): Promise<boolean> {
    const result = await this.#replace([key], (bucket) => bucket.delete(key));
    return result?.found ?? false;
  }

  /**
   * The peer checks a condition on its own copy. A session store needs no more, because no late save undoes a logout.
   * @param supersedingKeys a later write of these keys makes this batch obsolete. Default: all keys of the batch
   */
  async batch(changes: KeyChange<T>[], supersedingKeys = changes.map(({ key }) => key)): Promise<void> {
    await this.#replace(supersedingKeys, (bucket) => bucket.batch(changes, { consistency: 'stale' }));
  }

  /** Renews a TTL without waiting for other peers. Returns whether the key exists. */
  async touch(key: string, ttlMs: number): Promise<boolean> {
    const { found } = await this.call((bucket) => repeatOnce(() => bucket.touch(key, { ttlMs, acks: 1 })));
    return found;
  }

  /** Is not repeated, because that would also delete the values that were saved meanwhile. */
  async clear(range: WithoutBucket<KeyRange> & { readonly prefix: string }): Promise<void> {
    const { prefix, from = '', to } = range;
    const cleared = this.call((bucket) => bucket.clear(range));
    const isInRange = (key: string): boolean =>
      key.startsWith(prefix) && key >= from && (to === undefined || key < to);
    this.#repeater.supersede(isInRange, cleared);
    await cleared;
  }

  /** Returns the bucket itself, for scans and feeds. */
  open(): Promise<Bucket<T, T>> {
    return Promise.resolve(this.#bucket);
  }

  /** Splits a read that has too many keys or bytes for one call. */
  async getMany(keys: readonly string[]): Promise<(T | undefined)[]> {
    try {
      if (keys.length <= MAX_LIST) return await this.call((bucket) => bucket.getMany(keys));
    } catch (error) {
      const canSplit = hasCode(error, 'TOO_LARGE') && keys.length !== 1;
      if (!canSplit) throw error;
    }
    const middle = Math.ceil(keys.length / 2);
    const first = await this.getMany(keys.slice(0, middle));
    const second = await this.getMany(keys.slice(middle));
    return [...first, ...second];
  }

  #replace<R>(keys: readonly string[], write: (bucket: Bucket<T, T>) => Promise<R>): Promise<R | undefined> {
    return this.#repeater.run(keys, () => this.call(write));
  }

  /** Runs `action` at once, or in order when the database has opened. It is not repeated. */
  call<R>(action: (bucket: Bucket<T, T>) => Promise<R>): Promise<R> {
    return this.#bucket instanceof Promise ? this.#bucket.then(action) : action(this.#bucket);
  }
}

function selectBucket<T>(source: unknown, name: string | undefined): Bucket<T, T> {
  if (isDatabase(source)) return source.bucket<unknown>(name ?? DEFAULT_BUCKET) as Bucket<T, T>;
  const bucket = Object(source) as Bucket<T, T>;
  if (typeof bucket.getMany !== 'function') {
    throw invalidArgument(
      'expected a Rumeur database or one of its buckets',
      'pass the result of `openShared(...)`, `Peer.open(...)`, `connect(...)` or `db.bucket(name)`',
    );
  }
  if (name !== undefined && name !== bucket.name) {
    throw invalidArgument(
      `option "bucket" is '${name}', but the first argument is the bucket '${bucket.name}'`,
      'pass the database, or omit the option',
    );
  }
  return bucket;
}
