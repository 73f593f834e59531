import type {
  AbortOption,
  AfterJson,
  AsValue,
  BoundOptions,
  BucketOption,
  CommitOptions,
  ConditionOption,
  Json,
  PatchOptions,
  WriteOptions,
} from './options.ts';
import type { TransactionResult } from './transactions.ts';

/** Selects the bucket of one key in a transaction. */
export type TransactionKeyOptions = Pick<BucketOption, 'bucket'>;

/** The options of a `set` in a transaction. */
export type TransactionSetOptions = Pick<WriteOptions, 'bucket' | 'ttlMs' | 'tags'>;

/** The options of a `patch` in a transaction. */
export type TransactionPatchOptions = Pick<PatchOptions, 'bucket' | 'remove'>;

/**
 * Collects checks and writes, which `commit` applies all together or not at all. It may have up to 1,000 of
 * them, either in up to 16 leader buckets, or in gossip buckets that one peer holds. Every check sees the state
 * before the writes. After `commit`, every method fails with `INVALID_STATE`.
 */
export interface AtomicOperation {
  /** In a leader bucket, requires that a key has this version from `entry`, or is absent if it is `null`. */
  check(key: string, version: string | null, options?: TransactionKeyOptions): this;
  /** Writes a value: JSON or a `Uint8Array`. @throws `VALUE_INVALID`, `TOO_LARGE` */
  set<T>(key: string, value: T & AsValue<T>, options?: TransactionSetOptions): this;
  /** Sets or removes some fields of an object, as `patch` of the database does. If it fails, so does `commit`. */
  patch<T extends object>(
    key: string,
    fields: object & Partial<T> & AsValue<Partial<T>>,
    options?: TransactionPatchOptions,
  ): this;
  /** Deletes a key, if it exists. */
  delete(key: string, options?: TransactionKeyOptions): this;
  /**
   * Adds to a counter. `ttlMs` applies only if the increment creates the counter. If `min` or `max` refuses
   * it, `commit` fails with `OUT_OF_BOUNDS`.
   * @param by an integer, default 1; negative to decrement
   */
  incr(key: string, by?: number, options?: Omit<TransactionSetOptions, 'tags'> & BoundOptions): this;
  /**
   * Commits the transaction. If checks fail, it writes nothing and resolves with their keys.
   * @throws `KEY_LOCKED`, `TRANSACTION_ABORTED` (nothing was written: try again); `OUTCOME_UNKNOWN` (build
   *   the same transaction again, and commit it with the same `idempotencyKey`); `UNSUPPORTED_BY_POLICY` for
   *   a mix of leader and gossip buckets, a check in a gossip bucket, or a bucket of sets; `BUCKET_UNAVAILABLE` if
   *   the peer does not hold a gossip bucket; `TOO_LARGE` above 16 leader buckets or 1,000 checks and writes;
   *   the errors of `set`, `patch` and `incr`
   */
  commit(options?: AbortOption & CommitOptions & ConditionOption): Promise<TransactionResult>;
}

/**
 * One run of a `transaction` callback. A read returns the run's own write, or else the value that it first
 * read. Writes are buffered until the callback returns. Range reads fail with `ARGUMENT_INVALID`. After the
 * run, every method fails with `INVALID_STATE`.
 */
export interface Transaction {
  /** Returns the value of a key, or `undefined`. The commit checks that the key has not changed. */
  get<T = Json>(key: string, options?: TransactionKeyOptions): Promise<AfterJson<T> | undefined>;
  /** Returns whether a key has a value. The commit checks that the key has not changed. */
  has(key: string, options?: TransactionKeyOptions): Promise<boolean>;
  /** Calls `get` for each key, and returns the values in order. */
  getMany<T = Json>(
    keys: Iterable<string>,
    options?: TransactionKeyOptions,
  ): Promise<(AfterJson<T> | undefined)[]>;
  /** Buffers a value: JSON or a `Uint8Array`. @throws `VALUE_INVALID`, `TOO_LARGE` */
  set<T>(key: string, value: T & AsValue<T>, options?: TransactionSetOptions): void;
  /**
   * Buffers a patch, which keeps the TTL and the tags. If the key is absent or no object, a later read of it in this
   * run fails, and so does the commit. @throws the errors of `patch`
   */
  patch<T extends object>(
    key: string,
    fields: object & Partial<T> & AsValue<Partial<T>>,
    options?: TransactionPatchOptions,
  ): void;
  /** Buffers a delete. */
  delete(key: string, options?: TransactionKeyOptions): void;
}

/** The options of `transaction`. */
export interface TransactionOptions extends AbortOption {
  /**
   * For how many milliseconds conflicts are retried. A run that has started is not interrupted. With 0, the
   * callback runs once. Default 10,000, not counting the wait while earlier transactions of this client commit
   * the same key.
   */
  readonly timeoutMs?: number | undefined;
}
