/**
 * A watch at any peer. While this peer's copy serves, each commit pushes its changes to the reader. Without such a
 * copy, the watch pulls them from the feed of a holder. A local watch is not a feed, because a feed builds a cursor
 * for each reader after each commit: that doubles the delay for one reader, and costs 15 times the CPU for 100.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { FeedBatch, RowChange } from '../../contract/types/watch-and-topic-events.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { isRestart } from '../../model/outage-error.ts';
import type { Caller } from '../define-operation.ts';
import { isUnavailable, openFeed, pullFeed, type StreamScope, type StreamService } from './routed-streams.ts';
import { toStoreKey } from './change-buffer.ts';
import type { WrittenChanges } from './written-changes.ts';

/** Building a cursor for every change would cost more than sending the change. */
const CHANGES_PER_CURSOR = 1000;
/** How long a watch waits before it builds a new cursor, so that many changes share one marker. */
const MARKER_DELAY_MS = 1_000;

/** No method is called after `stop` or `onEnd`. */
export interface WatchReader {
  onChange(change: RowChange): void;
  /** Called if the peer ends the watch. */
  onEnd(error: RumeurError): void;
  /**
   * Present if the reader resumes by itself, even after a crash of this peer. It then receives only changes that are
   * in the log. It gets a new cursor soon after them, and before the last one would expire.
   */
  readonly onMarker?: ((cursor: string) => void) | undefined;
}

export class RoutedWatch {
  /** A recent position. The reader has received every change before it. */
  cursor: string;
  readonly #caller: Caller<StreamService>;
  readonly #scope: StreamScope;
  readonly #reader: WatchReader;
  /** The position in the feed of a holder, once the watch pulls it. */
  #pulledCursor: string | undefined;
  #unwritten: WrittenChanges | undefined;
  /** The changes of the local copy that a reader without markers has received since `cursor`. */
  #recent: RowChange[] = [];
  #stopSource: () => void;
  #changeCount = 0;
  #markerTimer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /**
   * @param since the cursor from a holder, if the local copy does not serve
   * @throws `BUCKET_UNKNOWN`, `OVERLOADED`, `READ_ONLY`
   */
  constructor(
    caller: Caller<StreamService>,
    scope: StreamScope,
    since: string | undefined,
    reader: WatchReader,
  ) {
    this.#caller = caller;
    this.#scope = scope;
    this.#reader = reader;
    this.#pulledCursor = since;
    this.cursor = this.#buildCursor();
    this.#stopSource = since === undefined ? this.#watchCopy() : this.#pull(since);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#markerTimer);
    this.#stopSource();
  }

  #watchCopy(): () => void {
    const { watch } = this.#caller.services;
    if (this.#reader.onMarker) this.#unwritten = watch.unwritten;
    return watch.watch(this.#scope.bucket, {
      prefix: this.#scope.prefix,
      listener: (change) => {
        if (!this.#reader.onMarker) this.#recent.push(change);
        this.#receive(change);
      },
      onEnd: (error) => this.#leaveCopy(error),
      onStaleCursor: () => this.#scheduleMarker(),
    });
  }

  #leaveCopy(error: RumeurError): void {
    // A reader with markers resumes by itself, and may prefer another peer.
    if (isRestart(error) && !this.#reader.onMarker) {
      // The vector of the failed replica may cover changes that it has not reported, so build no cursor from it.
      this.#pulledCursor = this.cursor;
      this.#stopSource = this.#follow((signal) => this.#readAfterRestart(signal));
      return;
    }
    const { engine } = this.#caller.services;
    const state = engine.placement.getCopyState(this.#scope.bucket as BucketName);
    // Only a leaving copy still has its version vector, which covers exactly the reported changes.
    if (!isUnavailable(error) || state !== 'leaving') {
      this.#runInOrder(() => this.#end(error));
      return;
    }
    const since = this.#buildCursor();
    this.#pulledCursor = since;
    this.#runInOrder(() => {
      // The feed of a holder has already waited for that holder's log.
      this.#unwritten = undefined;
      this.#stopSource = this.#pull(since);
    });
  }

  /** Reads the feed from the last cursor, without the changes that the reader already has. */
  async *#readAfterRestart(signal: AbortSignal): AsyncGenerator<FeedBatch> {
    const reported = new Map(this.#recent.splice(0).map((row) => [toStoreKey(row), row]));
    const isNew = (row: RowChange): boolean => {
      const key = toStoreKey(row);
      const earlier = reported.get(key);
      // The feed repeats each key at most once.
      reported.delete(key);
      return !isDeepStrictEqual(earlier, row);
    };
    // The peer is still ending its watchers.
    await nextTurn();
    if (signal.aborted) return;
    for await (const batch of openFeed(this.#caller, this.#scope, this.cursor, signal)) {
      yield { ...batch, rows: batch.rows.filter(isNew) };
    }
  }

  #pull(since: string): () => void {
    return this.#follow((signal) => pullFeed(this.#caller, this.#scope, since, signal));
  }

  #follow(open: (signal: AbortSignal) => AsyncIterable<FeedBatch>): () => void {
    const ending = new AbortController();
    const read = async (): Promise<void> => {
      for await (const { rows, cursor } of open(ending.signal)) {
        for (const row of rows) this.#receive(row);
        this.#pulledCursor = cursor;
        this.#scheduleMarker();
      }
    };
    read().catch((thrown: unknown) => this.#end(toRumeurError(thrown)));
    return () => ending.abort();
  }

  #receive(change: RowChange): void {
    if (change.wasAbsent) return;
    this.#runInOrder(() => this.#reader.onChange(change));
    this.#changeCount++;
    // A cursor built right now would include the other changes of this commit, which the reader still lacks.
    if (this.#changeCount % CHANGES_PER_CURSOR === 0) queueMicrotask(() => this.#updateCursor());
    this.#scheduleMarker();
  }

  /** Runs `step` after the earlier ones, unless the watch has stopped by then. */
  #runInOrder(step: () => void): void {
    if (this.#unwritten) {
      this.#unwritten.hold(() => {
        if (!this.#isStopped) step();
      }, this.#end);
    } else if (!this.#isStopped) {
      step();
    }
  }

  /** An idle watch has no timer. */
  #scheduleMarker(): void {
    if (this.#markerTimer || this.#isStopped) return;
    const onDue = (): void => {
      this.#markerTimer = undefined;
      this.#updateCursor();
    };
    this.#markerTimer = setTimeout(onDue, MARKER_DELAY_MS).unref();
  }

  #updateCursor(): void {
    let cursor: string;
    try {
      cursor = this.#buildCursor();
    } catch (thrown) {
      // The copy was dropped after the change. The watch has ended, and the previous cursor stays valid.
      if (thrown instanceof RumeurError) return;
      throw thrown;
    }
    this.#recent = [];
    this.#runInOrder(() => {
      if (cursor === this.cursor) return;
      this.cursor = cursor;
      this.#reader.onMarker?.(cursor);
    });
  }

  #buildCursor(): string {
    const { bucket, prefix } = this.#scope;
    return this.#pulledCursor ?? this.#caller.services.watch.cursor(bucket, prefix, 'now', 'watch');
  }

  readonly #end = (error: RumeurError): void => {
    if (this.#isStopped) return;
    this.stop();
    this.#reader.onEnd(error);
  };
}
