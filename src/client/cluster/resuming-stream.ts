/**
 * A watch, feed or subscription that continues on a new connection when its connection closes. A watch or
 * feed resumes from its last cursor. A subscription misses the messages that are published in between, and
 * reports that gap. An outage of any length ends no stream that has started.
 *
 * If the reader of a feed falls behind, the client stops the feed at the peer, and resumes it in the same way once
 * the reader has caught up.
 */
import type { StreamItem, StreamSource } from '../../contract/invoker.ts';
import { StreamBuffer } from '../../plumbing/async/stream-buffer.ts';
import { type ErrorCode, type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { NEW_SESSION_TOKEN } from '../../model/base/session-token.ts';
import type { StreamStatus } from '../../contract/types/options.ts';
import { isOutage, resumeStream } from '../../plumbing/async/resume-stream.ts';
import type { StreamReceiver } from '../remote-streams.ts';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** The errors that end a stream at one peer only. */
const RESUMABLE: readonly ErrorCode[] = ['PEER_UNREACHABLE', 'DISK_FULL', 'DISK_FAILED', 'READ_ONLY'];
/** The errors of a plain outage, which the status `disconnected` already describes. */
const PLAIN_OUTAGE: readonly ErrorCode[] = ['PEER_UNREACHABLE', 'TIMEOUT'];
/** How many bytes of changes the stream remembers since its cursor, so that it can skip their repetition. */
const MAX_RECENT_BYTES = 2 ** 20;
/** A feed pauses when its buffer holds more than this many unread bytes. */
const MAX_FEED_BUFFER_BYTES = 4 * 2 ** 20;

export interface StreamStart {
  readonly options: unknown;
  readonly sessionToken: string | undefined;
  readonly isResuming: boolean;
  readonly receiver: StreamReceiver;
  /** Call it repeatedly while the stream waits for an endpoint, with the refusal that causes the wait, if any. */
  readonly onWait: (refusal: RumeurError | undefined) => void;
}

type StartStream = (start: StreamStart) => Promise<void>;

export class ResumingStream implements StreamSource {
  readonly started: Promise<RumeurError | undefined>;
  /** The endpoint at which the stream first started. Each status item has the `url` that it refers to. */
  firstUrl: string | undefined;
  readonly #firstStart = new ConditionVariable();
  readonly #buffer: StreamBuffer<StreamItem>;
  readonly #options: unknown;
  readonly #sessionToken: string | undefined;
  readonly #isFeed: boolean;
  /** Stops the stream at its current endpoint. */
  #current = new AbortController();
  /** Whether the current endpoint has started the stream. */
  #isRunning = false;
  #url: string | undefined;
  /** The items of a feed since its last cursor. */
  #page: StreamItem[] = [];
  #cursor: string | undefined;
  /** The last change of each key since the cursor. */
  #recent = new Map<unknown, StreamItem>();
  #recentBytes = 0;
  /** The value of `#recent` at the last failover. A resumed watch may repeat these changes. */
  #repeatable = new Map<unknown, StreamItem>();
  readonly #ended = new AbortController();
  #hasBeenUpToDate = false;
  #isDisconnected = false;
  /** The error that the last status has reported. */
  #cause: RumeurError | undefined;

  /** @param start starts the stream at some endpoint. It is called at once, and again for each failover. */
  constructor(options: unknown, sessionToken: string | undefined, start: StartStream) {
    this.#options = options;
    this.#sessionToken = sessionToken;
    this.#isFeed = isRecord(options) && options['since'] !== undefined;
    const onEnd = (): void => {
      this.#ended.abort();
      this.#current.abort();
    };
    this.#buffer = new StreamBuffer(() => onEnd, { getCursor: () => this.#cursor });
    const firstStart = this.#firstStart.wait().then(() => undefined);
    const running = resumeStream(
      (onLive) => this.#read(start, onLive),
      (error) => this.#reportFailure(error),
      this.#ended.signal,
    );
    const ended = running.catch((thrown: unknown) => {
      const error = toRumeurError(thrown);
      this.#buffer.fail(error);
      return error;
    });
    this.started = Promise.race([firstStart, ended]);
  }

  async #read(start: StartStream, onLive: () => void): Promise<undefined> {
    while (!this.#ended.signal.aborted) {
      await this.#follow(start, onLive);
      // A paused feed continues once its reader has caught up.
      while (this.#buffer.bytes > 0) await this.#buffer.whenDrained();
    }
  }

  /** Follows the stream at one endpoint until the client stops it there. @throws if it fails or does not start */
  #follow(start: StartStream, onLive: () => void): Promise<void> {
    this.#current = new AbortController();
    this.#isRunning = false;
    this.#page = [];
    const { signal } = this.#current;
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => resolve());
      const receiver: StreamReceiver = {
        signal,
        onStart: (url, cursor) => {
          onLive();
          this.#reportStart(url, cursor);
        },
        onItem: (item) => (this.#isFeed ? this.#addToPage(item) : this.#receive(item)),
        onError: reject,
      };
      const onWait: StreamStart['onWait'] = (refusal) => {
        // A paused feed may wait briefly without any outage.
        if (refusal || this.#isDisconnected) this.#reportDisconnect(refusal);
      };
      const isResuming = this.firstUrl !== undefined;
      start({ ...this.#describePosition(), isResuming, receiver, onWait }).catch(reject);
    });
  }

  #describePosition(): Pick<StreamStart, 'options' | 'sessionToken'> {
    const since = this.#cursor;
    if (since === undefined) return { options: this.#options, sessionToken: this.#sessionToken };
    // A peer waits longer for a cursor than for a session, so omit the session once the cursor covers it.
    const coversSession = !this.#isFeed || this.#hasBeenUpToDate;
    const sessionToken = coversSession ? NEW_SESSION_TOKEN : this.#sessionToken;
    return { options: { ...(this.#options as object), since }, sessionToken };
  }

  /** @throws the error, unless the stream can resume */
  #reportFailure(error: RumeurError): void {
    if (this.#isRunning) {
      if (!RESUMABLE.includes(error.code)) throw error;
      this.#repeatable = new Map(this.#recent);
      this.#reportDisconnect();
      return;
    }
    // The former connection of the stream may still count towards a limit.
    const isTemporary = isOutage(error) || error.code === 'LIMIT_REACHED';
    if (this.firstUrl === undefined || !isTemporary) throw error;
    // A paused feed learns only now that its connection has closed.
    this.#reportDisconnect(PLAIN_OUTAGE.includes(error.code) ? undefined : error);
  }

  #reportDisconnect(cause?: RumeurError): void {
    const isNew = !this.#isDisconnected || cause?.message !== this.#cause?.message;
    if (isNew) this.#report('disconnected', cause);
    this.#isDisconnected = true;
  }

  #reportStart(url: string, cursor: string | undefined): void {
    this.#isRunning = true;
    this.#url = url;
    this.#cursor = cursor;
    this.firstUrl ??= url;
    this.#firstStart.notify();
    if (!this.#isDisconnected) return;
    this.#isDisconnected = false;
    this.#report('reconnected');
    // Only a subscription has no cursor.
    if (cursor === undefined) this.#report('gap');
  }

  #report(status: StreamStatus, cause?: RumeurError): void {
    this.#cause = cause;
    this.#buffer.push({ status, url: this.#url, cause }, 0);
  }

  /** An unfinished page may end inside a batch, and the next peer may send a cursor before the rest. */
  #addToPage(item: StreamItem): void {
    const endsPage = 'cursor' in item || 'partialCursor' in item || 'status' in item;
    if (!endsPage) {
      this.#page.push(item);
      return;
    }
    // The cursor of the page covers these changes, so no resumed feed repeats them.
    for (const change of this.#page.splice(0)) this.#buffer.push(change, measureItem(change));
    this.#receive(item);
    if (this.#buffer.bytes > MAX_FEED_BUFFER_BYTES) this.#current.abort();
  }

  #receive(item: StreamItem): void {
    const bytes = measureItem(item);
    if ('topic' in item || 'status' in item) {
      this.#buffer.push(item, bytes);
      return;
    }
    // The stream can resume from either kind of cursor.
    const cursor = item['cursor'] ?? item['partialCursor'];
    const change = cursor === undefined ? item : omitCursor(item);
    if (this.#isFeed) {
      // Markers stay internal.
      if ('key' in item || 'upToDate' in item) this.#buffer.push(item, bytes);
    } else if ('key' in item && !this.#isRepeated(change)) {
      this.#buffer.push(change, bytes);
    }
    // After an overflow, the cursor must not move past the dropped change.
    if (this.#ended.signal.aborted) return;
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
    return this.#buffer.next();
  }

  return(): Promise<IteratorResult<StreamItem>> {
    return this.#buffer.return();
  }

  end(): void {
    this.#buffer.end();
  }
}

function omitCursor(item: StreamItem): StreamItem {
  // eslint-disable-next-line @typescript-eslint/no-unused-vars
  const { cursor, partialCursor, ...change } = item;
  return change;
}

function measureItem(item: StreamItem): number {
  let size = 0;
  for (const name in item) {
    const field = item[name];
    if (typeof field === 'string') size += field.length;
  }
  return size;
}
