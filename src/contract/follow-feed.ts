/**
 * Follows a change feed for a reader that keeps state in memory: the client-side cache, a live view, or the watch of
 * an adapter. A feed resumes by itself after a lost connection. This module replaces one that cannot resume, for
 * example because its cursor has expired.
 */
import { getBackoffMs } from '../model/base/backoff.js';
import { type ErrorCode, type RumeurError, toRumeurError } from '../model/base/errors.js';
import { whenAborted } from './abort.js';
import type { MaybePromise } from './maybe-promise.js';
import { addJitter, isTokenFunctionError } from './retry.js';
import type { StreamOptions, StreamStatus } from './types/options.js';

const RESTART_BACKOFF = { firstMs: 100, maxMs: 2_000 };
/** Besides the retryable errors, a new feed may succeed after these. */
const TEMPORARY_CODES: readonly ErrorCode[] = [
  'CURSOR_EXPIRED',
  'PEER_UNREACHABLE',
  'READ_ONLY',
  'TIMEOUT',
  'WATCH_OVERFLOW',
];

/** The fields of a `FeedItem` that mark a position. */
interface Position {
  readonly upToDate?: true;
  readonly stale?: true;
  readonly cursor?: string;
  readonly partialCursor?: string;
}

/** The changes between two cursors. */
export interface ChangePage<Item> {
  readonly changes: readonly Exclude<Item, { readonly upToDate: true }>[];
  /** The position after the changes. It is absent while the feed is catching up, and at a `partialCursor`. */
  readonly liveCursor: string | undefined;
  /** Whether the changes complete the state of a restarted peer that has not caught up. Only a view gets that. */
  readonly isStale: boolean;
}

export interface FeedFollower<Item> {
  /** Starts a feed with these options. It is called at once, and again after each failure. */
  open(options: StreamOptions): AsyncIterable<Item>;
  /** An error that it throws counts as a failure of the feed. */
  onPage(page: ChangePage<Item>): MaybePromise<void>;
  /**
   * The feed has lost its peer or a holder, or has fallen behind. It will resume without missing a change.
   * @param error as for `onStatus`. The method is called again whenever it changes.
   */
  onDisconnect?(error: RumeurError | undefined): void;
  /** The feed has ended. A new one follows, unless this method throws. */
  onFailure(error: RumeurError): void;
}

export const isTemporaryFailure = (error: RumeurError): boolean =>
  error.retryable || TEMPORARY_CODES.includes(error.code) || isTokenFunctionError(error);

/** Resolves when `signal` is aborted or the database closes. @throws the error of `onFailure` */
export async function followFeed<Item extends Position>(
  follower: FeedFollower<Item>,
  signal: AbortSignal,
): Promise<void> {
  let failures = 0;
  for (;;) {
    try {
      signal.throwIfAborted();
      for await (const page of readPages(follower, signal)) {
        signal.throwIfAborted();
        await follower.onPage(page);
        if (page.liveCursor !== undefined) failures = 0;
      }
      return;
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (signal.aborted || error.code === 'CLOSED') return;
      follower.onFailure(error);
    }
    failures++;
    await pause(addJitter(getBackoffMs(RESTART_BACKOFF, failures)), signal);
  }
}

async function* readPages<Item extends Position>(
  follower: FeedFollower<Item>,
  signal: AbortSignal,
): AsyncGenerator<ChangePage<Item>> {
  let hasCaughtUp = false;
  const onStatus = (status: StreamStatus, error?: RumeurError): void => {
    if (status !== 'disconnected' || signal.aborted) return;
    hasCaughtUp = false;
    follower.onDisconnect?.(error);
  };
  const changes: ChangePage<Item>['changes'][number][] = [];
  for await (const item of follower.open({ signal, onStatus })) {
    const isStale = item.stale === true;
    if (item.upToDate) hasCaughtUp = !isStale;
    else changes.push(item as (typeof changes)[number]);
    if (item.cursor === undefined && item.partialCursor === undefined) continue;
    yield { changes: changes.splice(0), liveCursor: hasCaughtUp ? item.cursor : undefined, isStale };
  }
}

/** Ends early if the signal is aborted. */
function pause(ms: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      removeListener();
      resolve();
    };
    const timer = setTimeout(finish, ms);
    const removeListener = whenAborted(signal, finish);
  });
}
