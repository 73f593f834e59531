import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { toRumeurError } from '../../model/base/errors.js';
import type { FeedBatch } from '../../contract/types/watch-and-topic-events.js';
import { DirtyKeyBuffer, type StartWatch } from './dirty-key-buffer.js';
import { createPeerBehindError } from './cursor-codec.js';
import type { FeedState, FeedPage, FeedReader } from './feed-reader.js';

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

/** Under load, changes within this window are sent as one batch. */
const BATCH_WINDOW_MS = 10;
/** A durable consumer needs a shorter window, because the wait for a flush already groups its changes. */
const DURABLE_BATCH_WINDOW_MS = 1;

/** The data source of a feed. */
export interface FeedSource {
  /** @throws while the data cannot be read. The error is retryable if the failure is temporary. */
  readState(): FeedState;
  readonly watch: StartWatch;
  /** Resolves when the data that has been read so far is on disk. */
  whenFlushed?(): Promise<void>;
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
  const buffer = new DirtyKeyBuffer(source.watch);
  // Also close the buffer on abort. The consumer may never resume the generator after an abort, and then
  // `finally` would not run.
  signal.addEventListener('abort', buffer.close);
  try {
    yield* streamPages(source, reader, buffer, signal, catchUpTimeoutMs);
  } finally {
    signal.removeEventListener('abort', buffer.close);
    buffer.close();
  }
}

async function* streamPages(
  source: FeedSource,
  reader: FeedReader,
  buffer: DirtyKeyBuffer,
  signal: AbortSignal,
  catchUpTimeoutMs: number,
): AsyncGenerator<FeedBatch> {
  let isBehind = true;
  let sentAt = performance.now();
  let aheadSince: number | undefined;
  while (!signal.aborted) {
    const read = tryReadPage(source, reader, buffer);
    const now = performance.now();
    if (read === 'ahead') {
      aheadSince ??= now;
      if (now - aheadSince > catchUpTimeoutMs) throw createPeerBehindError();
      await waitForChange(source, POLL_MS, signal);
      continue;
    }
    aheadSince = undefined;
    const isDone = read?.isLast === true && read.rows.length === 0;
    // Under continuous writes no read is empty, but a durable consumer must learn that its copy is complete.
    const hasCaughtUp = isBehind && (reader.isDurable ? read?.isLast === true : isDone);
    const isUpToDate = hasCaughtUp || (isDone && now - sentAt >= HEARTBEAT_MS);
    if (read && (isUpToDate || read.rows.length > 0)) {
      // A crash must not undo a write that a durable consumer has received.
      if (reader.isDurable) await source.whenFlushed?.();
      // The cursor may refer to new writer tables. Wait until those tables are stored, because other peers
      // need them to decode the cursor.
      if (reader.storing) await reader.storing;
      yield { rows: read.rows, cursor: reader.cursor, isUpToDate };
      if (isUpToDate) isBehind = false;
      sentAt = performance.now();
    } else if (!read || isDone) {
      // No change can be missed, because there is no `await` between the read and the start of this wait.
      await waitForChange(source, read ? HEARTBEAT_MS - (now - sentAt) : POLL_MS, signal);
    }
    const windowMs = reader.isDurable ? DURABLE_BATCH_WINDOW_MS : BATCH_WINDOW_MS;
    const rest = read?.isLast === false ? 0 : windowMs - (performance.now() - now);
    await (rest > 0 ? sleep(rest) : nextTurn());
  }
}

/**
 * Reads one page of the feed. Returns `undefined` while the data cannot be read, and `ahead` while the cursor
 * includes writes that this peer does not have yet.
 */
function tryReadPage(
  source: FeedSource,
  reader: FeedReader,
  buffer: DirtyKeyBuffer,
): FeedPage | 'ahead' | undefined {
  try {
    const state = source.readState();
    return reader.isAheadOf(state.bucket) ? 'ahead' : reader.read(state, buffer.take());
  } catch (thrown) {
    const error = toRumeurError(thrown);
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
    const stop = source.watch(done);
    const timer = setTimeout(done, ms);
    signal.addEventListener('abort', done);
    if (signal.aborted) done();
  });
}
