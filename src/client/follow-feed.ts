/**
 * Follows a change feed for a reader that keeps state in memory: the client-side cache, a live view, or the watch of
 * an adapter. A feed resumes by itself after a lost connection. This module replaces one that cannot resume, for
 * example because its cursor has expired.
 */
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { isOutage, resumeStream } from '../plumbing/async/resume-stream.ts';
import type { StreamOptions, StreamStatus } from '../contract/types/options.ts';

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

/** Whether a new feed may succeed. It starts from a new position, so a lost one does not matter. */
export const isTemporaryFailure = (error: RumeurError): boolean =>
  isOutage(error) || error.code === 'CURSOR_EXPIRED' || error.code === 'WATCH_OVERFLOW';

/** Resolves when `signal` is aborted or the database closes. @throws the error of `onFailure` */
export function followFeed<Item extends Position>(
  follower: FeedFollower<Item>,
  signal: AbortSignal,
): Promise<void> {
  const read = (onLive: () => void): Promise<void> =>
    readPages(follower, onLive, signal).catch((thrown: unknown) => {
      if (toRumeurError(thrown).code !== 'CLOSED') throw thrown;
    });
  return resumeStream(read, (error) => follower.onFailure(error), signal);
}

async function readPages<Item extends Position>(
  follower: FeedFollower<Item>,
  onLive: () => void,
  signal: AbortSignal,
): Promise<void> {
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
    signal.throwIfAborted();
    const liveCursor = hasCaughtUp ? item.cursor : undefined;
    await follower.onPage({ changes: changes.splice(0), liveCursor, isStale });
    if (liveCursor !== undefined) onLive();
  }
}
