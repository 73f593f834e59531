/** The storage interface that both Next.js cache handlers use. */
import type { Database } from '../../contract/database.ts';
import type { Freshness } from './revalidations.ts';

/**
 * Opens the database. A handler calls the function on first use, and again if it has failed.
 * It never calls it during `next build`.
 */
export type NextCacheSource = () => Database | Promise<Database>;

/** The options of both Next.js cache handlers. */
export interface NextCacheOptions {
  /** The name of a bucket with the policy `lww` or `leader`. Default: `default`. */
  readonly bucket?: string | undefined;
  /** The prefix of all keys. Applications that share a bucket need different prefixes. Default: `next:`. */
  readonly prefix?: string | undefined;
  /** The longest time for which an entry is stored, in milliseconds. Default: 7 days. */
  readonly ttlMs?: number | undefined;
  /** How long a request waits for the database, in milliseconds. Default: 3,000. */
  readonly timeoutMs?: number | undefined;
  /** Receives the failures of the database. Default: `console.error`. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

/** The second argument of a revalidation. `expire` is the grace period in seconds. */
export interface TagDurations {
  readonly expire?: number | undefined;
}

export interface CachedItem<T> {
  /** May contain Buffers and Maps. */
  readonly value: T;
  readonly tags: readonly string[];
  /** When the render started, on the clock of `readNextClock`. */
  readonly startedAt: number;
}

export interface CacheHit<T> extends CachedItem<T> {
  /** When the item was stored, on the clock of `readNextClock`. */
  readonly storedAt: number;
  readonly isStale: boolean;
}

/** No method rejects: a failure of the database counts as a miss. */
export interface CacheStore<T> {
  /** Returns the item, unless one of its own tags or of `softTags` has expired it. */
  read(key: string, softTags: readonly string[]): Promise<CacheHit<T> | undefined>;
  /** Returns whether the item was stored. */
  write(key: string, item: CachedItem<T>, expireSeconds?: number): Promise<boolean>;
  /** Checks an entry that is stored elsewhere. `startedAt` is a wall-clock time. */
  check(tags: readonly string[], startedAt: number): Promise<Freshness>;
  revalidate(tags: readonly string[], durations?: TagDurations): Promise<void>;
}

/** Next.js measures ages with this monotonic clock, which can drift from the wall clock. */
export const readNextClock = (): number => performance.timeOrigin + performance.now();
