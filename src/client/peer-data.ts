import { RumeurError, toRumeurError } from '../model/base/errors.js';
import { signalIn } from './abort.js';
import {
  rangeIn,
  changeOps,
  checkStep,
  membersOf,
  pairOps,
  termsIn,
  withIdempotencyKey,
} from '../contract/arguments.js';
import { type BulkDeleteOptions, runInvalidate } from '../services/kv/writes/bulk-delete.js';
import { clearRange } from '../services/kv/writes/clear.js';
import type { Gate } from './call-guard.js';
import { type AsyncStream, itemsOf } from './async-stream.js';
import { readWithConsistency } from '../services/consensus/linearizable-read.js';
import { KEY_RANGE_OPTIONS } from './paging.js';
import {
  bucketOf,
  COUNT_OPTIONS,
  DELETE_OPTIONS,
  NO_OPTIONS,
  IDEMPOTENCY_OPTIONS,
  READ_OPTIONS,
  toChange,
  WRITE_OPTIONS,
} from './peer-input.js';
import type {
  AsValue,
  BucketOption,
  MutationResult,
  IncrementOptions,
  FeedItem,
  FeedOptions,
  Json,
  KeyChange,
  KeyExplanation,
  PeerChange,
  ReadOptions,
  CommitOptions,
  SiblingValues,
  KeyRange,
  WriteOptions,
  SetResult,
} from '../contract/types/options.js';
import { awaitBatchQuorum, awaitQuorum } from '../services/kv/writes/write-quorum.js';
import { PeerReads } from './peer-reads.js';
import type { BucketInfo } from '../contract/types/status.js';
import type { IncrementResult, WriteResult } from '../contract/types/rows.js';
import type { Services } from '../services/services.js';
import type { InvalidateFilter } from '../contract/pattern.js';
import type { RowChange } from '../contract/types/events.js';
import { checkKey, checkKeyPart, decodeValue, encodeValue, type ValueLimits } from '../contract/values.js';
import { Bookmark } from './bookmark.js';
import { feedItems } from './feed-stream.js';
import { createWatchEndedError } from '../services/watch/watchers.js';
import { WatchStream } from './watch-stream.js';

/** The calls of a `Peer` that read and write its data. */
export class PeerData extends PeerReads {
  readonly #service: Services;
  readonly #limits: ValueLimits;
  readonly #gate: Gate;

  protected constructor(service: Services, limits: ValueLimits, gate: Gate) {
    super(service.kv, gate);
    this.#service = service;
    this.#limits = limits;
    this.#gate = gate;
  }

  /**
   * Writes a value; resolves when the write is as durable as the config's `durability` says. An error from the disk does
   * not say that the write is undone: it may have gone to other peers before, and come back from them. Write it again.
   * @throws those of `get`, and `VALUE_INVALID`, `VALUE_TOO_LARGE`, `CLOCK_DRIFT`, `OVERLOADED`, `DISK_FULL`, `DISK_FAILED`; `PRECONDITION_FAILED` where `ifVersion` does not hold, `EXISTS` where the first write stands, `UNSUPPORTED_BY_POLICY` where keys hold counters or sets;
   * with a leader `NOT_LEADER` and `OVERLOADED` where nothing was written, and `OUTCOME_UNKNOWN` where it may still be: ask again with the same `idempotencyKey`
   */
  set<T>(key: string, value: T & AsValue<T>, options: WriteOptions = NO_OPTIONS): Promise<SetResult> {
    const written = this.#gate.attempt(
      options,
      () => {
        checkKey(key, this.#limits);
        const bucket = bucketOf(options, WRITE_OPTIONS);
        const op = { key, value: encodeValue(value, this.#limits), ...termsIn(options) };
        return this.#service.kv.write(bucket, [op], options);
      },
      firstWritten,
    );
    return this.#confirmed(key, written, options);
  }

  /** Whoever does not wait for others pays nothing for those who do. */
  #confirmed<W extends Partial<SetResult>>(
    key: string,
    written: Promise<W>,
    options: BucketOption & CommitOptions,
  ): Promise<W> {
    if ((options as CommitOptions | null)?.acks === undefined) return written;
    return written.then((one) =>
      this.#gate.attempt(options, () =>
        awaitQuorum(this.#service.kv, bucketOf(options, WRITE_OPTIONS), key, one, options),
      ),
    );
  }

  /**
   * Writes several values, 1,000 at most, in one commit: all of them or, with an error, none; after an error from the disk,
   * as with `set`, others may have them. The batch is atomic at every peer (docs/BATCHES.md).
   * @throws those of `set`, and `BATCH_TOO_LARGE` above about 8 MiB
   */
  setMany<R extends readonly [key: string, value: unknown]>(
    rows: Iterable<R & readonly [key: string, value: AsValue<R[1]>]>,
    options: BucketOption & CommitOptions = NO_OPTIONS,
  ): Promise<SetResult[]> {
    return this.#gate.attempt(options, async () => {
      const ops = pairOps(rows, (key, value) => {
        checkKey(key, this.#limits);
        return { key, value: encodeValue(value, this.#limits) };
      });
      const bucket = bucketOf(options, COUNT_OPTIONS);
      const results = await this.#service.kv.write(
        bucket,
        withIdempotencyKey(ops, options.idempotencyKey),
        options,
      );
      const written = results.map(({ version = '', timestamp = '' }) => ({ version, timestamp }));
      return awaitBatchQuorum(this.#service.kv, bucket, ops, written, options);
    });
  }

  /**
   * Writes and deletes several keys, 1,000 at most, in one commit: all of them or, with an error, none, also where one of their
   * conditions does not hold. One result for each, in their order. The batch is atomic at every peer
   * (docs/BATCHES.md), except for deletes of whole sets. Errors as `setMany`.
   */
  batch<C extends KeyChange>(
    changes: Iterable<C & { readonly value?: AsValue<C['value']> }>,
    options: BucketOption & CommitOptions = NO_OPTIONS,
  ): Promise<MutationResult[]> {
    return this.#gate.attempt(options, async () => {
      const ops = changeOps(changes, (key, value) => {
        checkKey(key, value === undefined ? undefined : this.#limits);
        return { key, value: value === undefined ? null : encodeValue(value, this.#limits) };
      });
      const bucket = bucketOf(options, COUNT_OPTIONS);
      const results = await this.#service.kv.write(
        bucket,
        withIdempotencyKey(ops, options.idempotencyKey),
        options,
      );
      return awaitBatchQuorum(this.#service.kv, bucket, ops, results, options);
    });
  }

  /**
   * Deletes all keys of a range, 1,000 per commit, and resolves with their number. If it fails, some keys may
   * already be deleted. `{ all: true }` deletes the whole bucket; `{ dryRun: true }` only counts.
   *
   * @throws RumeurError `ARGUMENT_INVALID` for a missing or empty selector without `all`; otherwise as
   * `delete`
   */
  clear(span: KeyRange & BulkDeleteOptions): Promise<number> {
    return this.#gate.attempt(span, () => {
      const bucket = bucketOf(span, [...KEY_RANGE_OPTIONS, 'all', 'dryRun']);
      return clearRange(this.#service.kv, bucket, rangeIn(span), span);
    });
  }

  /**
   * Deletes all values with a tag, a prefix or a pattern (`*` stands for any characters), in a bucket with
   * the policy `lww` or `leader`. It deletes only the versions that this peer has now, and earlier ones that
   * reach it within a minute. A later or concurrent set at another peer wins.
   *
   * A missing or empty selector, or the pattern `*`, needs `all: true`. `{ dryRun: true }` only counts.
   * @returns how many values this peer had
   * @throws those of `delete`, and `RATE_LIMITED` after too many different invalidations within a minute
   */
  invalidate(which: BucketOption & InvalidateFilter & BulkDeleteOptions): Promise<number> {
    return this.#gate.attempt(which, () => {
      const bucket = bucketOf(which, ['bucket', 'tag', 'prefix', 'pattern', 'all', 'dryRun']);
      return runInvalidate(this.#service, bucket, which);
    });
  }

  /**
   * Renews the TTL of a value, or without `ttlMs` makes it permanent. `found` says whether there was a value.
   * The renewal applies only to the version that this peer has: a concurrent set, delete or invalidation at
   * another peer wins.
   * @throws those of `set`
   */
  touch(
    key: string,
    options: BucketOption & Pick<WriteOptions, 'ttlMs'> = NO_OPTIONS,
  ): Promise<MutationResult> {
    return this.#gate.attempt(options, async () => {
      checkKey(key);
      const op = { key, touch: true, ...termsIn(options) } as const;
      const [result] = await this.#service.kv.write(bucketOf(options, ['bucket', 'ttlMs']), [op]);
      return result ?? { found: false };
    });
  }

  /**
   * Deletes a key; `found` says whether there was something to delete. Of a set it removes the members that this peer knows,
   * 1,000 in a commit: a larger one may be gone in part after an error or a crash.
   * @throws those of `set`, and `UNSUPPORTED_BY_POLICY` where the first write stands
   */
  delete(key: string, options: Omit<WriteOptions, 'ttlMs' | 'tags'> = NO_OPTIONS): Promise<MutationResult> {
    const deleted = this.#gate.attempt(options, async () => {
      checkKey(key);
      const bucket = bucketOf(options, DELETE_OPTIONS);
      const op = { key, value: null, ...termsIn(options) };
      const [result = { found: false }] = await this.#service.kv.write(bucket, [op], options);
      return result;
    });
    return this.#confirmed(key, deleted, options);
  }

  /**
   * All values that stand side by side under a key, in a bucket with the policy `siblings`, and the context with which a
   * `set` replaces exactly them. @throws those of `get`, and `UNSUPPORTED_BY_POLICY`
   */
  siblings<T = Json>(key: string, options: BucketOption = NO_OPTIONS): Promise<SiblingValues<T>> {
    return this.#gate.attempt(options, async () => {
      checkKey(key);
      const { values, context } = await this.#service.kv.siblings(bucketOf(options), key);
      return { values: values.map((one) => ({ ...one, value: decodeValue(one.value) as T })), context };
    });
  }

  /**
   * Adds to a counter, in a bucket with the policy `counter` or `leader`, and resolves with its sum as this peer knows it.
   * @param by a whole number, default 1; negative to count down
   * @throws those of `set`, and `VALUE_INVALID` when the sum would not be a safe integer
   */
  incr(key: string, by = 1, options: BucketOption & IncrementOptions = NO_OPTIONS): Promise<IncrementResult> {
    const counted = this.#gate.attempt(options, () => {
      checkKey(key, this.#limits);
      return this.#service.kv.increment(bucketOf(options, COUNT_OPTIONS), key, checkStep(by), options);
    });
    return this.#confirmed(key, counted, options);
  }

  /** Adds members, strings, 1,000 at most, to a set in a bucket with the policy `set` or `leader`; resolves with how many of them were new. Errors as `set`. */
  sadd(
    key: string,
    members: string | Iterable<string>,
    options: BucketOption & Pick<CommitOptions, 'idempotencyKey'> = NO_OPTIONS,
  ): Promise<number> {
    return this.#gate.attempt(options, () => {
      checkKey(key, this.#limits);
      const bucket = bucketOf(options, IDEMPOTENCY_OPTIONS);
      return this.#service.kv.addMembers(
        bucket,
        key,
        membersOf(members, this.#limits),
        options.idempotencyKey,
      );
    });
  }

  /** Removes members from a set; resolves with how many of them it had. Errors as `set`. */
  srem(
    key: string,
    members: string | Iterable<string>,
    options: BucketOption & Pick<CommitOptions, 'idempotencyKey'> = NO_OPTIONS,
  ): Promise<number> {
    return this.#gate.attempt(options, () => {
      checkKey(key);
      return this.#service.kv.removeMembers(
        bucketOf(options, IDEMPOTENCY_OPTIONS),
        key,
        membersOf(members),
        options.idempotencyKey,
      );
    });
  }

  /** Where what stands under a key came from: which peer wrote it, when and how it came here, what it replaced. Errors as `get`. */
  explain<T = Json>(key: string, options: ReadOptions = NO_OPTIONS): Promise<KeyExplanation<T>> {
    return this.#gate.attempt(options, async () => {
      checkKey(key);
      const bucket = bucketOf(options, READ_OPTIONS);
      const { writes, ...about } = await readWithConsistency(this.#service.kv, options, () =>
        this.#service.diagnostics.explain(bucket, key),
      );
      const shown = writes.map(({ value, ...write }) =>
        value === null
          ? ({ ...write, deleted: true } as const)
          : { ...write, value: decodeValue(value) as T },
      );
      return { ...about, writes: shown };
    });
  }

  /** The buckets by name: their policies, and how many keys they hold (of sets: members). */
  buckets(): Promise<Record<string, BucketInfo>> {
    return this.#gate.attempt(null, () => this.#service.kv.buckets());
  }

  /**
   * The changes from now on, of keys that start with `prefix` (default: all), until the loop is left or the peer is closed.
   * A change made here comes as soon as it is applied, before it is durable: before its `set` resolves, and even when that
   * fails with an error from the disk.
   * @throws `DISK_FULL`, `DISK_FAILED` when the disk fails, as what was told may be undone: watch again, then read the present
   * values; `WATCH_OVERFLOW` when more than 64 MiB of changes have not been read, with `details.cursor` to go on from; `INTERNAL` for a value of a faulty peer that is no JSON
   */
  watch<T = Json>(options?: FeedOptions & { readonly since?: undefined }): AsyncStream<PeerChange<T>>;
  /** With `since` it is `changes`. */
  watch<T = Json>(options: FeedOptions): AsyncStream<FeedItem<T>>;
  watch<T = Json>(options: FeedOptions = {}): AsyncStream<FeedItem<T>> {
    this.#gate.check();
    try {
      const bucket = bucketOf(options, ['bucket', 'prefix', 'since']);
      if (options.since !== undefined) return this.changes<T>(options);
      const { prefix = '' } = options;
      checkKeyPart(prefix, 'the prefix');
      return itemsOf(this.#watch<T>(bucket, prefix), signalIn(options), (change) => change);
    } catch (thrown) {
      throw toRumeurError(thrown);
    }
  }

  /**
   * What has changed since a cursor, and then what changes: of each key how it stands now, not every step on the way there.
   * A reader that keeps the last `cursor` goes on from it at any peer, after any pause, and misses nothing. However slowly it
   * reads, nothing is lost and no memory taken.
   * @param options `since`: `now` (default), `start` for the present values first, or a cursor. Where all there was is told stands `{ upToDate: true }`
   * @throws `ARGUMENT_INVALID`, `KEY_INVALID`, `BUCKET_UNKNOWN`; later `CURSOR_EXPIRED` when a delete since then may be forgotten (5,000 are remembered): forget what was read, and begin again with `start`
   */
  changes<T = Json>(options: FeedOptions = {}): AsyncStream<FeedItem<T>> {
    this.#gate.check();
    const bucket = bucketOf(options, ['bucket', 'prefix', 'since']);
    const { prefix = '', since = 'now' } = options;
    checkKeyPart(prefix, 'the prefix');
    const feed = feedItems<T>((end) => this.#service.watch.changes(bucket, prefix, since, end), this.#gate);
    return itemsOf(feed, signalIn(options), (item) => item);
  }

  #watch<T>(bucket: string, prefix: string): WatchStream<PeerChange<T>> {
    const start = (push: (change: PeerChange<T>, bytes: number) => void): (() => void) => {
      const tell = (change: RowChange): void => {
        // A faulty peer may send what is no JSON: that is this reader's to hear, not the loop's to stop for.
        try {
          push(toChange<T>(change), change.key.length + (change.value?.length ?? 0));
        } catch (thrown) {
          stream.fail(toRumeurError(thrown));
        }
      };
      const stop = this.#service.watch.watch(bucket, prefix, tell, (error) =>
        stream.fail(createWatchEndedError(error)),
      );
      return () => {
        forget();
        stop();
      };
    };
    const bookmark = new Bookmark(() => this.#service.watch.cursor(bucket, prefix));
    const stream = new WatchStream(start, undefined, bookmark);
    const forget = this.#gate.whenShut(() => stream.end());
    return stream;
  }
}

function firstWritten([written]: readonly WriteResult[]): SetResult {
  if (!written) throw new RumeurError('INTERNAL', 'a write without a result');
  const { version = '', timestamp = '' } = written;
  return { version, timestamp };
}
