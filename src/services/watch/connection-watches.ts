import { nanoid } from 'nanoid';
import { type ErrorBody, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { type RowChange, type FeedBatch, toFeedItems } from '../../contract/types/watch-and-topic-events.ts';
import type { StreamItem } from '../../contract/invoker.ts';
import { formatStoredChange } from '../../contract/value-codec.ts';
import { type Backlog, createOverflowError } from '../../plumbing/async/stream-buffer.ts';
import type { Caller } from '../define-operation.ts';
import { openFeed, type StreamService } from './routed-streams.ts';
import { RoutedWatch } from './routed-watch.ts';
import { unlessAborted } from '../../plumbing/async/abort.ts';
import type { Options } from '../../contract/shared-options.ts';

/**
 * Above this backlog, the feed of a cache or a view reads only as fast as the link sends. It can then notice that
 * it is behind, and that report does not wait behind megabytes of changes.
 */
const MAX_LIVE_BACKLOG_BYTES = 2 ** 16;

interface WatchLimits {
  readonly watchesPerClient: number;
  /** The maximum number of bytes that may be buffered for the client. */
  readonly clientBufferBytes: number;
}

type WatchClient = Caller<StreamService | 'pubsub'> & {
  readonly limits: WatchLimits;
  /** Whether the client expects the markers that `LIBRARY_HANDSHAKE` describes. */
  readonly isLibrary?: boolean;
};

/** For the event that carries one item: the call that starts the stream, and the field with the user's value. */
const ITEM_EVENTS = {
  change: { call: 'watch', field: 'value' },
  message: { call: 'subscribe', field: 'message' },
} as const;

type ItemEvent = keyof typeof ITEM_EVENTS;

interface ItemSink {
  /** Consecutive calls with the same `source` share one item. */
  add<S extends object>(id: string, source: S, format: (source: S) => StreamItem): void;
}

/** The stream that receives an item. */
interface Target {
  readonly id: string;
  readonly event: ItemEvent;
  readonly raw: boolean;
}

const asItem = (source: object): StreamItem => source as StreamItem;

/** Receives the events that the peer sends to one client. */
export interface WatchListener {
  readonly backlog: Backlog;
  /** Present if the client accepts the items of several streams in one event. */
  readonly items: ItemSink | undefined;
  emit(event: ItemEvent | 'gap' | 'failed', body: object): void;
  /** Emits `failed` for an internal error. It also logs the error. */
  internalError(thrown: unknown, event: string, id: string): void;
}

/**
 * The watches and subscriptions of one connection. If the prefixes of several watches overlap, each watch
 * receives the change once.
 */
export class ConnectionWatches {
  readonly #client: WatchClient;
  readonly #listener: WatchListener;
  readonly #stops = new Map<string, () => void>();
  /** The watches without `since`. Only they need a cursor after an overflow, because a feed sends its own. */
  readonly #liveWatches = new Map<string, RoutedWatch>();

  constructor(client: WatchClient, listener: WatchListener) {
    this.#client = client;
    this.#listener = listener;
  }

  /** @throws `BUCKET_UNKNOWN`, `LIMIT_REACHED`, `OVERLOADED` */
  start(bucket: string, prefix: string, raw: boolean, since?: string): string {
    const { isLibrary } = this.#client;
    return this.#add((id) => {
      const target: Target = { id, event: 'change', raw };
      const sendMarker = (cursor: string): void => this.#send(target, { cursor }, asItem);
      const watch = new RoutedWatch(this.#client, { bucket, prefix }, since, {
        onChange: (change) => this.#deliver(target, change, formatStoredChange),
        onEnd: (error) => this.#fail(id, error),
        onMarker: isLibrary ? sendMarker : undefined,
      });
      this.#liveWatches.set(id, watch);
      if (isLibrary) sendMarker(watch.cursor);
      return () => watch.stop();
    });
  }

  /**
   * Like `start`, but resumes from a cursor. No change is lost, however slowly the client reads.
   * @throws `BUCKET_UNKNOWN`, `LIMIT_REACHED`, `OVERLOADED`, `ARGUMENT_INVALID`
   */
  follow(bucket: string, prefix: string, since: string, options: Options): string {
    return this.#add((id) => {
      const controller = new AbortController();
      const feedOptions = { waitsForLog: this.#client.isLibrary ?? false, purpose: options.purpose };
      const feed = openFeed(this.#client, { bucket, prefix }, since, controller.signal, feedOptions);
      if (this.#client.isLibrary) {
        const isCursor = since !== 'now' && since !== 'start';
        const { watch } = this.#client.services;
        const cursor = isCursor ? since : watch.cursor(bucket, prefix, since);
        this.#send({ id, event: 'change', raw: false }, { cursor }, asItem);
      }
      this.#sendFeed(id, feed, options, controller.signal).catch((thrown: unknown) => {
        const error = toRumeurError(thrown);
        if (error.code === 'INTERNAL') this.#listener.internalError(error, 'watch', id);
        else this.#fail(id, error);
      });
      return () => controller.abort();
    }, since);
  }

  async #sendFeed(
    id: string,
    feed: AsyncIterable<FeedBatch>,
    options: Options,
    stopped: AbortSignal,
  ): Promise<void> {
    const { purpose } = options;
    const maxBacklog = this.#client.limits.clientBufferBytes / 2;
    const { backlog } = this.#listener;
    const waitForDrain = () => unlessAborted(stopped, () => backlog.whenDrained()).catch(() => undefined);
    for await (const batch of feed) {
      if (!this.#stops.has(id)) return;
      this.#sendBatch(id, batch, options);
      // Wait only once, so that the client's other streams cannot starve a cache or a view.
      if (purpose && backlog.bytes > MAX_LIVE_BACKLOG_BYTES) await waitForDrain();
      // Backpressure: stop reading from the store until the client has caught up.
      while (this.#stops.has(id) && backlog.bytes > maxBacklog) await waitForDrain();
    }
  }

  #sendBatch(id: string, batch: FeedBatch, { raw = false, purpose }: Options): void {
    const format = purpose === 'cache' ? ({ key }: RowChange) => ({ key }) : formatStoredChange;
    const target: Target = { id, event: 'change', raw };
    for (const item of toFeedItems(batch, format, purpose)) this.#send(target, item, asItem);
  }

  /** Subscribes to the topics that match a pattern. */
  subscribe(pattern: string, raw: boolean): string {
    const { pubsub } = this.#client.services;
    const startSubscription = (id: string) => {
      const target: Target = { id, event: 'message', raw };
      return pubsub.subscribe(pattern, {
        onMessage: (message) => this.#deliver(target, message, asItem),
        getReader: () => (this.#client.auth.subjectGrants ? undefined : this.#listener.backlog),
        onGap: () => this.#listener.emit('gap', { id }),
        onEnd: (error) => this.#fail(id, error),
      });
    };
    const id = this.#add(startSubscription);
    if (this.#client.isLibrary) this.#send({ id, event: 'message', raw }, {}, asItem);
    return id;
  }

  /**
   * @param startWatch starts the watch with the given id, and returns a function that stops it
   * @throws `LIMIT_REACHED`
   */
  #add(startWatch: (id: string) => () => void, since?: string): string {
    const { watchesPerClient } = this.#client.limits;
    if (this.#stops.size >= watchesPerClient) {
      throw new RumeurError(
        'LIMIT_REACHED',
        `this client has reached the limit of ${watchesPerClient} watches`,
        {
          hint: 'first stop an existing watch with "unwatch", or raise limits.watchesPerClient',
        },
      );
    }
    // Ids are never reused, so a client that reconnects cannot confuse a new watch with an old one.
    const id = nanoid();
    const stop = this.#client.auth.watch(() => startWatch(id), since);
    this.#stops.set(id, stop);
    return id;
  }

  #isOverflowing(): boolean {
    return this.#listener.backlog.bytes > this.#client.limits.clientBufferBytes;
  }

  #fail(id: string, error: RumeurError): void {
    const redacted = this.#client.auth.redactError(error);
    this.#end(id, redacted.toBody());
  }

  #end(id: string, error: ErrorBody): void {
    this.stop(id);
    this.#listener.emit('failed', { event: 'watch', id, error });
  }

  /** Returns whether the watch existed. */
  stop(id: string): boolean {
    this.#stops.get(id)?.();
    this.#liveWatches.delete(id);
    return this.#stops.delete(id);
  }

  listIds(): string[] {
    return [...this.#stops.keys()];
  }

  stopAll(): void {
    for (const id of this.listIds()) this.stop(id);
  }

  #deliver<S extends object>(target: Target, source: S, format: (source: S) => StreamItem): void {
    if (this.#isOverflowing()) this.#overflow();
    else this.#send(target, source, format);
  }

  #send<S extends object>(target: Target, source: S, format: (source: S) => StreamItem): void {
    const { items } = this.#listener;
    try {
      if (items) items.add(target.id, source, format);
      else this.#emitItem(target, format(source));
    } catch (thrown) {
      this.#listener.internalError(thrown, ITEM_EVENTS[target.event].call, target.id);
    }
  }

  #emitItem({ id, event, raw }: Target, item: StreamItem): void {
    const body: Record<string, unknown> = { id, ...item };
    const { field } = ITEM_EVENTS[event];
    const text = item[field];
    if (typeof text === 'string') body[field] = this.#client.codec.decode(text, { raw });
    this.#listener.emit(event, body);
  }

  #overflow(): void {
    const message = `the watches of this client have ended, because it has more than ${this.#client.limits.clientBufferBytes} unread bytes`;
    for (const id of this.listIds()) {
      const cursor = this.#liveWatches.get(id)?.cursor;
      this.#end(id, createOverflowError(message, cursor).toBody());
    }
  }
}
