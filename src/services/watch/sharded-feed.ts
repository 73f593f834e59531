/**
 * Merges the feeds of a bucket's shards. The changes of one shard keep their order, and a batch stays
 * together. Changes of different shards have no order. The cursor is the compressed list of the shards'
 * cursors, which repeat the same few writer ids.
 */
import { Buffer } from 'node:buffer';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { raiseFloor, splitFloor } from '../../contract/cursor-floor.ts';
import {
  type FeedBatch,
  isPartialCursor,
  PARTIAL_MARK,
} from '../../contract/types/watch-and-topic-events.ts';
import type { Options } from '../../contract/shared-options.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import { checkCursorBucket, createInvalidCursorError, toCursorBucket } from './cursor-codec.ts';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';

/** One merged batch contains at most this many batches of shards. */
const MAX_MERGED_BATCHES = 16;
/** Every idle shard sends heartbeats. The merged feed passes on at most one in this many milliseconds. */
const HEARTBEAT_MS = 10_000;
/** The limit on the decompressed size of a cursor: a base, and a factor of its length. */
const MAX_BASE_BYTES = 2 ** 16;
const MAX_EXPANSION = 32;

/** @param bucket the qualified name */
export function joinCursors(bucket: string, cursors: readonly string[]): string {
  const compressed = deflateRawSync(cursors.join('\n'));
  const joined = `${toCursorBucket(bucket)}~${compressed.toString('base64url')}`;
  return cursors.some(isPartialCursor) ? `${joined}~${PARTIAL_MARK}` : joined;
}

/** Returns the position in each shard. @throws `ARGUMENT_INVALID`, `CURSOR_EXPIRED` */
export function splitCursor(bucket: string, shards: number, since: string): string[] {
  if (since === 'now' || since === 'start') return Array.from({ length: shards }, () => since);
  const { floor, position } = splitFloor(since);
  const positions = parseJoined(bucket, shards, position);
  if (floor === undefined) return positions;
  const floors = parseJoined(bucket, shards, floor);
  return positions.map((cursor, i) => raiseFloor(cursor, floors[i] as string));
}

function parseJoined(bucket: string, shards: number, joined: string): string[] {
  const [name = '', data] = joined.split('~');
  if (data === undefined) throw createInvalidCursorError('it is malformed');
  checkCursorBucket(name, bucket);
  const cursors = inflate(data)?.split('\n');
  if (cursors?.length === shards) return cursors;
  throw createInvalidCursorError('it is truncated or modified');
}

function inflate(data: string): string | undefined {
  const maxOutputLength = MAX_BASE_BYTES + MAX_EXPANSION * data.length;
  try {
    return inflateRawSync(Buffer.from(data, 'base64url'), { maxOutputLength }).toString();
  } catch {
    return undefined;
  }
}

type ShardFeed = AsyncIterator<FeedBatch, unknown>;

/** Collects the batches of all shards in the order of their arrival, until one feed ends or fails. */
class ShardReader {
  readonly ready: { readonly shard: number; readonly batch: FeedBatch }[] = [];
  hasEnded = false;
  error: Error | undefined;
  /** Notified when a pull has finished. */
  readonly pulled = new ConditionVariable();
  readonly #feeds: readonly ShardFeed[];

  constructor(feeds: readonly ShardFeed[]) {
    this.#feeds = feeds;
  }

  /** Adds the next batch of a shard to `ready`. It never rejects. */
  async pull(shard: number): Promise<void> {
    const feed = this.#feeds[shard] as ShardFeed;
    try {
      const next = await feed.next();
      if (next.done) this.hasEnded = true;
      else this.ready.push({ shard, batch: next.value });
    } catch (thrown) {
      if (!this.hasEnded) this.error = toRumeurError(thrown);
      this.hasEnded = true;
    }
    this.pulled.notify();
  }
}

/**
 * Reads at most one batch ahead in each shard. The first error of any shard ends the feed.
 * @param cursors the position in each shard. The feed updates this array.
 * @param feeds the feed of each shard. The caller must end them. An empty batch that is not up to date means
 *   that the shard has a backlog, or is waiting for a holder.
 * @param purpose a view needs a moment at which no shard has a backlog. Under load, that may never come by chance,
 *   so the shards that are up to date wait for the others.
 */
export async function* mergeFeeds(
  bucket: string,
  cursors: string[],
  feeds: readonly ShardFeed[],
  purpose?: Options['purpose'],
): AsyncGenerator<FeedBatch> {
  const reader = new ShardReader(feeds);
  const isView = purpose === 'view';
  const behind = new Set(feeds.keys());
  const stale = new Set<number>();
  const paused: number[] = [];
  for (const shard of feeds.keys()) void reader.pull(shard);
  let heartbeatAt = 0;
  for (;;) {
    while (reader.ready.length === 0 && !reader.hasEnded) await reader.pulled.wait();
    if (reader.error) throw reader.error;
    if (reader.hasEnded) return;
    const taken = reader.ready.splice(0, MAX_MERGED_BATCHES);
    for (const { shard, batch } of taken) {
      cursors[shard] = batch.cursor;
      const isWaiting = !batch.isUpToDate && batch.rows.length === 0;
      if (batch.isUpToDate) {
        behind.delete(shard);
        stale.delete(shard);
      }
      if (isView && batch.isStale) {
        behind.delete(shard);
        stale.add(shard);
        heartbeatAt = 0;
      } else if (isWaiting || isPartialCursor(batch.cursor) || (isView && batch.hasMore)) {
        behind.add(shard);
        // The reader needs a cursor as soon as the shard has caught up, or has completed its atomic batch.
        heartbeatAt = 0;
      }
      if (isView && !behind.has(shard)) paused.push(shard);
      else void reader.pull(shard);
    }
    const hasMore = behind.size > 0;
    if (!hasMore) {
      for (const shard of paused.splice(0)) void reader.pull(shard);
    }
    const rows = taken.flatMap(({ batch }) => batch.rows);
    const isStale = !hasMore && stale.size > 0;
    const isHeartbeatDue = !hasMore && !isStale && performance.now() >= heartbeatAt;
    const isUpToDate = isHeartbeatDue && taken.some(({ batch }) => batch.isUpToDate);
    if (isUpToDate) heartbeatAt = performance.now() + HEARTBEAT_MS;
    const isInterrupted = !isUpToDate && taken.some(({ batch }) => batch.isInterrupted);
    if (!isUpToDate && !isInterrupted && !isStale && rows.length === 0) continue;
    const cursor = joinCursors(bucket, cursors);
    yield {
      rows,
      cursor,
      isUpToDate,
      hasMore: hasMore || isStale,
      ...(isInterrupted && { isInterrupted }),
      ...(isStale && { isStale }),
    };
  }
}
