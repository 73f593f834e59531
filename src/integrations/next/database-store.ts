/** Stores the cache entries of Next.js in a bucket, and keeps failures of the database away from requests. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { hash, randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import { gunzipSync, gzip } from 'node:zlib';
import type { Bucket, Database } from '../../contract/database.ts';
import { checkOptionNames, checkString } from '../../contract/key-value-validation.ts';
import { MAX_TTL_MS } from '../../contract/limits.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import { checkInteger } from '../arguments.ts';
import { hasCode } from '../stores/has-code.ts';
import {
  type CachedItem,
  type CacheHit,
  type CacheStore,
  type NextCacheOptions,
  type NextCacheSource,
  readNextClock,
  type TagDurations,
} from './cache-store.ts';
import { openBucket, openDatabase } from './open-bucket.ts';
import { DAY_MS, type Freshness, Revalidations } from './revalidations.ts';

const DEFAULT_TTL_MS = 7 * DAY_MS;
/** Long enough for another process to take over a shared peer. */
const DEFAULT_TIMEOUT_MS = 3000;
const RETRY_MS = 1000;

const compress = promisify(gzip);
const logError = (error: unknown): void => console.error('rumeur/next: a cache operation failed:', error);
/** Stored times are wall-clock times, because other machines read them. */
const measureClockOffset = (): number => Date.now() - readNextClock();

export class DatabaseStore<T> implements CacheStore<T> {
  readonly #source: NextCacheSource;
  readonly #bucketName: string;
  readonly #prefix: string;
  readonly #ttlMs: number;
  readonly #timeoutMs: number;
  readonly #onError: (error: unknown) => void;
  readonly #revalidations: Revalidations;
  /** `next dev` has no build id, and the code can change between two runs. */
  readonly #scope = process.env['NODE_ENV'] === 'development' ? randomUUID() : '';
  /** Next.js aborts a prerender that calls `Date.now` or `Math.random`, as every database call may do. */
  readonly #runOutsideRender = AsyncLocalStorage.snapshot();
  #database: Database | undefined;
  #bucket: Promise<Bucket<unknown>> | undefined;
  /** While it is set, requests bypass the database, so that a page does not wait once for each entry. */
  #isUnavailable = false;
  #isRetryScheduled = false;

  constructor(source: NextCacheSource, options: NextCacheOptions) {
    checkOptionNames(options, ['bucket', 'prefix', 'ttlMs', 'timeoutMs', 'onError']);
    const {
      bucket = DEFAULT_BUCKET,
      prefix = 'next:',
      ttlMs = DEFAULT_TTL_MS,
      timeoutMs = DEFAULT_TIMEOUT_MS,
      onError = logError,
    } = options;
    if (typeof source !== 'function') {
      throw invalidArgument(
        'expected a function that opens the database',
        'pass `() => openShared(config)` or `() => connect(url)`',
      );
    }
    if (typeof onError !== 'function') {
      throw invalidArgument('"onError" must be a function');
    }
    checkString(bucket, '"bucket"');
    checkString(prefix, '"prefix"');
    this.#source = source;
    this.#bucketName = bucket;
    this.#prefix = prefix;
    this.#ttlMs = checkInteger('ttlMs', ttlMs, 1, MAX_TTL_MS);
    this.#timeoutMs = checkInteger('timeoutMs', timeoutMs, 1, DAY_MS);
    this.#onError = onError;
    this.#revalidations = new Revalidations(prefix);
  }

  read(key: string, softTags: readonly string[]): Promise<CacheHit<T> | undefined> {
    return this.#run(undefined, async (bucket) => {
      const bytes = (await bucket.get(this.#toKey(key))) as Uint8Array | undefined;
      if (bytes === undefined) return undefined;
      // The thread pool would cost more than it saves on a typical entry, and `deserialize` blocks anyway.
      const item = deserialize(gunzipSync(bytes)) as Omit<CacheHit<T>, 'isStale'>;
      const freshness = await this.#revalidations.check(bucket, [...item.tags, ...softTags], item.startedAt);
      if (freshness === 'expired') return undefined;
      const offset = measureClockOffset();
      return {
        ...item,
        startedAt: item.startedAt - offset,
        storedAt: item.storedAt - offset,
        isStale: freshness === 'stale',
      };
    });
  }

  write(key: string, item: CachedItem<T>, expireSeconds = Infinity): Promise<boolean> {
    return this.#run(false, async (bucket) => {
      const startedAt = Math.floor(item.startedAt + measureClockOffset());
      const bytes = await compress(serialize({ ...item, startedAt, storedAt: Date.now() }));
      const expireMs = Math.max(1, Math.ceil(expireSeconds * 1000));
      // No reader depends on a cache fill, because a server that misses it renders the page itself.
      const acks = bucket.defaults.acks ?? 1;
      await bucket.set(this.#toKey(key), bytes, { ttlMs: Math.min(expireMs, this.#ttlMs), acks });
      return true;
    });
  }

  check(tags: readonly string[], startedAt: number): Promise<Freshness> {
    return this.#run<Freshness>('expired', (bucket) => this.#revalidations.check(bucket, tags, startedAt));
  }

  revalidate(tags: readonly string[], durations?: TagDurations): Promise<void> {
    // Without durations, the entries expire at once. Without `expire`, they only become stale.
    let graceSeconds = 0;
    if (durations !== undefined) graceSeconds = durations.expire ?? Infinity;
    const keys = this.#runOutsideRender(() => this.#revalidations.add(tags, graceSeconds * 1000));
    return this.#run(undefined, (bucket) => this.#revalidations.send(bucket, keys));
  }

  /** The keys of Next.js contain function arguments, so they can be long and confidential. */
  #toKey(key: string): string {
    return `${this.#prefix}entry/${hash('sha256', this.#scope + key, 'base64url')}`;
  }

  /** Returns the result of `action`, or `fallback` if it fails or takes too long. */
  #run<R>(fallback: R, action: (bucket: Bucket<unknown>) => Promise<R>): Promise<R> {
    if (this.#isUnavailable) return Promise.resolve(fallback);
    return this.#runOutsideRender(async () => {
      try {
        return await this.#limitTime(this.#open().then(action));
      } catch (error) {
        this.#handleFailure(error);
        return fallback;
      }
    });
  }

  #limitTime<R>(work: Promise<R>): Promise<R> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#isUnavailable = true;
        const hint = 'if the peer is not just syncing, check it with `rumeur doctor`, or raise timeoutMs';
        reject(new RumeurError('TIMEOUT', `the database did not reply in ${this.#timeoutMs} ms`, { hint }));
      }, this.#timeoutMs);
      void work.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  #open(): Promise<Bucket<unknown>> {
    this.#bucket ??= this.#openBucket().catch((error: unknown) => {
      this.#bucket = undefined;
      this.#isUnavailable = true;
      throw error;
    });
    return this.#bucket;
  }

  async #openBucket(): Promise<Bucket<unknown>> {
    this.#database ??= await openDatabase(this.#source);
    return openBucket(this.#database, this.#bucketName);
  }

  #handleFailure(error: unknown): void {
    // A closed database never recovers, so a retry would only repeat the error.
    if (!hasCode(error, 'CLOSED')) this.#scheduleRetry();
    this.#onError(error);
  }

  #scheduleRetry(): void {
    if (this.#isRetryScheduled) return;
    this.#isRetryScheduled = true;
    setTimeout(() => void this.#recover(), RETRY_MS).unref();
  }

  /** Probes the database, and then sends the revalidations that have failed or bypassed it. */
  async #recover(): Promise<void> {
    this.#isRetryScheduled = false;
    try {
      const bucket = await this.#open();
      await bucket.has(this.#toKey('probe'));
      this.#isUnavailable = false;
      await this.#revalidations.send(bucket);
    } catch (error) {
      this.#handleFailure(error);
    }
  }
}
