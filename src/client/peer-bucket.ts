import { RumeurError } from '../model/base/errors.js';
import type { AbortOption } from './abort.js';
import { pairOps } from '../contract/arguments.js';
import { listOf } from '../contract/values.js';
import type { BulkDeleteOptions } from '../services/kv/writes/bulk-delete.js';
import { type AsyncStream, itemsOf } from './async-stream.js';
import type { PeerData } from './peer-data.js';
import type {
  BucketOption,
  MutationResult,
  FeedItem,
  FeedOptions,
  Json,
  KeyChange,
  KeyExplanation,
  KeyValue,
  PeerChange,
  ScanOptions,
  ReadOptions,
  IncrementOptions,
  CommitOptions,
  SiblingValues,
  KeyRange,
  WriteOptions,
  SetResult,
} from '../contract/types/options.js';
import type { InvalidateFilter } from '../contract/pattern.js';
import { fitted, type StandardSchema } from './bucket-schema.js';
import type { IncrementResult } from '../contract/types/rows.js';
import { type Soon, soon } from '../contract/maybe-promise.js';

/** The options of a call without the bucket, which is known. */
export type WithoutBucket<O extends BucketOption = BucketOption> = Omit<O, 'bucket'>;

const READ_HINT = 'another program may have written it; the peer itself reads it as it is';

/**
 * One bucket of a peer, with the type of its values: the methods of `Peer`, without the option `bucket`.
 *
 * With a schema only what fits is written, as the schema gives it back. What is read goes through it as well, since other
 * programs may have written it: what does not fit fails with `VALUE_INVALID`, and ends a loop. So a schema has to take, as JSON, what it has
 * given; defaults and coercions do.
 */
export class PeerBucket<T = Json, Input = T> {
  readonly name: string;
  readonly #peer: PeerData;
  readonly #schema: StandardSchema<unknown, T> | undefined;
  readonly #alone: BucketOption;

  /** @internal */
  constructor(peer: PeerData, name: string, schema?: StandardSchema<unknown, T>) {
    this.#peer = peer;
    this.name = name;
    this.#schema = schema;
    this.#alone = { bucket: name };
  }

  /** As `Peer.get`. */
  async get(key: string, options?: WithoutBucket<ReadOptions>): Promise<T | undefined> {
    return (await this.#read({ key, value: await this.#peer.get<T>(key, this.#in(options)) })).value;
  }

  /** As `Peer.entry`. */
  async entry(key: string, options?: WithoutBucket<ReadOptions>): Promise<KeyValue<T> | undefined> {
    const row = await this.#peer.entry<T>(key, this.#in(options));
    return row && this.#read(row);
  }

  /** As `Peer.has`: also where the value does not fit the schema. */
  async has(key: string, options?: WithoutBucket<ReadOptions>): Promise<boolean> {
    return this.#peer.has(key, this.#in(options));
  }

  /** As `Peer.getMany`. */
  async getMany(keys: Iterable<string>, options?: WithoutBucket<ReadOptions>): Promise<(T | undefined)[]> {
    const all = [...keys];
    const values = await this.#peer.getMany<T>(all, this.#in(options));
    return Promise.all(all.map(async (key, i) => (await this.#read({ key, value: values[i] })).value));
  }

  /** As `Peer.set`. */
  async set(key: string, value: Input, options?: WithoutBucket<WriteOptions>): Promise<SetResult> {
    return soon(this.#fit([[key, value]]), ([fit]) => this.#peer.set(key, fit as Json, this.#in(options)));
  }

  /** As `Peer.setMany`. */
  async setMany(
    rows: Iterable<readonly [key: string, value: Input]>,
    options?: WithoutBucket & CommitOptions,
  ): Promise<SetResult[]> {
    const pairs = pairOps(rows, (key, value) => [key as string, value] as const);
    return soon(this.#fit(pairs), (values) =>
      this.#peer.setMany(
        pairs.map(([key], i) => [key, values[i] as Json] as const),
        this.#in(options),
      ),
    );
  }

  /** As `Peer.batch`. */
  async batch(
    changes: Iterable<KeyChange<Input>>,
    options?: WithoutBucket & CommitOptions,
  ): Promise<MutationResult[]> {
    const list = listOf(changes, 'changes').map((change) => ({ ...(change as KeyChange) }));
    const sets = list.filter(({ value }) => value !== undefined);
    return soon(this.#fit(sets.map(({ key, value }) => [key, value])), (values) => {
      sets.forEach((change, i) => Object.assign(change, { value: values[i] }));
      return this.#peer.batch(list as KeyChange<Json>[], this.#in(options));
    });
  }

  /** As `Peer.clear`. */
  async clear(span: WithoutBucket<KeyRange> & BulkDeleteOptions): Promise<number> {
    return this.#peer.clear(this.#in(span));
  }

  /** As `Peer.invalidate`. */
  async invalidate(which: InvalidateFilter & BulkDeleteOptions & AbortOption): Promise<number> {
    return this.#peer.invalidate(this.#in(which));
  }

  /** As `Peer.touch`. */
  async touch(
    key: string,
    options?: WithoutBucket<Pick<WriteOptions, 'ttlMs' | 'signal'>>,
  ): Promise<MutationResult> {
    return this.#peer.touch(key, this.#in(options));
  }

  /** As `Peer.delete`. */
  async delete(key: string, options?: WithoutBucket<Omit<WriteOptions, 'ttlMs'>>): Promise<MutationResult> {
    return this.#peer.delete(key, this.#in(options));
  }

  /** As `Peer.siblings`. */
  async siblings(key: string, options?: WithoutBucket): Promise<SiblingValues<T>> {
    const { values, context } = await this.#peer.siblings<T>(key, this.#in(options));
    const fit = await this.#fit(
      values.map(({ value }) => [key, value]),
      READ_HINT,
    );
    return { values: values.map((one, i) => ({ ...one, value: fit[i] as T })), context };
  }

  /** As `Peer.incr`. */
  async incr(key: string, by?: number, options?: WithoutBucket & IncrementOptions): Promise<IncrementResult> {
    return this.#peer.incr(key, by, this.#in(options));
  }

  /** As `Peer.sadd`. */
  async sadd(key: string, members: string | Iterable<string>, options?: WithoutBucket): Promise<number> {
    return this.#peer.sadd(key, members, this.#in(options));
  }

  /** As `Peer.srem`. */
  async srem(key: string, members: string | Iterable<string>, options?: WithoutBucket): Promise<number> {
    return this.#peer.srem(key, members, this.#in(options));
  }

  /** As `Peer.smembers`. */
  smembers(key: string, options?: WithoutBucket<ReadOptions>): AsyncStream<string> {
    return this.#peer.smembers(key, this.#in(options));
  }

  /** As `Peer.explain`: values are told as they were written. */
  async explain(key: string, options?: WithoutBucket<ReadOptions>): Promise<KeyExplanation> {
    return this.#peer.explain(key, this.#in(options));
  }

  /** As `Peer.keys`. */
  keys(range?: WithoutBucket<ScanOptions>): AsyncStream<string> {
    return this.#peer.keys(this.#in(range));
  }

  /** As `Peer.entries`. */
  entries(range?: WithoutBucket<ScanOptions>): AsyncStream<KeyValue<T>> {
    return itemsOf(this.#peer.entries<T>(this.#in(range)), undefined, (row) => this.#read(row));
  }

  /** As `Peer.watch`. */
  watch(options?: WithoutBucket<FeedOptions> & { readonly since?: undefined }): AsyncStream<PeerChange<T>>;
  /** With `since` it is `changes`. */
  watch(options: WithoutBucket<FeedOptions>): AsyncStream<FeedItem<T>>;
  watch(options?: WithoutBucket<FeedOptions>): AsyncStream<FeedItem<T>> {
    return itemsOf(this.#peer.watch<T>(this.#in(options)), undefined, (change) => this.#read(change));
  }

  /** As `Peer.changes`. */
  changes(options?: WithoutBucket<FeedOptions>): AsyncStream<FeedItem<T>> {
    return itemsOf(this.#peer.changes<T>(this.#in(options)), undefined, (item) => this.#read(item));
  }

  /** @throws `ARGUMENT_INVALID` where another bucket is named */
  #in<O extends object>(options: O | undefined): O & BucketOption {
    if (options === undefined) return this.#alone as O & BucketOption;
    if ('bucket' in options)
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `this is the bucket '${this.name}': it takes no option bucket`,
      );
    return { ...options, bucket: this.name };
  }

  #fit(rows: readonly (readonly [key: string, value: unknown])[], hint?: string): Soon<unknown[]> {
    return this.#schema ? fitted(this.#schema, rows, hint) : rows.map(([, value]) => value);
  }

  /** What the peer has read, as the schema has it. */
  #read<R extends { readonly key?: string; readonly value?: unknown }>(row: R): Soon<R> {
    const { key = '', value } = row;
    if (value === undefined) return row;
    return soon(this.#fit([[key, value]], READ_HINT), ([fit]) => ({ ...row, value: fit }));
  }
}
