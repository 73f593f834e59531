import { nanoid } from 'nanoid';
import { type ErrorBody, RumeurError, toRumeurError } from '../../model/base/errors.js';
import { CursorCache } from './cursor-cache.js';
import {
  type RowChange,
  type FeedBatch,
  toBatchEnd,
  toUpToDateItem,
  type TopicMessage,
} from '../../contract/types/watch-and-topic-events.js';
import { formatChange } from '../../contract/value-codec.js';
import { type Backlog, createOverflowError } from '../../contract/stream-buffer.js';
import type { Caller } from '../define-operation.js';
import { openFeed, RoutedWatch, type StreamService } from './routed-streams.js';
import { splitRows } from './split-rows.js';
import { WrittenChanges } from './written-changes.js';
import { unlessAborted } from '../../contract/abort.js';
import type { Options } from '../../contract/shared-options.js';

/** How long a live watch waits before it sends a new cursor, so that many changes share one marker. */
const MARKER_DELAY_MS = 1_000;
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

/** Receives the events that the peer sends to one client. */
export interface WatchListener {
  readonly backlog: Backlog;
  emit(event: 'change' | 'changes' | 'message' | 'gap' | 'failed', body: object): void;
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
  /**
   * The cursors from which the live watches of a plain Socket.IO client can be resumed. The events of all other
   * watches already include a cursor.
   */
  readonly #cursorCaches = new Map<string, CursorCache>();
  /** The last cursor that each live watch of a library client has sent. */
  readonly #markers = new Map<string, string>();

  constructor(client: WatchClient, listener: WatchListener) {
    this.#client = client;
    this.#listener = listener;
  }

  /** @throws `BUCKET_UNKNOWN`, `LIMIT_REACHED`, `OVERLOADED` */
  start(bucket: string, prefix: string, raw: boolean, since?: string): string {
    const watch = new RoutedWatch(this.#client, { bucket, prefix }, since);
    if (this.#client.isLibrary) return this.#add((id) => this.#startResumable(id, watch, raw));
    const cursorCache = new CursorCache(watch.getCursor);
    const id = this.#add((id) =>
      watch.start(
        (change) => this.#deliver(id, change, raw),
        (error) => this.#fail(id, error),
      ),
    );
    this.#cursorCaches.set(id, cursorCache);
    return id;
  }

  /**
   * Starts a live watch of a library client. It sends its cursor now, after its changes, and before that cursor
   * would expire. An idle watch has no timer.
   * @returns a function that stops the watch
   */
  #startResumable(id: string, watch: RoutedWatch, raw: boolean): () => void {
    const { engine } = this.#client.services;
    const fail = (error: RumeurError): void => {
      if (this.#stops.has(id)) this.#fail(id, error);
    };
    let mayHoldLocalChanges = watch.isLocal;
    const whenWritten = async (): Promise<void> => {
      // The feed of a holder has already waited for that holder's log.
      if (!mayHoldLocalChanges) return;
      // After the watch has moved to a holder, wait one last time for the local changes that are still held.
      mayHoldLocalChanges = watch.isLocal;
      await engine.whenWritten();
    };
    const events = new WrittenChanges(whenWritten, fail);
    const firstCursor = watch.getCursor();
    let timer: NodeJS.Timeout | undefined;
    const scheduleMarker = (): void => {
      timer ??= setTimeout(updateMarker, MARKER_DELAY_MS).unref();
    };
    const stopWatch = watch.start(
      (change) => {
        events.hold(() => this.#deliver(id, change, raw));
        scheduleMarker();
      },
      (error) => {
        clearTimeout(timer);
        events.hold(() => fail(error));
      },
      scheduleMarker,
    );
    const sendMarker = (cursor: string): void => {
      this.#markers.set(id, cursor);
      this.#listener.emit('change', { id, cursor });
    };
    const updateMarker = (): void => {
      timer = undefined;
      if (!this.#stops.has(id)) return;
      const cursor = watch.getCursor();
      if (cursor === this.#markers.get(id)) return;
      events.hold(() => {
        if (this.#stops.has(id)) sendMarker(cursor);
      });
    };
    sendMarker(firstCursor);
    return () => {
      clearTimeout(timer);
      stopWatch();
    };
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
        this.#listener.emit('change', { id, cursor });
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
      this.#sendRows(id, batch, options);
      if (batch.isInterrupted && purpose) this.#listener.emit('change', { id, status: 'disconnected' });
      const marker = toUpToDateItem(batch, purpose);
      if (marker) this.#listener.emit('change', { id, ...marker });
      // Wait only once, so that the client's other streams cannot starve a cache or a view.
      if (purpose && backlog.bytes > MAX_LIVE_BACKLOG_BYTES) await waitForDrain();
      // Backpressure: stop reading from the store until the client has caught up.
      while (this.#stops.has(id) && backlog.bytes > maxBacklog) await waitForDrain();
    }
  }

  /** Sends the changes of a page. The last one has the cursor. */
  #sendRows(id: string, batch: FeedBatch, { raw = false, purpose }: Options): void {
    const lastRow = batch.rows.at(-1);
    const toItem = (row: RowChange): object => {
      const item = purpose === 'cache' ? { key: row.key } : this.#format(row, raw);
      return row === lastRow ? { ...item, ...toBatchEnd(batch, purpose) } : item;
    };
    if (this.#client.isLibrary) {
      for (const rows of splitRows(batch.rows)) {
        this.#listener.emit('changes', { id, items: rows.map(toItem) });
      }
    } else {
      for (const row of batch.rows) this.#send(id, () => toItem(row));
    }
  }

  /** Subscribes to the topics that match a pattern. */
  subscribe(pattern: string, raw: boolean): string {
    const { pubsub } = this.#client.services;
    const startSubscription = (id: string) =>
      pubsub.subscribe(pattern, {
        onMessage: (event) => this.#deliverMessage(id, event, raw),
        getReader: () => (this.#client.auth.subjectGrants ? undefined : this.#listener.backlog),
        onGap: () => this.#listener.emit('gap', { id }),
        onEnd: (error) => this.#fail(id, error),
      });
    const id = this.#add(startSubscription);
    if (this.#client.isLibrary) this.#listener.emit('message', { id });
    return id;
  }

  #deliverMessage(id: string, { topic, message, from }: TopicMessage, raw: boolean): void {
    if (this.#isOverflowing()) {
      this.#overflow();
      return;
    }
    try {
      const decoded = this.#client.codec.decode(message, { raw });
      this.#listener.emit('message', { id, topic, message: decoded, from });
    } catch (thrown) {
      this.#listener.internalError(thrown, 'subscribe', id);
    }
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
    this.#cursorCaches.delete(id);
    this.#markers.delete(id);
    return this.#stops.delete(id);
  }

  listIds(): string[] {
    return [...this.#stops.keys()];
  }

  stopAll(): void {
    for (const id of this.listIds()) this.stop(id);
  }

  #deliver(id: string, change: RowChange, raw: boolean): void {
    // The callback of a stopped watch can still run, because the service may be iterating over an older list
    // of watchers.
    if (!this.#stops.has(id)) return;
    if (this.#isOverflowing()) {
      this.#overflow();
      return;
    }
    this.#send(id, () => this.#format(change, raw));
    this.#cursorCaches.get(id)?.countDelivery();
  }

  #format(change: RowChange, raw: boolean): object {
    return formatChange(change, (value) => ({ value: this.#client.codec.decode(value, { raw }) }));
  }

  #send(id: string, buildItem: () => object): void {
    try {
      this.#listener.emit('change', { id, ...buildItem() });
    } catch (thrown) {
      this.#listener.internalError(thrown, 'watch', id);
    }
  }

  #overflow(): void {
    const message = `the watches of this client have ended, because it has more than ${this.#client.limits.clientBufferBytes} unread bytes`;
    for (const id of this.listIds()) {
      const cursor = this.#markers.get(id) ?? this.#cursorCaches.get(id)?.cursor;
      this.#end(id, createOverflowError(message, cursor).toBody());
    }
  }
}
