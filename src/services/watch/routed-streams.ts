/**
 * Feeds that do not depend on this peer's copy of the bucket. They read the local copy for as
 * long as it serves. After that, they pull one batch at a time from any holder. Each pull carries the cursor,
 * so the router can repeat it at another holder, and a slow reader causes no buffering.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { whenAborted } from '../../plumbing/async/abort.ts';
import type { Reply } from '../../contract/operation.ts';
import { isOutage, resumeStream } from '../../plumbing/async/resume-stream.ts';
import { getBucket, type Options, pickOptions } from '../../contract/shared-options.ts';
import type { FeedBatch } from '../../contract/types/watch-and-topic-events.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { CallRouter, Caller } from '../define-operation.ts';
import { callHolder, definePeerOperation } from '../placement/peer-operation.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { listStoredNames, toQualifiedName } from '../../model/placement/stored-names.ts';
import { joinCursors, mergeFeeds, splitCursor } from './sharded-feed.ts';
import { pickShards } from '../placement/route-call.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import { buildInterruption } from './stream-changes.ts';

/** A stream that has started waits `maxMs` for a holder, which is enough for a restart. */
export const HOLDER_WAIT = { maxMs: 60_000 };

/** The services that a routed watch or feed uses. */
export type StreamService = 'engine' | 'sessions' | 'watch';

/** The keys that a stream reports. */
export interface StreamScope {
  /** A stored name, or the qualified name of a bucket with several shards. See `resolveStreamBucket`. */
  readonly bucket: string;
  readonly prefix: string;
}

interface OpenFeed {
  readonly batches: AsyncIterator<FeedBatch, unknown>;
  readonly close: () => void;
  /** Where the next batch starts. It is `undefined` during a pull and after an error. */
  position: string | undefined;
}

/** A connection's feed stays open between pulls, so that it buffers the changes in between. */
const openFeeds = new WeakMap<AbortSignal, OpenFeed>();

const STREAM_OPTIONS = pickOptions('bucket', 'prefix', 'since');

/** Returns the cursor at which a stream starts. Without the option `since`, the stream is a watch. */
export const FIND_CURSOR = definePeerOperation({
  name: 'findCursor',
  options: STREAM_OPTIONS,
  access: 'read',
  uses: ['watch'],
  handler: ({ services }, _args, options) => {
    const { prefix = '', since } = options;
    const bucket = getBucket(options);
    const { watch } = services;
    if (since === undefined) return { value: watch.startRoutedWatch(bucket, prefix) };
    if (!isNowOrStart(since)) return { value: since };
    return watch.whenStartable(bucket, since, () => ({ value: watch.cursor(bucket, prefix, since) }));
  },
});

/** Returns the batch that follows the cursor `since`. It waits until there is one. */
export const PULL_FEED = definePeerOperation({
  name: 'pullFeed',
  options: STREAM_OPTIONS,
  access: 'read',
  uses: ['engine', 'watch'],
  handler: async (caller, _args, options): Promise<Reply<FeedBatch>> => {
    const { prefix = '', since = 'now' } = options;
    const bucket = getBucket(options);
    const { engine, watch } = caller.services;
    const connection = caller.disconnectSignal?.() ?? AbortSignal.abort();
    const position = [bucket, prefix, since].join();
    let feed = openFeeds.get(connection);
    // The open feed can continue only if this pull starts where the previous one ended.
    if (feed?.position !== position) {
      feed?.close();
      const ending = new AbortController();
      const batches = watch.changes(bucket, prefix, since, ending.signal);
      const cancel = whenAborted(connection, () => ending.abort());
      const close = (): void => {
        cancel();
        ending.abort();
      };
      feed = { batches: batches[Symbol.asyncIterator](), close, position };
      openFeeds.set(connection, feed);
    }
    // If this pull fails, or another one overlaps it, the next pull must open a new feed.
    feed.position = undefined;
    const next = await feed.batches.next();
    if (next.done === true) throw new RumeurError('CLOSED', 'the feed has ended');
    // The reader outlives a crash of this peer, and its cursor would expire if it covered a lost write.
    await engine.whenWritten();
    feed.position = [bucket, prefix, next.value.cursor].join();
    return { value: next.value };
  },
});

const isNowOrStart = (since: string): since is 'now' | 'start' => since === 'now' || since === 'start';

export const isUnavailable = (thrown: unknown): boolean =>
  toRumeurError(thrown).code === 'BUCKET_UNAVAILABLE';

/**
 * Converts a user's bucket name for `StreamScope`. A prefix with a hash tag selects one shard.
 * @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`
 */
export function resolveStreamBucket(caller: Caller<'placement'>, name: string, prefix = ''): string {
  const { placement } = caller.services;
  const bucket = placement.resolve(name);
  const shards = pickShards(bucket.storedNames, prefix);
  return shards.length === 1 ? (shards[0] as BucketName) : toQualifiedName(bucket);
}

/** Returns the stored names of the shards, or `undefined` if `bucket` is itself a stored name. */
function listShards(caller: Caller<'engine'>, bucket: string): readonly string[] | undefined {
  const { engine } = caller.services;
  const definition = engine.placement.catalog.findOwner(bucket as BucketName);
  if (definition?.shards === undefined) return undefined;
  if (bucket !== toQualifiedName(definition)) return undefined;
  return listStoredNames(definition);
}

/**
 * Returns the cursor at which a stream starts, once a holder of each shard has the writes of the session.
 * @param since `undefined` for a watch
 * @throws `BUCKET_UNAVAILABLE`, `SESSION_BEHIND`, `ARGUMENT_INVALID`, `CURSOR_EXPIRED`
 */
export async function findStart(
  caller: Caller<'engine' | 'sessions'>,
  scope: StreamScope,
  since: string | undefined,
  session?: string,
): Promise<string> {
  const { sessions } = caller.services;
  const sessionOption = session === undefined ? {} : { session };
  const find = async (bucket: string, position = since): Promise<string> => {
    const options = { ...scope, ...sessions.narrow(sessionOption, bucket) };
    if (position !== undefined) options.since = position;
    const reply = await callHolder(FIND_CURSOR, caller, [], options);
    return reply.value;
  };
  const shards = listShards(caller, scope.bucket);
  if (!shards) return find(scope.bucket);
  const positions = since === undefined ? [] : splitCursor(scope.bucket, shards.length, since);
  const cursors = await Promise.all(shards.map((stored, i) => find(stored, positions[i])));
  return joinCursors(scope.bucket, cursors);
}

/** Routes `retainChanges` to a holder of each shard, and joins their cursors. */
export const routeRetain: CallRouter<ReplyOf<'retainChanges'>> = async (call) => {
  const { operation, caller, args, options, name } = call;
  const bucket = resolveStreamBucket(caller, name, options.prefix);
  const shards = listShards(caller, bucket);
  if (!shards) return callHolder(operation, caller, args, { ...options, bucket });
  const positions = splitCursor(bucket, shards.length, options.since ?? 'now');
  const results = await Promise.all(
    shards.map(async (stored, i) => {
      const part = { ...options, bucket: stored, since: positions[i] as string };
      const reply = await callHolder(operation, caller, args, part);
      return reply.value;
    }),
  );
  const cursors = results.map(({ cursor }) => cursor);
  const expiresAt = Math.min(...results.map((result) => result.expiresAt));
  return { value: { cursor: joinCursors(bucket, cursors), expiresAt } };
};

/**
 * Like `WatchService.changes`, at any peer. If a shard has no reachable holder at the start, or later for
 * `HOLDER_WAIT`, the iterator throws `BUCKET_UNAVAILABLE`, with the position in `details.cursor`.
 */
export function openFeed(
  caller: Caller<StreamService>,
  scope: StreamScope,
  since: string,
  signal: AbortSignal,
  { waitsForLog, purpose }: { waitsForLog?: boolean; purpose?: Options['purpose'] } = {},
): AsyncIterable<FeedBatch> {
  const { engine, watch } = caller.services;
  try {
    const local = watch.changes(scope.bucket, scope.prefix, since, signal);
    const startCursor = since === 'now' ? watch.cursor(scope.bucket, scope.prefix) : since;
    return continueAtHolders(local, startCursor);
  } catch (thrown) {
    if (!isUnavailable(thrown)) throw thrown;
    return pullFeed(caller, scope, since, signal, { hasStarted: false, purpose });
  }

  async function* continueAtHolders(
    local: AsyncIterable<FeedBatch>,
    cursor: string,
  ): AsyncIterable<FeedBatch> {
    try {
      for await (const batch of local) {
        // `WrittenChanges` explains this wait. The feed of a holder always includes it.
        if (waitsForLog) await engine.whenWritten();
        cursor = batch.cursor;
        yield batch;
      }
    } catch (thrown) {
      if (!isUnavailable(thrown)) throw thrown;
      yield* pullFeed(caller, scope, cursor, signal, { purpose });
    }
  }
}

/** Pulls the feed of a stored bucket, or the merged feed of all shards. */
export async function* pullFeed(
  caller: Caller<StreamService>,
  { bucket, prefix }: StreamScope,
  since: string,
  signal: AbortSignal,
  { hasStarted = true, purpose }: { hasStarted?: boolean; purpose?: Options['purpose'] } = {},
): AsyncGenerator<FeedBatch> {
  const shards = listShards(caller, bucket);
  const { watch } = caller.services;
  const feedCount = shards?.length ?? 1;
  const release = watch.reservePulls(caller.auth.callerId, feedCount);
  const ending = new AbortController();
  // The reader may never resume the generator after an abort, and then `finally` would not run.
  ending.signal.addEventListener('abort', release);
  const cancel = whenAborted(signal, () => ending.abort());
  try {
    // The reply that names the stream must precede its first change.
    await nextTurn();
    // A merged cursor must not contain `now`, which would mean a later time when the reader resumes.
    if (since === 'now') since = await findStart(caller, { bucket, prefix }, since);
    if (signal.aborted) return;
    const pull = (stored: string, cursor = since): AsyncGenerator<FeedBatch> =>
      pullBatches(caller, { bucket: stored, prefix }, cursor, ending.signal, hasStarted);
    const pullShards = (names: readonly string[]): AsyncGenerator<FeedBatch> => {
      const cursors = splitCursor(bucket, names.length, since);
      const feeds = names.map((stored, i) => pull(stored, cursors[i]));
      return mergeFeeds(bucket, cursors, feeds, purpose);
    };
    const feed = shards ? pullShards(shards) : pull(bucket);
    for await (const batch of feed) {
      since = batch.cursor;
      if (batch.rows.length > 0 || batch.isUpToDate || batch.isInterrupted || batch.isStale) yield batch;
    }
  } catch (thrown) {
    if (ending.signal.aborted) return;
    if (!isUnavailable(thrown)) throw thrown;
    const { code, message, details } = toRumeurError(thrown);
    const hint = 'when a holder is reachable, watch again with the "since" option set to details.cursor';
    throw new RumeurError(code, message, { hint, details: { ...details, cursor: since } });
  } finally {
    cancel();
    ending.abort();
  }
}

async function* pullBatches(
  caller: Caller<'watch'>,
  scope: StreamScope,
  since: string,
  signal: AbortSignal,
  hasStarted: boolean,
): AsyncGenerator<FeedBatch> {
  // Each feed is a connection of its own, so that a waiting pull delays none of the client's calls.
  let connection = new AbortController();
  whenAborted(signal, () => connection.abort());
  const puller = { ...caller, disconnectSignal: () => connection.signal };
  const { watch } = caller.services;
  const pull = async (): Promise<FeedBatch> => {
    watch.checkAcceptsStreams();
    const { value: batch } = await callHolder(PULL_FEED, puller, [], { ...scope, since });
    since = batch.cursor;
    hasStarted = true;
    return batch;
  };
  const prepareResume = (error: RumeurError, deadline: number): void => {
    watch.checkAcceptsStreams();
    if (!hasStarted || !isOutage(error) || performance.now() >= deadline) throw error;
    // The holder must open a new feed, because only a new one reports when it has caught up.
    connection.abort();
    connection = new AbortController();
  };
  while (!signal.aborted) {
    try {
      yield await pull();
    } catch (thrown) {
      const deadline = performance.now() + HOLDER_WAIT.maxMs;
      prepareResume(toRumeurError(thrown), deadline);
      yield buildInterruption(since);
      const batch = await resumeStream(pull, (error) => prepareResume(error, deadline), signal);
      if (batch) yield batch;
    }
  }
}
