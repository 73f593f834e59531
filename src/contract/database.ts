/// <reference lib="esnext.disposable" preserve="true" />
/** The public interfaces that `Peer` (embedded) and `connect` (remote) both implement. */
import type { Admin } from './admin.ts';
import type { InvalidateFilter } from '../model/base/wildcard-pattern.ts';
import type { BucketInfo } from './schemas/status.ts';
import type { Locks } from './types/locks.ts';
import type {
  AbortOption,
  AfterJson,
  AsValue,
  BeforeJson,
  BucketDefaults,
  BucketOption,
  BulkDeleteOptions,
  ClearOptions,
  CommitOptions,
  ConditionOption,
  FeedItem,
  EntryOptions,
  FeedOptions,
  Fields,
  GetOrSetOptions,
  IncrementOptions,
  IncrementResult,
  Json,
  KeyChange,
  KeyExplanation,
  KeyRange,
  KeyValue,
  Loader,
  Message,
  MutationResult,
  PatchOptions,
  PeerChange,
  ReadOptions,
  RemovableField,
  CountOptions,
  ScanOptions,
  SetOptions,
  SetResult,
  SiblingValues,
  StreamOptions,
  VisibilityOption,
  WriteOptions,
} from './types/options.ts';
import type { InputOf, OutputOf, StandardSchema } from './types/standard-schema.ts';
import type { AtomicOperation, Transaction, TransactionOptions } from './types/transaction-builders.ts';
import type { CacheStats } from './types/cache.ts';
import type { LiveView, ViewOptions } from './types/view.ts';

export type { Admin };

/** The messages of the topics that match a pattern. */
export interface Subscription<T> extends AsyncStream<Message<T>> {
  /** Resolves when the subscription is active at its peer. Rejects if it cannot start. */
  readonly ready: Promise<void>;
}

/**
 * A stream to read with `for await`. End it by leaving the loop, with `return`, or with `await using`. A
 * method that returns a stream throws only if you pass it a callback. Any other error rejects the first read.
 */
export interface AsyncStream<T> extends AsyncIterableIterator<T> {
  /** Collects all items. Do not use it on an endless stream, such as a watch. */
  toArray(): Promise<T[]>;
  /** Ends the stream. Call it if you read with `next` instead of a loop. */
  return(): Promise<IteratorResult<T>>;
  /** Returns the stream itself. A stream has only one reader. */
  [Symbol.asyncIterator](): AsyncStream<T>;
  /** The same as `return`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * The methods that read keys. `T` is the type that was written, and is not checked at run time. A result has
 * the type {@link AfterJson}, in which a `Date` is a string.
 */
export interface KeyReader {
  /**
   * Returns the value of a key, or `undefined`. Of siblings it returns the latest, of a counter the sum, and
   * of a set an array. A binary value is a `Buffer` in Node.js, and a `Uint8Array` in a browser.
   * @throws `KEY_INVALID`, `BUCKET_UNKNOWN`, `DISK_FAILED`, `CATCHING_UP`; for a large set, `TOO_LARGE` (use
   *   `smembers`) or `OVERLOADED`
   */
  get<T = Json>(key: string, options?: ReadOptions): Promise<AfterJson<T> | undefined>;
  /**
   * Returns a value with the version and the time of its write, or `undefined`.
   * @throws the errors of `get`
   */
  entry<T = Json>(key: string, options?: EntryOptions): Promise<KeyValue<AfterJson<T>> | undefined>;
  /** Returns whether a key has a value, without reading that value. @throws the errors of `get` */
  has(key: string, options?: ReadOptions): Promise<boolean>;
  /**
   * Reads up to 25,000 keys atomically. Returns their values in the same order, with `undefined` for a missing
   * key. In a sharded bucket, the read is atomic only within each shard.
   * @throws the errors of `get`; `TOO_LARGE` if several values total more than 8 MiB
   */
  getMany<T = Json>(keys: Iterable<string>, options?: ReadOptions): Promise<(AfterJson<T> | undefined)[]>;
  /** Lists the members of a set in UTF-8 byte order, page by page. @throws the errors of `get` */
  smembers(key: string, options?: ReadOptions): AsyncStream<string>;
  /**
   * Returns whether a set has a member. The time does not depend on the size of the set.
   * @throws the errors of `get`; `UNSUPPORTED_BY_POLICY` unless the policy is `set` or `leader`; `VALUE_INVALID`
   *   in a leader bucket, if the value is not an array of strings
   */
  sismember(key: string, member: string, options?: ReadOptions): Promise<boolean>;
  /** Returns the number of members of a set, or 0 for a missing key. @throws the errors of `sismember` */
  scard(key: string, options?: ReadOptions): Promise<number>;
  /**
   * Returns the number of keys that `keys` would list. The time grows with that number, and has no limit.
   * @example await db.count({ prefix: 'order:2027-01-09:', tag: 'customer:7' })
   * @throws the errors of `get`; `UNSUPPORTED_BY_POLICY` for a tag in a bucket without tags
   */
  count(range?: CountOptions): Promise<number>;
  /** Lists keys in UTF-8 byte order, page by page. */
  keys(range?: ScanOptions): AsyncStream<string>;
  /** Lists keys with their values (see `get`) in UTF-8 byte order, page by page. */
  entries<T = Json>(range?: ScanOptions): AsyncStream<KeyValue<AfterJson<T>>>;
}

/**
 * The methods that read, write and watch keys. Each accepts a `bucket` option, which defaults to the bucket
 * named `default`.
 */
export interface KeyValueStore extends KeyReader {
  /**
   * Writes a value: JSON or a `Uint8Array`. Resolves when the write meets the peer's `durability` setting.
   * After a disk error, write the value again, because other peers may or may not have it.
   * @throws the errors of `get`, and `VALUE_INVALID`, `TOO_LARGE`, `CLOCK_DRIFT`, `OVERLOADED`, `DISK_FULL`;
   *   `PRECONDITION_FAILED` if `ifVersion` does not match; `EXISTS` in a first-write-wins bucket;
   *   `UNSUPPORTED_BY_POLICY` in a bucket of counters or sets; `NOT_LEADER` (nothing was written);
   *   `OUTCOME_UNKNOWN` (the write may be applied: retry with the same `idempotencyKey`)
   */
  set<T>(key: string, value: T & AsValue<T>, options?: SetOptions): Promise<SetResult>;
  /**
   * Sets some top-level fields of an object, and removes those of the option `remove`. The other fields, the TTL
   * and the tags stay. A nested object replaces its whole field, and `null` is stored as `null`.
   *
   * ```ts
   * await db.patch('order:7', { state: 'done' }, { remove: ['note'] });
   * ```
   *
   * The bucket must have the policy `record`, `lww` or `leader`. In a healthy cluster, concurrent patches of
   * different fields lose nothing. Only `record` also merges them across a partition. In an `lww` bucket, a
   * concurrent set, delete or invalidation at another peer wins against a patch.
   * @throws `NOT_FOUND` if the key is absent; `VALUE_INVALID` if its value or `fields` is no object, or for a field
   *   named `__proto__`; `ARGUMENT_INVALID` for a field that is `undefined`; `TOO_LARGE` if the result would be;
   *   `INVALID_STATE` for an ephemeral key; the errors of `set`
   */
  patch<T extends object>(
    key: string,
    fields: object & Partial<T> & AsValue<Partial<T>>,
    options?: PatchOptions,
  ): Promise<SetResult>;
  /**
   * Returns the value of a key. If the key is absent, calls `load` and stores its result, unless that is
   * `undefined`. Concurrent callers on this database share one load. Each gets the value as `get` would
   * return it, so a `Date` becomes a string.
   *
   * The result is not stored if any client has written, deleted or invalidated the key during the load. A
   * load of more than 45 seconds may not be stored either. See docs/guides/caching.md.
   * @throws the error of `load`, which is not cached; the errors of `set` and of `locks.request`
   */
  getOrSet<T>(key: string, load: Loader<T>, options?: GetOrSetOptions): Promise<AfterJson<T>>;
  /**
   * Writes up to 25,000 values in one commit, and returns one result for each. The batch is atomic at every
   * peer (docs/guides/transactions.md).
   * @throws the errors of `set`, and `TOO_LARGE` above about 8 MiB (remote: see docs/guides/client.md);
   *   `CROSS_SHARD` if the keys are in several shards
   */
  setMany<R extends readonly [key: string, value: unknown]>(
    rows: Iterable<R & readonly [key: string, value: AsValue<R[1]>]>,
    options?: BucketOption & CommitOptions & ConditionOption,
  ): Promise<SetResult[]>;
  /**
   * Writes and deletes up to 25,000 keys in one commit, and returns one result for each. If one condition
   * fails, nothing is written. The batch is atomic at every peer, except for deletes
   * of whole sets.
   * @throws the errors of `setMany`
   */
  batch<C extends KeyChange>(
    changes: Iterable<C & { readonly value?: AsValue<Exclude<C['value'], undefined>> }>,
    options?: BucketOption & CommitOptions & ConditionOption,
  ): Promise<MutationResult[]>;
  /**
   * Deletes a key. `found` reports whether the key existed. Deleting a set removes the members that this peer
   * currently stores, 1,000 per commit. An error or a crash can therefore leave a larger set partly deleted.
   * In an `lww` bucket, the delete also wins against older writes that have not reached this peer yet.
   * @throws the errors of `set`, and `UNSUPPORTED_BY_POLICY` in a first-write-wins bucket
   */
  delete(key: string, options?: Omit<WriteOptions, 'ttlMs' | 'tags'>): Promise<MutationResult>;
  /**
   * Returns the value of a key and deletes it. Of concurrent callers at all peers, at most one gets it. The
   * bucket must have the policy `leader`.
   * @throws `UNSUPPORTED_BY_POLICY`; `OUTCOME_UNKNOWN` if the value may be deleted although no caller got it;
   *   `PRECONDITION_FAILED` if the key has changed during each of 100 attempts; the errors of `get` and
   *   `delete`
   */
  take<T = Json>(key: string, options?: BucketOption): Promise<AfterJson<T> | undefined>;
  /**
   * Renews the TTL of a value. Without `ttlMs`, it gets the bucket's default TTL, or else none. `found`
   * reports whether the key had a value. A concurrent write, delete or invalidation overrides the renewal.
   * @throws the errors of `set`
   */
  touch(
    key: string,
    options?: BucketOption & VisibilityOption & Pick<WriteOptions, 'ttlMs'>,
  ): Promise<MutationResult>;
  /**
   * Deletes all keys in a range, and returns how many. It commits 1,000 at a time, so a failure may leave
   * some deleted. Like `invalidate`, it also deletes the earlier writes that this peer has not received yet,
   * including increments, set members and siblings.
   * @throws `ARGUMENT_INVALID` if the range is missing or empty and `all` is not set; the errors of `delete`
   */
  clear(range: KeyRange & ClearOptions): Promise<number>;
  /**
   * Deletes all values that match a tag, a prefix or a pattern (`*` matches any characters). The bucket must
   * have the policy `lww`, `record` or `leader`. The call also deletes the earlier writes of other members,
   * whenever they arrive. A later write survives.
   *
   * A missing or empty filter, or the pattern `*`, requires `all: true`.
   * @returns the number of matching values that this peer stored
   * @throws the errors of `delete`, and `LIMIT_REACHED` if a member has missed very many calls
   */
  invalidate(filter: BucketOption & InvalidateFilter & BulkDeleteOptions & VisibilityOption): Promise<number>;
  /**
   * Returns all concurrent values of a key in a `siblings` bucket, and their causal context.
   * @throws the errors of `get`, and `UNSUPPORTED_BY_POLICY`
   */
  siblings<T = Json>(key: string, options?: BucketOption): Promise<SiblingValues<AfterJson<T>>>;
  /**
   * Adds to a counter, and returns the new total as this peer sees it, with its expiry. The bucket must have
   * the `counter` or `leader` policy.
   * @param by an integer, default 1; negative to decrement
   * @throws the errors of `set`; `OUT_OF_BOUNDS` if the change would cross `min` or `max`; `VALUE_INVALID` if the
   *   sum would not be a safe integer
   */
  incr(
    key: string,
    by?: number,
    options?: BucketOption & IncrementOptions & ConditionOption,
  ): Promise<IncrementResult>;
  /**
   * Adds up to 25,000 members to a set in a bucket with the policy `set` or `leader`.
   * @returns the number of members that were new
   * @throws the errors of `set`
   */
  sadd(key: string, members: string | Iterable<string>, options?: MemberOptions): Promise<number>;
  /** Removes members from a set, and returns how many were present. @throws the errors of `set` */
  srem(key: string, members: string | Iterable<string>, options?: MemberOptions): Promise<number>;
  /**
   * Explains a key's value: which peer wrote it, when and how it reached this peer, and which writes it
   * replaced.
   * @throws the errors of `get`
   */
  explain<T = Json>(key: string, options?: ReadOptions): Promise<KeyExplanation<AfterJson<T>>>;
  /**
   * Streams every future change, possibly before it is durable. During a failover or a move, it reports only
   * the latest state of each changed key.
   * @throws `DISK_FULL` or `DISK_FAILED` if emitted changes may have been undone (watch again, then read the
   *   current values); `WATCH_OVERFLOW` if more than 64 MiB of changes are unread (resume from
   *   `details.cursor`, if it is present); `INTERNAL` if a faulty peer sent a value that is not JSON
   */
  watch<T = Json>(
    options?: FeedOptions & { readonly since?: undefined },
  ): AsyncStream<PeerChange<AfterJson<T>>>;
  /** With the `since` option, `watch` behaves like `changes`. */
  watch<T = Json>(options: FeedOptions): AsyncStream<FeedItem<AfterJson<T>>>;
  /**
   * Streams the current state of each key that has changed since a cursor, then `{ upToDate: true }`, then
   * live changes. The last `cursor` resumes at any peer without a gap. A slow reader loses nothing and uses
   * bounded memory.
   * @param options `since` is `now` (default), `start` to receive the current values first, or a cursor
   * @throws `ARGUMENT_INVALID`, `KEY_INVALID`, `BUCKET_UNKNOWN`; `CURSOR_EXPIRED` if a delete or expiry after
   *   the cursor is not among the last 5,000 of its bucket. Then discard what you have read, and use `since:
   *   'start'`. `details.reason` is `collected`, `behind` (the peer lacks writes that precede the cursor, so
   *   a later attempt may succeed), `rollback` or `otherBucket`.
   */
  changes<T = Json>(options?: FeedOptions): AsyncStream<FeedItem<AfterJson<T>>>;
  /**
   * Keeps all entries of a prefix in memory, and follows their changes. A write appears in the view shortly after
   * the write resolves. See docs/guides/changes.md.
   *
   * ```ts
   * const flags = db.view<boolean>({ prefix: 'flag:' });
   * await flags.ready;
   * flags.get('flag:dark-mode');
   * ```
   *
   * It throws only if you pass it a callback. `ready` and the snapshot report `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `FORBIDDEN`,
   * `LIMIT_REACHED`, and `UNSUPPORTED_BY_POLICY` for a bucket of sets.
   */
  view<T = Json>(options?: ViewOptions): LiveView<AfterJson<T>>;
}

/** The options of `sadd` and `srem`. */
export type MemberOptions = BucketOption &
  ConditionOption &
  VisibilityOption &
  Pick<CommitOptions, 'idempotencyKey'>;

/** The options of a `Bucket` method. They match the `Database` method's options, minus `bucket`. */
export type WithoutBucket<O extends BucketOption = BucketOption> = Omit<O, 'bucket'>;

/**
 * One bucket with typed values. It has the methods of {@link KeyValueStore}, without the `bucket` option.
 *
 * With a schema, writes store its output, and reads are validated too. An invalid value fails the call or the
 * stream with `VALUE_INVALID`. So does a write if the schema rejects its own output after a JSON round trip,
 * as `z.date()` does. `incr`, `sadd` and `srem` fail with `ARGUMENT_INVALID`, because the schema cannot check
 * a value that the peer computes. `patch` reads the object first, validates the whole result, and starts
 * again if the object changes meanwhile.
 *
 * `T` is the type that reads return, and `Input` is the type that writes accept.
 */
export interface Bucket<T = Json, Input = BeforeJson<T>> {
  readonly name: string;
  /** The defaults that were passed to {@link Database.bucket}. */
  readonly defaults: BucketDefaults;
  /** See {@link KeyReader.get}. */
  get(key: string, options?: WithoutBucket<ReadOptions>): Promise<T | undefined>;
  /** See {@link KeyReader.entry}. */
  entry(key: string, options?: WithoutBucket<EntryOptions>): Promise<KeyValue<T> | undefined>;
  /** See {@link KeyReader.has}. It does not apply the schema. */
  has(key: string, options?: WithoutBucket<ReadOptions>): Promise<boolean>;
  /** See {@link KeyReader.getMany}. */
  getMany(keys: Iterable<string>, options?: WithoutBucket<ReadOptions>): Promise<(T | undefined)[]>;
  /** See {@link KeyReader.smembers}. */
  smembers(key: string, options?: WithoutBucket<ReadOptions>): AsyncStream<string>;
  /** See {@link KeyReader.sismember}. */
  sismember(key: string, member: string, options?: WithoutBucket<ReadOptions>): Promise<boolean>;
  /** See {@link KeyReader.scard}. */
  scard(key: string, options?: WithoutBucket<ReadOptions>): Promise<number>;
  /** See {@link KeyReader.count}. */
  count(range?: WithoutBucket<CountOptions>): Promise<number>;
  /** See {@link KeyReader.keys}. */
  keys(range?: WithoutBucket<ScanOptions>): AsyncStream<string>;
  /** See {@link KeyReader.entries}. */
  entries(range?: WithoutBucket<ScanOptions>): AsyncStream<KeyValue<T>>;
  /** See {@link KeyValueStore.set}. */
  set(key: string, value: Input, options?: WithoutBucket<SetOptions>): Promise<SetResult>;
  /** See {@link KeyValueStore.patch}. Only optional fields can be removed. */
  patch(
    key: string,
    fields: Fields<Input>,
    options?: WithoutBucket<PatchOptions<RemovableField<Input>>>,
  ): Promise<SetResult>;
  /** See {@link KeyValueStore.getOrSet}. */
  getOrSet<Loaded extends Input | undefined>(
    key: string,
    load: Loader<Loaded>,
    options?: WithoutBucket<GetOrSetOptions>,
  ): Promise<T | Extract<Loaded, undefined>>;
  /** See {@link KeyValueStore.setMany}. */
  setMany(
    rows: Iterable<readonly [key: string, value: Input]>,
    options?: AbortOption & CommitOptions & ConditionOption,
  ): Promise<SetResult[]>;
  /** See {@link KeyValueStore.batch}. */
  batch(
    changes: Iterable<KeyChange<Input>>,
    options?: AbortOption & CommitOptions & ConditionOption,
  ): Promise<MutationResult[]>;
  /** See {@link KeyValueStore.delete}. */
  delete(key: string, options?: WithoutBucket<Omit<WriteOptions, 'ttlMs' | 'tags'>>): Promise<MutationResult>;
  /** See {@link KeyValueStore.take}. */
  take(key: string, options?: AbortOption): Promise<T | undefined>;
  /** See {@link KeyValueStore.touch}. */
  touch(
    key: string,
    options?: AbortOption & VisibilityOption & Pick<WriteOptions, 'ttlMs'>,
  ): Promise<MutationResult>;
  /** See {@link KeyValueStore.clear}. */
  clear(range: WithoutBucket<KeyRange> & ClearOptions): Promise<number>;
  /** See {@link KeyValueStore.invalidate}. */
  invalidate(filter: AbortOption & InvalidateFilter & BulkDeleteOptions & VisibilityOption): Promise<number>;
  /** See {@link KeyValueStore.siblings}. */
  siblings(key: string, options?: AbortOption): Promise<SiblingValues<T>>;
  /** See {@link KeyValueStore.incr}. */
  incr(
    key: string,
    by?: number,
    options?: AbortOption & IncrementOptions & ConditionOption,
  ): Promise<IncrementResult>;
  /** See {@link KeyValueStore.sadd}. */
  sadd(
    key: string,
    members: string | Iterable<string>,
    options?: WithoutBucket<MemberOptions>,
  ): Promise<number>;
  /** See {@link KeyValueStore.srem}. */
  srem(
    key: string,
    members: string | Iterable<string>,
    options?: WithoutBucket<MemberOptions>,
  ): Promise<number>;
  /** See {@link KeyValueStore.explain}. It does not apply the schema. */
  explain(key: string, options?: WithoutBucket<ReadOptions>): Promise<KeyExplanation>;
  /** See {@link KeyValueStore.watch}. */
  watch(options?: WithoutBucket<FeedOptions> & { readonly since?: undefined }): AsyncStream<PeerChange<T>>;
  /** With the `since` option, `watch` behaves like `changes`. */
  watch(options: WithoutBucket<FeedOptions>): AsyncStream<FeedItem<T>>;
  /** See {@link KeyValueStore.changes}. */
  changes(options?: WithoutBucket<FeedOptions>): AsyncStream<FeedItem<T>>;
  /** See {@link KeyValueStore.view}. */
  view(options?: WithoutBucket<ViewOptions>): LiveView<T>;
}

/**
 * A Rumeur database: an embedded `Peer`, or a remote peer through `connect` of `rumeur/client`.
 *
 * Share it across your program, and call `close` when you are done, or declare it with `await using`. In a
 * healthy cluster, a read sees the acknowledged writes of near peers, and in a leader bucket those of all
 * peers. A remote client reads no data that is older than what it has written or read, unless those writes
 * are lost.
 *
 * Every method fails with a `RumeurError`, whose `code` is stable: `ARGUMENT_INVALID` for a bad argument, an
 * unknown option or an unexpected callback, and `CLOSED` after `close`.
 *
 * Only a remote client retries calls. A write that was aborted, or that failed with `OUTCOME_UNKNOWN` or
 * `QUORUM_NOT_REACHED`, may still be applied. Pass an `idempotencyKey` if a retry must not apply it twice.
 */
export interface Database extends KeyValueStore, Admin {
  /** Cluster-wide locks: `await db.locks.request('backup', async (lock) => ...)`. */
  readonly locks: Locks;
  /**
   * Starts a transaction: writes in gossip buckets that one peer holds, or checks and writes in leader buckets.
   * See docs/guides/transactions.md.
   *
   * ```ts
   * await db.atomic().check('ada', version, eu).incr('ada', -5, eu).incr('bob', 5, us).commit();
   * ```
   */
  atomic(): AtomicOperation;
  /**
   * Runs `callback` as a strictly serializable transaction over leader buckets, and returns its result. After
   * a conflict, the callback runs again, so it must have no other effects. A run may see inconsistent values,
   * but the result or error of such a run is discarded.
   * @throws the error of `callback`, after which nothing is written; `TRANSACTION_ABORTED` if conflicts last
   *   for `timeoutMs`; `OVERLOADED` if 10,000 conflicting transactions wait;
   *   the other errors of {@link AtomicOperation.commit}, which are not retried
   */
  transaction<T>(callback: (tx: Transaction) => T | PromiseLike<T>, options?: TransactionOptions): Promise<T>;
  /**
   * Returns a handle whose values a Standard Schema validates, such as one of Zod or Valibot. Even without
   * one, `acks` and `consistency` are defaults for its calls. They fail with `BUCKET_UNKNOWN` if the bucket
   * does not exist.
   * @throws `ARGUMENT_INVALID`
   */
  bucket<S extends StandardSchema>(
    name: string,
    options: BucketDefaults & { readonly schema: S },
  ): Bucket<OutputOf<S>, InputOf<S>>;
  /** Returns a bucket whose schema produces the type `T`. */
  bucket<T>(
    name: string,
    options: BucketDefaults & { readonly schema: StandardSchema<unknown, T> },
  ): Bucket<T, T>;
  /** Returns a bucket for values of the type `T`. Without a schema, nothing checks that type at run time. */
  bucket<T = Json>(
    name: string,
    options?: BucketDefaults & { readonly schema?: StandardSchema<unknown, T> | undefined },
  ): Bucket<AfterJson<T>, BeforeJson<T>>;
  /**
   * Returns the policy and the number of keys or set members of each bucket that the caller's token allows.
   * It omits the counts if the token may read only a part, or if a shard is unreachable.
   */
  buckets(options?: AbortOption): Promise<Record<string, Pick<BucketInfo, 'policy'> & Partial<BucketInfo>>>;
  /**
   * Sends a message to the current subscribers of a topic, at all peers. Delivery is at most once, and in
   * the order of the calls. The call waits while a link to another peer is full.
   * @param message JSON or a `Uint8Array`
   * @throws `KEY_INVALID`, `VALUE_INVALID`, `TOO_LARGE`, `OVERLOADED`
   */
  publish<T>(topic: string, message: T & AsValue<T>): Promise<void>;
  /**
   * Streams the messages published from now on to matching topics. `onStatus` reports missed messages.
   * @param pattern `*` matches any characters
   * @throws `WATCH_OVERFLOW` if more than 64 MiB of messages are unread
   */
  subscribe<T = Json>(pattern: string, options?: StreamOptions): Subscription<AfterJson<T>>;
  /**
   * Returns a token for the writes of the last ten minutes that this session has made or read. It is opaque,
   * safe in a cookie or a header, and shorter than 2 KB. If it lacks room, it omits the oldest reads, and
   * then the oldest writes with one warning. The token of a `Peer` names the recent writes that it holds, and
   * none that it has forwarded.
   */
  sessionToken(): string;
  /**
   * Returns a session that sees at least what the session of `token` saw, at every peer. A call waits for
   * those writes within its deadline, and then fails with `SESSION_BEHIND`. See docs/guides/client.md.
   *
   * It shares this database's connections, and is cheap enough for each HTTP request. You need not close it,
   * except to end its streams and locks.
   * @param token from `sessionToken`. Default: a session that has seen nothing
   * @throws `SESSION_INVALID` for a token that is damaged or has another format. A token of another cluster
   *   fails on its first call.
   */
  session(token?: string): Database;
  /**
   * Makes this session forget what it has seen. Call it if `SESSION_BEHIND` persists because the session's
   * writes are lost. A remote client that fails with `CLUSTER_MISMATCH` also accepts the cluster that has replaced
   * its own. It has no effect on a `Peer`.
   */
  resetSession(): void;
  /** Returns the hits and misses for each rule of the option `cache`. A `Peer` has no such cache, and returns `[]`. */
  cacheStats(): CacheStats[];
  /**
   * Closes this handle and the sessions that it has started. Calling it twice is safe.
   *
   * - It **finishes** the calls that were made before it, awaited or not, each within its own time limit. It
   *   stops waiting if none ends for 5 seconds, as with a frozen peer. Await a call that may take longer. It
   *   first sends what the adapters hold: Socket.IO events and the counts of rate limits.
   * - It **aborts** whatever could wait for ever. Streams and views end without an error. A request for a
   *   lock is withdrawn, and rejects with `CLOSED`. So does every later call, including the next step of a
   *   scan, a `transaction`, a `getOrSet` or a write with an asynchronous schema.
   * - It **leaves to expire** the locks that it holds, because the work under them may still be running. It
   *   aborts their signals and stops renewing them. Release a lock first if a successor must not wait for its
   *   `ttlMs`.
   *
   * A client then disconnects, and a `Peer` stops, which removes the ephemeral keys and rejects any remaining
   * call. A session leaves its parent's connection open.
   * @throws `QUORUM_NOT_REACHED` if a temporary `Peer` could not hand over its writes within
   *   `handoverTimeoutMs`. The peer is closed anyway, and `details.atRisk` is the number of those writes.
   *   `DISK_FAILED` after 10 more seconds, if the disk of a `Peer` hangs.
   */
  close(): Promise<void>;
  /** Closes the database at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}
