/**
 * A watch, feed or subscription that continues at another endpoint when its connection closes. A watch or
 * feed resumes from its last cursor. A subscription misses the messages that are published in between, and
 * reports that gap. An outage of any length ends no stream that has started.
 */
import { sleep } from '../../contract/abort.js';
import type { StreamItem, StreamSource } from '../../contract/invoker.js';
import { StreamBuffer } from '../../contract/stream-buffer.js';
import { type ErrorCode, type RumeurError, toRumeurError } from '../../model/base/errors.js';
import { NEW_SESSION_TOKEN } from '../../model/base/session-token.js';
import type { StreamStatus } from '../../contract/types/options.js';
import { REDIAL_INTERVAL_MS } from '../client-limits.js';
import { isRecord } from '../connection-errors.js';
import { MAX_FEED_BUFFER_BYTES, measureItem } from '../remote-streams.js';
import { createLatch, type Latch } from './latch.js';
import type { ClusterEndpoint } from './cluster-endpoint.js';

/** The errors that end a stream at one peer only. */
const RESUMABLE: readonly ErrorCode[] = ['PEER_UNREACHABLE', 'DISK_FULL', 'DISK_FAILED', 'READ_ONLY'];
/** How many bytes of changes the stream remembers since its cursor, so that it can skip their repetition. */
const MAX_RECENT_BYTES = 2 ** 20;

/** A stream that has started at one endpoint. */
export interface StartedStream {
  readonly endpoint: ClusterEndpoint;
  readonly source: StreamSource;
  readonly marker: StreamItem;
}

type StartStream = (options: unknown, isResuming: boolean) => Promise<StartedStream>;

export class ResumingStream implements StreamSource {
  readonly started: Promise<RumeurError | undefined>;
  readonly #firstStart = createLatch();
  readonly #buffer: StreamBuffer<StreamItem>;
  readonly #isFeed: boolean;
  #source: StreamSource | undefined;
  #cursor: string | undefined;
  /** The last change of each key since the cursor. */
  #recent = new Map<unknown, StreamItem>();
  #recentBytes = 0;
  /** The value of `#recent` at the last failover. The resumed stream may repeat these changes. */
  #repeatable = new Map<unknown, StreamItem>();
  /** Present while a feed waits for its reader. */
  #pause: Latch | undefined;
  #hasBeenUpToDate = false;
  #isDisconnected = false;
  #isEnded = false;

  /** @param start starts the stream at some endpoint. It is called at once, and again for each failover. */
  constructor(options: unknown, start: StartStream) {
    this.#isFeed = isRecord(options) && options['since'] !== undefined;
    const onEnd = (): void => {
      this.#isEnded = true;
      void this.#source?.return?.();
      this.#pause?.release();
    };
    this.#buffer = new StreamBuffer(() => onEnd, { getCursor: () => this.#cursor });
    const ended = this.#run(options, start).catch((thrown: unknown) => {
      const error = toRumeurError(thrown);
      this.#buffer.fail(error);
      return error;
    });
    this.started = Promise.race([this.#firstStart.promise.then(() => undefined), ended]);
  }

  async #run(options: unknown, start: StartStream): Promise<undefined> {
    while (!this.#isEnded) {
      const started = await start(this.#addCursor(options), this.#isDisconnected).catch((thrown: unknown) =>
        this.#waitToRetry(thrown),
      );
      if (!started) continue;
      const { endpoint, source, marker } = started;
      this.#source = source;
      this.#cursor = marker['cursor'] as string | undefined;
      this.#reportStart();
      endpoint.openStreams++;
      try {
        await this.#forward(source);
      } catch (error) {
        if (!RESUMABLE.includes(toRumeurError(error).code)) throw error;
        this.#repeatable = new Map(this.#recent);
        this.#isDisconnected = true;
        this.#report('disconnected');
      } finally {
        endpoint.openStreams--;
        void source.return?.();
      }
    }
  }

  /** @throws the error of a failed start, unless the stream is resuming and a retry may succeed */
  async #waitToRetry(thrown: unknown): Promise<undefined> {
    const { code, retryable } = toRumeurError(thrown);
    const isTemporary = retryable || RESUMABLE.includes(code);
    if (!this.#isDisconnected || !isTemporary) throw thrown;
    await sleep(REDIAL_INTERVAL_MS);
  }

  #reportStart(): void {
    this.#firstStart.release();
    if (!this.#isDisconnected) return;
    this.#isDisconnected = false;
    this.#report('reconnected');
    // Only a subscription has no cursor.
    if (this.#cursor === undefined) this.#report('gap');
  }

  #report(status: StreamStatus): void {
    this.#buffer.push({ status }, 0);
  }

  #addCursor(options: unknown): unknown {
    const since = this.#cursor;
    if (since === undefined) return options;
    // A peer waits longer for a cursor than for a session, so omit the session once the cursor covers it.
    const coversSession = !this.#isFeed || this.#hasBeenUpToDate;
    return { ...(options as object), since, ...(coversSession && { session: NEW_SESSION_TOKEN }) };
  }

  async #forward(source: StreamSource): Promise<void> {
    const page: StreamItem[] = [];
    while (!this.#isEnded) {
      const { done, value } = await source.next();
      if (done) return;
      page.push(value);
      // An unfinished page may end inside a batch, and the next peer may send a cursor before the rest.
      const endsPage = 'cursor' in value || 'partialCursor' in value;
      if (this.#isFeed && !endsPage) continue;
      for (const item of page.splice(0)) this.#receive(item);
      // The source pauses the feed at the peer once its own buffer has filled too.
      if (this.#isFeed && this.#buffer.bytes > MAX_FEED_BUFFER_BYTES) {
        this.#pause = createLatch();
        await this.#pause.promise;
      }
    }
  }

  #receive(item: StreamItem): void {
    const bytes = measureItem(item);
    if ('topic' in item || 'status' in item) {
      this.#buffer.push(item, bytes);
      return;
    }
    // The stream can resume from either kind of cursor.
    const { partialCursor, cursor = partialCursor, ...change } = item;
    const isNew = 'key' in change && !this.#isRepeated(change);
    const isMarker = !('key' in item || 'upToDate' in item);
    if (this.#isFeed) {
      // The reader of a feed needs each cursor, even if its change is a repetition. Markers stay internal.
      const hasPublicCursor = cursor !== undefined && !isMarker;
      if (isNew || hasPublicCursor) this.#buffer.push(item, bytes);
    } else if (isNew) {
      this.#buffer.push(change, bytes);
    }
    // After an overflow, the cursor must not move past the dropped change.
    if (this.#isEnded) return;
    if ('upToDate' in item) {
      this.#hasBeenUpToDate = true;
      this.#repeatable.clear();
    }
    if (typeof cursor === 'string') {
      this.#cursor = cursor;
      this.#recent.clear();
      this.#recentBytes = 0;
      return;
    }
    this.#recentBytes += bytes;
    if (this.#recentBytes <= MAX_RECENT_BYTES) {
      this.#recent.set(change['key'], change);
    } else {
      // There is no room for this change, and the remembered one is no longer the last change of its key.
      this.#recent.delete(change['key']);
    }
  }

  #isRepeated(change: StreamItem): boolean {
    const earlier = this.#repeatable.get(change['key']);
    if (!earlier) return false;
    // A resumed stream repeats each key at most once.
    this.#repeatable.delete(change['key']);
    return JSON.stringify(earlier) === JSON.stringify(change);
  }

  next(): Promise<IteratorResult<StreamItem>> {
    const result = this.#buffer.next();
    if (this.#buffer.bytes === 0) this.#pause?.release();
    return result;
  }

  return(): Promise<IteratorResult<StreamItem>> {
    return this.#buffer.return();
  }

  end(): void {
    this.#buffer.end();
  }
}
