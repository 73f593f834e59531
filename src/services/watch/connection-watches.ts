import { nanoid } from 'nanoid';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorBody, RumeurError, toRumeurError } from '../../model/base/errors.js';
import { Bookmark } from './bookmark.js';
import type { Services } from '../services.js';
import type { RowChange, FeedBatch } from '../../contract/types/events.js';
import { createWatchEndedError } from './watchers.js';
import { formatChangeContent, type ValueCodec } from '../../contract/json-text.js';
import { createOverflowError } from '../../contract/stream-buffer.js';
import type { AuthContext } from '../operation.js';

/** Between two looks whether a slow client has read, milliseconds. */
const BACKLOG_POLL_MS = 50;

export interface WatchLimits {
  readonly watchesPerClient: number;
  /** Bytes that may wait for the client to read them. */
  readonly clientBufferBytes: number;
}

/** Receives the events that the peer sends to one client. */
export interface WatchListener {
  /** Bytes that it has not read yet. */
  readonly backlog: number;
  change(body: object): void;
  message(body: object): void;
  failed(body: { event: string; id?: string; error: ErrorBody }): void;
  /** As `failed`, of an error that is not the client's: it is logged too. */
  broken(thrown: unknown, event: string, id: string): void;
}

/** The watches and subscriptions of one connection. Each receives a change once, even if prefixes overlap. */
export class ConnectionWatches {
  readonly #service: Services;
  readonly #auth: AuthContext;
  readonly #limits: WatchLimits;
  readonly #codec: ValueCodec;
  readonly #listener: WatchListener;
  readonly #stops = new Map<string, () => void>();
  /** Of those whose changes come without a cursor. */
  readonly #bookmarks = new Map<string, Bookmark>();

  constructor(
    service: Services,
    auth: AuthContext,
    limits: WatchLimits,
    codec: ValueCodec,
    listener: WatchListener,
  ) {
    this.#codec = codec;
    this.#service = service;
    this.#auth = auth;
    this.#limits = limits;
    this.#listener = listener;
  }

  /** @throws `BUCKET_UNKNOWN`, `OVERLOADED` */
  start(bucket: string, prefix: string, raw: boolean): string {
    const bookmark = new Bookmark(() => this.#service.watch.cursor(bucket, prefix));
    const id = this.#add((id) =>
      this.#service.watch.watch(
        bucket,
        prefix,
        (change) => this.#deliver(id, change, raw),
        (error) => this.#end(id, this.#auth.redactError(createWatchEndedError(error)).toBody()),
      ),
    );
    this.#bookmarks.set(id, bookmark);
    return id;
  }

  /** The same from a cursor on: nothing is lost, however slowly it is read. @throws `ARGUMENT_INVALID` too */
  follow(bucket: string, prefix: string, since: string, raw: boolean): string {
    return this.#add((id) => {
      const ending = new AbortController();
      const feed = this.#service.watch.changes(bucket, prefix, since, ending.signal);
      this.#sendFeed(id, feed, raw).catch((thrown: unknown) => {
        const error = toRumeurError(thrown);
        if (error.code === 'INTERNAL') this.#listener.broken(error, 'watch', id);
        else this.#end(id, this.#auth.redactError(error).toBody());
      });
      return () => ending.abort();
    }, since);
  }

  async #sendFeed(id: string, feed: AsyncIterable<FeedBatch>, raw: boolean): Promise<void> {
    for await (const { rows, cursor, isUpToDate } of feed) {
      rows.forEach((row, i) => this.#send(id, row, raw, i === rows.length - 1 ? { cursor } : {}));
      if (isUpToDate) this.#listener.change({ id, upToDate: true, cursor });
      // What is not read yet is not read from the store either.
      while (this.#stops.has(id) && this.#listener.backlog > this.#limits.clientBufferBytes / 2)
        await sleep(BACKLOG_POLL_MS);
    }
  }

  /** What is published to the topics that a pattern means. */
  subscribe(pattern: string, raw: boolean): string {
    return this.#add((id) =>
      this.#service.pubsub.subscribe(pattern, ({ topic, message, from }) => {
        if (this.#listener.backlog > this.#limits.clientBufferBytes) return this.#overflow();
        try {
          this.#listener.message({ id, topic, message: this.#codec.decode(message, { raw }), from });
        } catch (thrown) {
          this.#listener.broken(thrown, 'subscribe', id);
        }
      }),
    );
  }

  /** @param begin begins it under an id, and returns the way to stop it. @throws `OVERLOADED` */
  #add(begin: (id: string) => () => void, since?: string): string {
    const { watchesPerClient } = this.#limits;
    if (this.#stops.size >= watchesPerClient) {
      throw new RumeurError('OVERLOADED', `this client has ${watchesPerClient} watches, which is the limit`, {
        hint: 'unwatch one first',
      });
    }
    // Unique for ever: a client that reconnects must not take the changes of a new watch for those of an old one.
    const id = nanoid();
    this.#stops.set(
      id,
      this.#auth.watch(() => begin(id), since),
    );
    return id;
  }

  #end(id: string, error: ErrorBody): void {
    this.stop(id);
    this.#listener.failed({ event: 'watch', id, error });
  }

  /** Whether there was such a watch. */
  stop(id: string): boolean {
    this.#stops.get(id)?.();
    this.#bookmarks.delete(id);
    return this.#stops.delete(id);
  }

  stopAll(): void {
    for (const id of [...this.#stops.keys()]) this.stop(id);
  }

  #deliver(id: string, change: RowChange, raw: boolean): void {
    // The service may be telling a list of watches that it took before this one ended.
    if (!this.#stops.has(id)) return;
    if (this.#listener.backlog > this.#limits.clientBufferBytes) return this.#overflow();
    this.#send(id, change, raw, {});
    this.#bookmarks.get(id)?.told();
  }

  #send(id: string, change: RowChange, raw: boolean, more: { readonly cursor?: string }): void {
    const { bucket, key, version, timestamp } = change;
    const show = (value: string): object => ({ value: this.#codec.decode(value, { raw }) });
    try {
      this.#listener.change({
        id,
        bucket,
        key,
        ...formatChangeContent(change, show),
        version,
        timestamp,
        ...more,
      });
    } catch (thrown) {
      this.#listener.broken(thrown, 'watch', id);
    }
  }

  #overflow(): void {
    const message = `the client has more than ${this.#limits.clientBufferBytes} bytes to read: its watches end`;
    for (const id of [...this.#stops.keys()])
      this.#end(id, createOverflowError(message, this.#bookmarks.get(id)?.cursor).toBody());
  }
}
