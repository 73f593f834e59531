import type { Bucket } from '../../contract/database.js';
import { checkString } from '../../contract/key-value-validation.js';
import { MAX_LIST } from '../../contract/limits.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import { invalidArgument, toRumeurError } from '../../model/base/errors.js';
import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import { type BucketSource, isDatabase, resolveSource } from '../arguments.js';
import { createWarner } from '../create-warner.js';
import { hasCode } from './has-code.js';

/**
 * The bucket of an adapter, whose database may still be opening. Calls wait for the database, and keep their
 * order. If it fails to open, each call rejects with that error.
 */
export class StoreBucket<T = unknown> {
  readonly #bucket: MaybePromise<Bucket<T, T>>;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, name: string | undefined) {
    if (name !== undefined) checkString(name, '"bucket"');
    this.#bucket = resolveSource(source, (opened) => selectBucket<T>(opened, name));
    // Some libraries treat a failed call as a cache miss, which would hide the cause.
    const warn = createWarner('An adapter has no database');
    this.open().catch((thrown: unknown) => warn(toRumeurError(thrown)));
  }

  readonly get: Bucket<T, T>['get'] = (...args) => this.#call((bucket) => bucket.get(...args));
  readonly entry: Bucket<T, T>['entry'] = (...args) => this.#call((bucket) => bucket.entry(...args));
  readonly has: Bucket<T, T>['has'] = (...args) => this.#call((bucket) => bucket.has(...args));
  readonly set: Bucket<T, T>['set'] = (...args) => this.#call((bucket) => bucket.set(...args));
  readonly batch: Bucket<T, T>['batch'] = (...args) => this.#call((bucket) => bucket.batch(...args));
  readonly delete: Bucket<T, T>['delete'] = (...args) => this.#call((bucket) => bucket.delete(...args));
  readonly touch: Bucket<T, T>['touch'] = (...args) => this.#call((bucket) => bucket.touch(...args));
  readonly clear: Bucket<T, T>['clear'] = (...args) => this.#call((bucket) => bucket.clear(...args));
  readonly incr: Bucket<T, T>['incr'] = (...args) => this.#call((bucket) => bucket.incr(...args));

  /** Returns the bucket itself, for scans and feeds. */
  open(): Promise<Bucket<T, T>> {
    return Promise.resolve(this.#bucket);
  }

  /** Splits a read that has too many keys or bytes for one call. */
  async getMany(keys: readonly string[]): Promise<(T | undefined)[]> {
    try {
      if (keys.length <= MAX_LIST) return await this.#call((bucket) => bucket.getMany(keys));
    } catch (error) {
      const canSplit = hasCode(error, 'TOO_LARGE') && keys.length !== 1;
      if (!canSplit) throw error;
    }
    const middle = Math.ceil(keys.length / 2);
    const first = await this.getMany(keys.slice(0, middle));
    const second = await this.getMany(keys.slice(middle));
    return [...first, ...second];
  }

  #call<R>(action: (bucket: Bucket<T, T>) => Promise<R>): Promise<R> {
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
