import { streamChanges, type FeedSource } from './stream-changes.ts';
import { type FeedState, FeedReader } from './feed-reader.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { isRestart } from '../../model/outage-error.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import type { TtlTracker } from '../kv/ttl-tracker.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import type { StartWatch } from './change-buffer.ts';
import { findStartTime } from './expiry-progress.ts';
import { type ListingUsage, MAX_LISTED_WRITES } from './prefix-listing.ts';
import { StartingWatches } from './starting-watches.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { MAX_REMOVALS, toRemoval } from '../../model/removal.ts';
import { createPeerBehindError, type FeedScope } from './cursor-codec.ts';
import { FeedProgress, type FeedStart } from './feed-progress.ts';
import { formatHold, parseHolds, toHoldKey, toHoldPrefix } from '../../model/consumer-holds.ts';
import type { RetainResult } from '../../contract/types/options.ts';
import { isDelete, readRowChange, toRemovalRow } from './row-change.ts';
import type { VisibilitySource } from './visibility-changes.ts';
import { createWatchEndedError, type Watcher, Watchers } from './watchers.ts';
import { WrittenChanges } from './written-changes.ts';
import { WriterTables } from './writer-tables.ts';
import { withLiveHosts, type ReadClock, filterVisible } from '../../model/ttl.ts';
import type { KvDependencies } from '../kv/engines/bucket-engine.ts';
import { type BucketName, WRITERS_BUCKET } from '../../model/base/ids.ts';
import type { FeedBatch } from '../../contract/types/watch-and-topic-events.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { ChangeList } from '../../replica/core/inputs-and-effects.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import { findRepairError } from '../kv/reads/partial-batches.ts';
import { findCopyError } from '../kv/reads/find-copy-error.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { findLargest } from '../../model/base/table-registry.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { LagGuard } from '../lag/lag-guard.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';
import { MAX_HOLDS_PER_BUCKET } from '../../protocol/bucket-limits.ts';

/** Each pulled feed keeps one forwarded call waiting. This limit leaves half of those calls to others. */
const MAX_PULLED_FEEDS = 8_192;
/** Idle feeds get a new cursor after this many deletes, long before the removal history forgets the first. */
const DELETES_PER_CURSOR = MAX_REMOVALS / 5;

/**
 * Delivers key changes in two ways: live to watchers, and through a change feed that resumes from a cursor.
 */
export class WatchService implements EngineListener {
  readonly unwritten = new WrittenChanges(() => this.#engine.whenWritten());
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #ttl: TtlTracker;
  readonly #consensus: ConsensusService;
  readonly #catchUp: CatchUpState;
  readonly #lagGuard: LagGuard;
  readonly #watchers: Watchers;
  readonly #writerTables: WriterTables;
  readonly #ephemeral: VisibilitySource;
  readonly #now: ReadClock;
  readonly #starting: StartingWatches;
  /** The number of each bucket's deletes when its idle feeds last got a new cursor. */
  readonly #deleteCounts = new WeakMap<BucketState, number>();
  /** Each bucket's `memoryOnlyCount` at that time. */
  readonly #memoryOnlyCounts = new WeakMap<BucketState, number>();
  readonly #pulls = new FairShare(MAX_PULLED_FEEDS);
  readonly #listings: ListingUsage = { writes: 0 };
  /** It is attached to the engine only while there are watchers, so that other writes do not visit this service. */
  readonly #changeListener: EngineListener = {
    onChanges: (list) => this.#emitChanges(list),
    onAbsentDelete: (bucket, key) => this.#emitAbsentDelete(bucket, key),
    // The delete of an absent key is not a change, but it also fills the removal history.
    onRemovals: (bucket) => this.#refreshCursors(bucket),
  };
  #refusal: RumeurError | undefined;

  constructor({
    engine,
    reads,
    ttl,
    ephemeral,
    consensus,
    tables,
    catchUp,
    lagGuard,
  }: Omit<KvDependencies, 'latency' | 'limits' | 'getDecider'> & {
    readonly catchUp: CatchUpState;
  }) {
    this.#catchUp = catchUp;
    this.#lagGuard = lagGuard;
    this.#engine = engine;
    this.#reads = reads;
    this.#ttl = ttl;
    this.#ephemeral = ephemeral;
    this.#now = ephemeral.clock;
    this.#consensus = consensus;
    this.#watchers = new Watchers(tables, () => engine.addListener(this.#changeListener));
    this.#starting = new StartingWatches(tables);
    tables.register(
      'pulled_feeds',
      MAX_PULLED_FEEDS,
      () => this.#pulls.total,
      () => this.#pulls.largestUsage,
    );
    tables.register('feed_listings', MAX_LISTED_WRITES, () => this.#listings.writes);
    tables.register('durable_consumers', MAX_HOLDS_PER_BUCKET, () =>
      findLargest(engine.buckets(), ({ name }) => this.#countHolds(name)),
    );
    this.#writerTables = new WriterTables({
      view: () => (engine.state.error ? undefined : engine.state.view),
      write: (ops) => engine.write(WRITERS_BUCKET, ops, () => undefined),
      now: () => performance.now(),
    });
    ttl.addListener((bucket, entry, expiresAt, cell) => this.#emitExpiry(bucket, entry, expiresAt, cell));
    lagGuard.onAwaitingLinks(() => this.#wakeFeeds());
    ephemeral.addListener((bucket, key) => this.#emitCurrentState(bucket, key));
  }

  /** After a stall, a feed notices the catch-up at its next change. Without links, that change may take seconds. */
  #wakeFeeds(): void {
    if (!this.#lagGuard.isRecovering) return;
    for (const { name } of this.#engine.buckets()) this.#watchers.emitStaleCursor(name);
  }

  /** Counts without `parseHolds`, because a hold contains a version vector, which may be large. */
  #countHolds(bucket: BucketName): number {
    const { view, error } = this.#engine.state;
    if (error) return 0;
    const cells = [...view.cells(WRITERS_BUCKET, { prefix: toHoldPrefix(bucket) })];
    return cells.filter((cell) => filterVisible(cell, this.#now).length > 0).length;
  }

  #emitExpiry(bucket: BucketName, entry: Entry, expiresAt: number, cell: Cell): void {
    if (!this.#watchers.isWatched(bucket)) return;
    const removal = toRemoval(entry, expiresAt);
    const row = toRemovalRow(this.#engine.bucket(bucket), removal, cell, this.#now);
    if (row) this.#watchers.emitRow(bucket, row, removal);
  }

  #emitCurrentState(bucket: BucketName, key: string): void {
    const { view, error } = this.#engine.state;
    if (error || !this.#watchers.isWatched(bucket)) return;
    try {
      const row = readRowChange(view, this.#engine.bucket(bucket), key, this.#now);
      if (row) this.#watchers.emitRow(bucket, row);
    } catch (thrown) {
      // The caller can be a timer. A store that cannot be read has already ended all watches.
      if (!this.#engine.state.error) throw thrown;
    }
  }

  /**
   * Calls the watcher's `listener` after each change of a key that starts with its `prefix`.
   * @param watcher its `onEnd` gets `DISK_FULL` or `DISK_FAILED` if the store fails. Writes that were already
   *   reported may then be lost from the store. It gets `BUCKET_UNKNOWN` if the bucket is deleted,
   *   `BUCKET_UNAVAILABLE` if this peer's copy stops serving, and `READ_ONLY` if this peer is decommissioned.
   * @returns a function that stops the watch
   * @throws `BUCKET_UNKNOWN`, `OVERLOADED`, `READ_ONLY`
   */
  watch(bucket: string, watcher: Watcher): () => void {
    const startWatch = this.#prepareWatch(bucket, watcher.prefix);
    return startWatch(watcher);
  }

  #prepareWatch(bucket: string, prefix: string): StartWatch {
    // Load the stored TTLs, so that watchers are also notified of the expiry of values that were written
    // before this peer started.
    this.#ttl.load();
    return (watcher) => this.#watchers.add(this.#getServing(bucket).name, { ...watcher, prefix });
  }

  /** Ends all watches and feeds with `error`, and refuses new ones. */
  refuseStreams(error: RumeurError): void {
    this.#refusal = error;
    // A feed fails when it tries to replace its watcher.
    this.#watchers.endAll(error);
  }

  /** @throws the error that was passed to `refuseStreams` */
  checkAcceptsStreams(): void {
    if (this.#refusal) throw this.#refusal;
  }

  #getServing(name: string): BucketState {
    this.checkAcceptsStreams();
    const bucket = this.#engine.bucket(name);
    const error = findCopyError(this.#engine, bucket.name);
    if (error) throw error;
    return bucket;
  }

  /** Returns a cursor that is positioned after every write that this peer currently has, or before the first. */
  cursor(
    bucket: string,
    prefix: string,
    position: 'now' | 'start' = 'now',
    kind: 'feed' | 'watch' = 'feed',
  ): string {
    const progress = new FeedProgress(
      { bucket, prefix },
      this.#engine.bucket(bucket),
      position,
      this.#describeStart(bucket),
    );
    progress.reader = { kind };
    return progress.toText();
  }

  #describeStart(bucket: string): FeedStart {
    return { tables: this.#writerTables, time: findStartTime(this.#ttl.readTimes(bucket as BucketName)) };
  }

  /** Returns a cursor from which `changes` yields every later value, if the caller calls it soon. */
  startRoutedWatch(bucket: string, prefix: string): string {
    const cursor = this.cursor(bucket, prefix, 'now', 'watch');
    this.#starting.add(cursor, prefix, this.#prepareWatch(bucket, prefix));
    return cursor;
  }

  /**
   * Runs `start` once a feed can start from `since`, which is usually at once. While a copy of a leader bucket
   * catches up, `now` could be in the middle of a batch.
   * @throws `CATCHING_UP`
   */
  whenStartable<T>(bucket: string, since: string, start: () => T): MaybePromise<T> {
    const group = this.#consensus.buckets.get(bucket);
    if (!group || since !== 'now') return start();
    const isCatchingUp = group.readError?.code === 'CATCHING_UP';
    return isCatchingUp ? group.whenReadable(start) : start();
  }

  /**
   * Yields the latest state of each key that has changed since the cursor `since`. Then yields live changes
   * until `signal` aborts.
   * @throws `BUCKET_UNKNOWN`, `ARGUMENT_INVALID`; the iterator throws `CURSOR_EXPIRED`
   */
  changes(bucket: string, prefix: string, since: string, signal: AbortSignal): AsyncIterable<FeedBatch> {
    const start = { ...this.#describeStart(bucket), ephemeral: this.#ephemeral, listings: this.#listings };
    const reader = new FeedReader(this.#getServing(bucket), prefix, since, start);
    const source: FeedSource = {
      readState: () => this.#readFeedState(bucket),
      watch: this.#prepareWatch(bucket, prefix),
      takeBuffer: () => this.#starting.take(since, prefix),
      whenFlushed: () => this.#engine.whenFlushed(),
      isCatchingUp: () => {
        // A watch says nothing about writes that it has not delivered, and a feed from now about earlier ones.
        if (reader.kind === 'watch') return false;
        return this.#lagGuard.isRecovering || (since !== 'now' && this.#catchUp.isPending);
      },
      isStale: () => (this.#catchUp.isPending ? this.#catchUp.isStale : this.#lagGuard.isRecovering),
      hasFailed: () => this.#engine.failure !== undefined,
    };
    return streamChanges(source, reader, signal);
  }

  /**
   * Replaces the hold of a durable consumer on one stored bucket. See `Admin.retainChanges`.
   * @throws `ARGUMENT_INVALID`, `CURSOR_EXPIRED`, `LIMIT_REACHED`, and the errors of a write
   */
  async retain(consumer: string, scope: FeedScope, since: string, ttlMs: number): Promise<RetainResult> {
    const { view, error } = this.#engine.state;
    if (error) throw error;
    const bucket = this.#getServing(scope.bucket);
    const now = Math.floor(this.#now());
    const progress = new FeedProgress(scope, bucket, since, this.#describeStart(bucket.name));
    if (!progress.resolve()) throw createPeerBehindError();
    const caughtUpAt = progress.reader.kind === 'consumer' ? progress.reader.caughtUpAt : now;
    progress.reader = { kind: 'consumer', caughtUpAt };
    const expiresAt = Math.min(now, caughtUpAt) + ttlMs;
    const key = toHoldKey(bucket.name, consumer);
    const holdCells = view.cells(WRITERS_BUCKET, { prefix: toHoldPrefix(bucket.name) });
    const holds = parseHolds(holdCells, now);
    const others = holds.filter((hold) => hold.key !== key);
    if (expiresAt > now && others.length >= MAX_HOLDS_PER_BUCKET) {
      throw new RumeurError('LIMIT_REACHED', `the bucket already has ${others.length} durable consumers`, {
        hint: 'release an unused one: call retainChanges with its name and "ttlMs" set to 0',
      });
    }
    const covered = progress.position.covered.clone();
    covered.merge(progress.position.initial);
    const value = formatHold(covered, progress.expiry.position.upTo);
    const op = expiresAt > now ? { key, value, expiresAt } : { key, value: null };
    await Promise.all([
      this.#engine.write(WRITERS_BUCKET, [op], () => undefined),
      this.#writerTables.writing,
    ]);
    return { cursor: progress.toText(), expiresAt };
  }

  /** Whether this peer lacks writes that a cursor covers. @throws `ARGUMENT_INVALID`, `CURSOR_EXPIRED` */
  isBehind(name: string, prefix: string, cursor: string): boolean {
    const bucket = this.#engine.bucket(name);
    return new FeedReader(bucket, prefix, cursor, { tables: this.#writerTables }).isAheadOf(bucket);
  }

  /**
   * Counts the feeds that a stream pulls from holders: one for each shard.
   * @returns a function that the caller must call once, when the stream ends
   * @throws `OVERLOADED`
   */
  reservePulls(callerId: string | undefined, count: number): () => void {
    if (!this.#pulls.hasRoom(callerId, count)) {
      throw new RumeurError(
        'OVERLOADED',
        'this peer has too many watches of shards, or of buckets on other peers',
        {
          hint: 'each watch counts once for each shard: share one watch among several readers, or use another peer',
        },
      );
    }
    this.#pulls.charge(callerId, count);
    return () => this.#pulls.charge(callerId, -count);
  }

  /** @throws while the bucket cannot be read */
  #readFeedState(name: string): FeedState {
    const view = this.#reads.reader.completeView(name as BucketName);
    const error = this.#consensus.buckets.get(name)?.readError;
    if (error) throw error;
    const { vectorRollbacks } = this.#engine.inspector.counters;
    const bucket = this.#engine.bucket(name);
    return {
      view,
      bucket,
      vectorRollbacks,
      now: this.#now,
      expiries: this.#ttl.readTimes(bucket.name),
      awaitsRepair: findRepairError(this.#engine, bucket) !== undefined,
      canFetchAny: (dots) => this.#engine.inspector.canFetchAny(bucket, dots),
    };
  }

  #emitChanges(list: ChangeList): void {
    if (!this.#watchers.isWatched(list.bucket)) return;
    const bucket = this.#engine.bucket(list.bucket);
    // A delete can replace an expired value before the timer has reported the expiry.
    const readEmittedUpTo = (): number => this.#ttl.readTimes(bucket.name).emittedUpTo;
    const reportedAt = withLiveHosts(readEmittedUpTo, this.#now.liveHosts);
    for (const change of list.changes) {
      this.#watchers.emitChange(bucket.policy, change, this.#now, reportedAt);
    }
    this.#refreshCursors(bucket);
  }

  #emitAbsentDelete(bucket: BucketName, key: string): void {
    if (!this.#watchers.isWatched(bucket)) return;
    const row = readRowChange(this.#engine.state.view, this.#engine.bucket(bucket), key, this.#now);
    // A later write of the same commit may have set the key again.
    if (row && isDelete(row)) this.#watchers.emitRow(bucket, { ...row, wasAbsent: true });
  }

  #refreshCursors(bucket: BucketState): void {
    if (!this.#watchers.isWatched(bucket.name)) return;
    // A delete counts as a tombstone until it is collected, and as a removal afterwards. The total falls
    // when a write replaces a tombstone.
    const deletes = bucket.collectable + bucket.removals.count;
    const previous = this.#deleteCounts.get(bucket) ?? 0;
    if (deletes < previous) this.#deleteCounts.set(bucket, deletes);
    // After `compact`, an older cursor would not survive a restart of this peer.
    const { memoryOnlyCount } = bucket.removals;
    const wasCompacted = memoryOnlyCount > (this.#memoryOnlyCounts.get(bucket) ?? 0);
    if (deletes - previous < DELETES_PER_CURSOR && !wasCompacted) return;
    this.#memoryOnlyCounts.set(bucket, memoryOnlyCount);
    this.#deleteCounts.set(bucket, deletes);
    this.#watchers.emitStaleCursor(bucket.name);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    const error = findCopyError(this.#engine, bucket);
    if (error) this.#watchers.end(bucket, error);
    if (after === undefined) {
      const { catalog } = this.#engine.placement;
      const isDeleted = catalog.isDeleted(parseStoredName(bucket));
      this.#writerTables.forget(bucket, isDeleted);
    }
  }

  onFailure(error: RumeurError): void {
    this.#watchers.endAll(isRestart(error) ? error : createWatchEndedError(error));
  }
}
