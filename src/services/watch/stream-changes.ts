import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { toRumeurError } from '../../model/base/errors.ts';
import type { FeedBatch } from '../../contract/types/watch-and-topic-events.ts';
import { ChangeBuffer, type StartWatch } from './change-buffer.ts';
import { createPeerBehindError } from './cursor-codec.ts';
import type { FeedState, FeedPage, FeedReader } from './feed-reader.ts';

/**
 * Milliseconds between heartbeats on an idle feed. Heartbeats keep the client's cursor up to date and prevent
 * proxies from closing the idle connection.
 */
const HEARTBEAT_MS = 15_000;
/**
 * How long a feed waits for this peer to catch up with a cursor that was issued by another peer, in
 * milliseconds.
 */
const MAX_CATCH_UP_MS = 10_000;
/**
 * The poll interval in milliseconds. Polling detects progress that triggers no change event, such as an
 * update that affects only the version vector.
 */
const POLL_MS = 50;
/** A feed is behind once it has had unread pages for this long. A shorter burst should not empty a cache. */
const MAX_BACKLOG_MS = 1_000;

/**
 * Under load, changes within this window are sent as one batch. A durable consumer needs a shorter window,
 * because the wait for a flush already groups its changes. A watch gains nothing, because it skips no value.
 */
const BATCH_WINDOW_MS = { feed: 10, consumer: 1, watch: 0 };

/** The data source of a feed. */
export interface FeedSource {
  /** @throws while the data cannot be read. The error is retryable if the failure is temporary. */
  readState(): FeedState;
  readonly watch: StartWatch;
  /** Resolves when the data that has been read so far is on disk. */
  whenFlushed?(): Promise<void>;
  /** Whether the store has failed and not recovered. It may then return writes that are not on disk. */
  hasFailed?(): boolean;
  /** Whether a starting or stalled peer may lack writes that the reader expects. The feed is then not up to date. */
  isCatchingUp?(): boolean;
  /** Whether the peer has caught up before, so that it has a copy which a view may show during the catch-up. */
  isStale?(): boolean;
  /** Returns a buffer that already has all changes after the reader's cursor, if there is one. */
  takeBuffer?(): ChangeBuffer | undefined;
}

/**
 * Yields the changes of a bucket from the reader's cursor until `signal` aborts. It retries temporary
 * failures.
 * @throws `CURSOR_EXPIRED`
 */
export async function* streamChanges(
  source: FeedSource,
  reader: FeedReader,
  signal: AbortSignal,
  catchUpTimeoutMs = MAX_CATCH_UP_MS,
): AsyncGenerator<FeedBatch> {
  const buffer = source.takeBuffer?.() ?? new ChangeBuffer(source.watch);
  const close = (): void => {
    buffer.close();
    reader.close();
  };
  // Also close them on abort. The consumer may never resume the generator after an abort, and then
  // `finally` would not run.
  signal.addEventListener('abort', close);
  try {
    yield* streamPages(source, reader, buffer, signal, catchUpTimeoutMs);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

async function* streamPages(
  source: FeedSource,
  reader: FeedReader,
  buffer: ChangeBuffer,
  signal: AbortSignal,
  catchUpTimeoutMs: number,
): AsyncGenerator<FeedBatch> {
  let isBehind = true;
  // An interruption is reported once, and needs the cursor of an earlier batch.
  let mayInterrupt = false;
  let hasSentStale = false;
  let sentCursor = '';
  let sentAt = performance.now();
  let aheadSince: number | undefined;
  let backlogSince: number | undefined;
  while (!signal.aborted) {
    const isCatchingUp = source.isCatchingUp?.() ?? false;
    const page = tryReadPage(source, reader, buffer);
    const now = performance.now();
    if (page === 'ahead') {
      aheadSince ??= now;
      if (!isCatchingUp && now - aheadSince > catchUpTimeoutMs) throw createPeerBehindError();
      await waitForChange(source, POLL_MS, signal);
      continue;
    }
    aheadSince = undefined;

    const isPartial = reader.isPartial || isCatchingUp;
    const hasMore = page !== undefined && !page.isLast;
    // The page that ends a batch or a backlog may have no change to carry its cursor, so `upToDate` must follow.
    if (isPartial || (hasMore && page.rows.length > 0)) isBehind = true;
    const untilHeartbeatMs = HEARTBEAT_MS - (now - sentAt);
    // The reader must learn that its feed has started, and that it is behind.
    const needsFirstBatch = isCatchingUp && sentCursor === '';
    const needsCursor = needsFirstBatch || buffer.isCursorStale || untilHeartbeatMs <= 0;
    const needsMarker = page !== undefined && isMarkerDue(page, isBehind, needsCursor);
    // A reader that has only part of an atomic batch, or of the data, is not up to date, but it still gets heartbeats.
    const isUpToDate = needsMarker && !isPartial;
    const isHeartbeat = needsCursor && page !== undefined && isIdle(page);
    const isStale: boolean = isCatchingUp && isStaleStateDue(source, reader, page, hasSentStale);
    if (!page) {
      // The bucket is temporarily unreadable.
      if (mayInterrupt) yield buildInterruption(sentCursor);
      mayInterrupt = false;
      isBehind = true;
      await waitForChange(source, POLL_MS, signal);
    } else if (page.rows.length > 0 || isUpToDate || isHeartbeat || isStale) {
      buffer.isCursorStale = false;
      await whenSendable(source, reader);
      if (isUpToDate || sentCursor === '') mayInterrupt = true;
      sentCursor = reader.cursor;
      yield { rows: page.rows, cursor: sentCursor, isUpToDate, isStale, hasMore: hasMore || isCatchingUp };
      hasSentStale = isStale;
      if (isUpToDate) isBehind = false;
      sentAt = performance.now();
    } else if (isIdle(page)) {
      const waitMs = isPartial ? POLL_MS : untilHeartbeatMs;
      // No change can be missed, because there is no `await` between the read and the start of this wait.
      await waitForChange(source, waitMs, signal);
    }
    backlogSince = hasMore ? (backlogSince ?? now) : undefined;
    if (mayInterrupt && (isCatchingUp || isLastingBacklog(reader, backlogSince))) {
      yield buildInterruption(sentCursor);
      mayInterrupt = false;
      isBehind = true;
      hasSentStale = false;
    }
    const windowMs = hasMore ? 0 : BATCH_WINDOW_MS[reader.kind];
    const remainingMs = windowMs - (performance.now() - now);
    if (remainingMs > 0) await sleep(remainingMs);
    else await nextTurn();
  }
}

async function whenSendable(source: FeedSource, reader: FeedReader): Promise<void> {
  // A crash must not undo a write that a durable consumer has received.
  if (reader.kind === 'consumer') await source.whenFlushed?.();
  // The cursor may refer to new writer tables. Wait until those tables are stored, because other peers
  // need them to decode the cursor.
  if (reader.storing) await reader.storing;
}

/** Returns the batch by which a feed reports that its reader is no longer up to date. */
export function buildInterruption(cursor: string): FeedBatch {
  return { rows: [], cursor, isUpToDate: false, isInterrupted: true };
}

function isLastingBacklog(reader: FeedReader, backlogSince: number | undefined): boolean {
  if (reader.kind !== 'feed' || backlogSince === undefined) return false;
  return performance.now() - backlogSince > MAX_BACKLOG_MS;
}

/** Whether a read has found no change, and no further page follows. */
const isIdle = (page: FeedPage): boolean => page.isLast && page.rows.length === 0;

/**
 * Whether the feed must send the `upToDate` marker with this page.
 * @param isBehind whether the reader is waiting for a marker, as it is at the start
 * @param needsCursor whether a heartbeat or a newer cursor is due
 */
function isMarkerDue(page: FeedPage, isBehind: boolean, needsCursor: boolean): boolean {
  if (isIdle(page)) return isBehind || needsCursor;
  // Under continuous writes no read is empty, but the reader must still learn that its copy is complete.
  return isBehind && page.isLast;
}

/** Whether this page completes a state of a restarted or stalled peer that the feed has not reported yet. */
function isStaleStateDue(
  source: FeedSource,
  reader: FeedReader,
  page: FeedPage | undefined,
  hasSentStale: boolean,
): boolean {
  if (!page?.isLast || reader.isPartial || !source.isStale?.()) return false;
  return page.rows.length > 0 || !hasSentStale;
}

/**
 * Reads one page of the feed. Returns `undefined` while the data cannot be read, and `ahead` while the cursor
 * includes writes that this peer does not have yet.
 */
function tryReadPage(
  source: FeedSource,
  reader: FeedReader,
  buffer: ChangeBuffer,
): FeedPage | 'ahead' | undefined {
  try {
    const state = source.readState();
    // A durable consumer needs a flush, so it waits for the recovery.
    if (reader.kind === 'consumer' && source.hasFailed?.()) return undefined;
    if (reader.isAheadOf(state.bucket)) return 'ahead';
    return reader.read(state, buffer.take(reader.kind));
  } catch (thrown) {
    const error = toRumeurError(thrown);
    // The caller continues at another holder.
    if (error.code === 'BUCKET_UNAVAILABLE') throw error;
    if (error.retryable) return undefined;
    throw error;
  }
}

/** Resolves when a key changes, or after `ms` milliseconds. */
function waitForChange(source: FeedSource, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      stop();
      clearTimeout(timer);
      signal.removeEventListener('abort', done);
      resolve();
    };
    const stop = source.watch({ listener: done, onEnd: done, onStaleCursor: done });
    const timer = setTimeout(done, ms);
    signal.addEventListener('abort', done);
    if (signal.aborted) done();
  });
}
