/**
 * `db.view`: the entries of a prefix, kept current by a feed. The view stages each change, and shows the staged
 * changes only when the feed has caught up, and is outside an atomic batch and a backlog. See `toFeedItems`.
 */
import { getAbortSignal, whenAborted } from '../plumbing/async/abort.ts';
import { type ChangePage, type FeedFollower, followFeed, isTemporaryFailure } from './follow-feed.ts';
import { checkOptionNames } from '../contract/key-value-validation.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { ItemOf } from '../contract/operations/operation-map.ts';
import type { KeyValue } from '../contract/types/options.ts';
import type { LiveView, ViewOptions, ViewSnapshot, ViewStatus } from '../contract/types/view.ts';
import { compareUtf8 } from '../model/base/compare-utf8.ts';
import { invalidArgument, RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { CallGuard } from './call-guard.ts';
import { measureEntry, parseMaxBytes } from './entry-size.ts';
import { createClosedError } from './lifetime.ts';

type Item = ItemOf<'watch', 'stored'>;
type Decode<T> = (key: string, text: string) => MaybePromise<T>;

interface SizedEntry<T> {
  readonly entry: KeyValue<T>;
  readonly bytes: number;
}

/** The entries that a view shows, and the changes that it must not show yet. */
class StagedEntries<T> {
  /** The size that the entries will have after `commit`. */
  bytes = 0;
  #shown = new Map<string, SizedEntry<T>>();
  /** `undefined` is a delete. */
  readonly #staged = new Map<string, SizedEntry<T> | undefined>();
  #isSorted = true;

  get(key: string): T | undefined {
    return this.#shown.get(key)?.entry.value;
  }

  /** The map keeps the order, so the next sort has only the new keys to move. */
  list(): KeyValue<T>[] {
    if (!this.#isSorted) this.#shown = new Map([...this.#shown].sort(([a], [b]) => compareUtf8(a, b)));
    this.#isSorted = true;
    return Array.from(this.#shown.values(), ({ entry }) => entry);
  }

  stage(key: string, next: SizedEntry<T> | undefined): void {
    const previous = this.#staged.has(key) ? this.#staged.get(key) : this.#shown.get(key);
    this.bytes += (next?.bytes ?? 0) - (previous?.bytes ?? 0);
    if (next || this.#shown.has(key)) this.#staged.set(key, next);
    else this.#staged.delete(key);
  }

  /** Stages a delete of every key, so that only the keys which a new feed delivers remain. */
  startReload(): void {
    this.#staged.clear();
    for (const key of this.#shown.keys()) this.#staged.set(key, undefined);
    this.bytes = 0;
  }

  /** Returns whether there were changes. */
  commit(): boolean {
    if (this.#staged.size === 0) return false;
    for (const [key, next] of this.#staged) {
      if (!this.#shown.has(key)) this.#isSorted = false;
      if (next) this.#shown.set(key, next);
      else this.#shown.delete(key);
    }
    this.#staged.clear();
    return true;
  }
}

export class View<T> implements LiveView<T> {
  readonly ready: Promise<void>;
  readonly #guard: CallGuard;
  readonly #decode: Decode<T>;
  readonly #entries = new StagedEntries<T>();
  readonly #listeners = new Set<() => void>();
  readonly #stopped = new AbortController();
  #status: ViewStatus = 'loading';
  #error: RumeurError | undefined;
  /** Built on demand, so that a change costs little for a reader that uses only `get`. */
  #snapshot: ViewSnapshot<T> | undefined;

  constructor(guard: CallGuard, decode: Decode<T>, options: ViewOptions = {}) {
    this.#guard = guard;
    this.#decode = decode;
    this.ready = new Promise((resolve, reject) => {
      this.subscribe(() => {
        if (this.#status === 'live' || this.#status === 'stale') resolve();
        if (this.#stopped.signal.aborted) reject(this.#error ?? createClosedError());
      });
    });
    // The snapshot reports the same error, so the caller need not await `ready`.
    this.ready.catch(() => undefined);
    this.#follow(options).then(this.close, (thrown: unknown) => this.#fail(toRumeurError(thrown)));
  }

  readonly get = (key: string): T | undefined => this.#entries.get(key);

  readonly getSnapshot = (): ViewSnapshot<T> => {
    const isStalled = this.#status === 'live' && this.#guard.invoker.stalls?.isRecovering;
    const status = isStalled ? 'stale' : this.#status;
    if (this.#snapshot?.status !== status) {
      this.#snapshot = { entries: Object.freeze(this.#entries.list()), status, error: this.#error };
    }
    return this.#snapshot;
  };

  readonly subscribe = (listener: () => void): (() => void) => {
    if (typeof listener !== 'function') throw invalidArgument('the listener must be a function');
    const notify = (): void => {
      try {
        listener();
      } catch (thrown) {
        this.#warn('a listener of a view has thrown', toRumeurError(thrown));
      }
    };
    this.#listeners.add(notify);
    return () => void this.#listeners.delete(notify);
  };

  readonly close = (): void => this.#publish('closed');

  async #follow(options: ViewOptions): Promise<void> {
    checkOptionNames(options, ['prefix', 'bucket', 'maxBytes', 'signal']);
    const { bucket, prefix, maxBytes, signal } = options;
    const limit = parseMaxBytes(maxBytes);
    if (getAbortSignal(options)?.aborted) return;
    const guard = this.#guard;
    let disconnectError: RumeurError | undefined;
    const follower: FeedFollower<Item> = {
      open: (streamOptions) => {
        const feedOptions = { ...streamOptions, bucket, prefix, since: 'start' };
        return guard.stream('watch', [], feedOptions, (item) => item, { purpose: 'view' });
      },
      onPage: (page) => this.#apply(page, limit),
      onDisconnect: (error) => {
        // A plain outage leaves the error of the last load in place.
        const isNewCause = error !== disconnectError;
        disconnectError = error;
        this.#reportOutage(error, isNewCause);
      },
      onFailure: (error) => {
        this.#entries.startReload();
        if (!isTemporaryFailure(error)) throw error;
        this.#reportOutage(error, error.code !== this.#error?.code);
      },
    };
    whenAborted(this.#stopped.signal, guard.lifetime.onClose(this.close));
    const { stalls } = guard.invoker;
    if (stalls) whenAborted(this.#stopped.signal, stalls.onCaughtUp(this.#reportRecovery));
    if (signal) whenAborted(this.#stopped.signal, whenAborted(signal, this.close));
    await followFeed(follower, this.#stopped.signal);
  }

  async #apply({ changes, liveCursor, isStale }: ChangePage<Item>, maxBytes: number): Promise<void> {
    // These three fields describe the feed, and are not part of a `KeyValue`.
    // eslint-disable-next-line @typescript-eslint/no-unused-vars
    for (const { bucket, cursor, partialCursor, ...row } of changes) {
      const next = row.value === undefined ? undefined : await this.#toEntry(row);
      this.#entries.stage(row.key, next);
    }
    const isComplete = liveCursor !== undefined || isStale;
    // While the feed catches up, new keys may arrive before the deletes that make room for them.
    const allowedBytes = isComplete ? maxBytes : 2 * maxBytes;
    if (this.#entries.bytes > allowedBytes) {
      throw new RumeurError('LIMIT_REACHED', `the entries of the view exceed ${maxBytes} bytes`, {
        hint: 'use a longer prefix, or raise "maxBytes"',
      });
    }
    if (!isComplete || this.#stopped.signal.aborted) return;
    const hasChanged = this.#entries.commit();
    const status = isStale ? 'stale' : 'live';
    if (hasChanged || this.#status !== status || this.#error) this.#publish(status);
  }

  async #toEntry(row: KeyValue<string>): Promise<SizedEntry<T>> {
    const entry = { ...row, value: await this.#decode(row.key, row.value) };
    freezeDeeply(entry);
    return { entry, bytes: measureEntry(row.key, row) };
  }

  /** Notifies the readers that have seen a stall of the embedded peer in a snapshot. */
  readonly #reportRecovery = (): void => {
    if (this.#status === 'live' && this.#snapshot?.status === 'stale') this.#publish('live');
  };

  #reportOutage(error: RumeurError | undefined, isNewCause: boolean): void {
    if (this.#status !== 'live' && !isNewCause) return;
    this.#publish(this.#status === 'loading' ? 'loading' : 'stale', error);
  }

  #fail(error: RumeurError): void {
    // `ready` has resolved, so a reader that uses only `get` would not notice the failure.
    const needsWarning = this.#status === 'live' || this.#status === 'stale';
    this.#publish('failed', error);
    if (needsWarning) this.#warn('a view has stopped', error);
  }

  #warn(summary: string, cause: RumeurError): void {
    const { code, message, hint } = cause;
    const details = { reason: 'view' };
    this.#guard.lifetime.onWarning(new RumeurError(code, `${summary}: ${message}`, { hint, cause, details }));
  }

  #publish(status: ViewStatus, error?: RumeurError): void {
    if (this.#stopped.signal.aborted) return;
    if (status === 'closed' || status === 'failed') this.#stopped.abort();
    this.#status = status;
    this.#error = error;
    this.#snapshot = undefined;
    for (const notify of [...this.#listeners]) {
      if (this.#listeners.has(notify)) notify();
    }
  }
}

/** Skips binary values, which cannot be frozen, and the class instances that a schema has created. */
function freezeDeeply(value: unknown): void {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return;
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return;
  Object.freeze(value);
  for (const field of Object.values(value)) freezeDeeply(field);
}
