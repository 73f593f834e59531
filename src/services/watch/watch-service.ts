import { streamChanges, type FeedSource } from './change-feed.js';
import { type FeedState, FeedReader } from './feed-reader.js';
import type { Engine, EngineListener } from '../../runtime/replica-engine-interface.js';
import type { ReadContext } from '../kv/reads/reader-provider.js';
import type { TtlTracker } from '../kv/ttl-tracker.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import { ConsumerProgress, findRetainedSince, listHolds } from './consumer-progress.js';
import { createPeerBehindError, type FeedScope } from './cursor-codec.js';
import { FeedProgress } from './feed-progress.js';
import { formatHold, toHoldKey } from '../../model/consumer-holds.js';
import type { RetainResult } from '../../contract/types/options.js';
import { readRowChange, toExpiryRow } from './row-change.js';
import type { VisibilitySource } from './visibility-changes.js';
import { createWatchEndedError, Watchers } from './watchers.js';
import { WriterTables } from './cursor-base-vectors.js';
import type { ReadClock } from '../../model/ttl.js';
import type { KvDependencies } from '../kv/engines/bucket-engine.js';
import { type BucketName, WRITERS_BUCKET } from '../../model/base/ids.js';
import type { RowChange, FeedBatch } from '../../contract/types/watch-and-topic-events.js';
import { RumeurError } from '../../model/base/errors.js';
import type { ChangeList } from '../../replica/core/inputs-and-effects.js';
import type { CopyChange } from '../../model/placement/placement-view.js';
import { findCopyError } from '../kv/reads/serving-copy.js';
import { parseStoredName } from '../../model/placement/stored-names.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import { FairShare } from '../../model/base/fair-share.js';

/** Each pulled feed keeps one forwarded call waiting. This limit leaves half of those calls to others. */
const MAX_PULLED_FEEDS = 8_192;
/** Tombstone collection reads every hold of a bucket in each of its turns. */
const MAX_HOLDS_PER_BUCKET = 64;

/**
 * Delivers key changes in two ways: live to watchers, and through a change feed that resumes from a cursor.
 */
export class WatchService implements EngineListener {
  readonly #engine: Engine;
  readonly #reads: ReadContext;
  readonly #ttl: TtlTracker;
  readonly #consensus: ConsensusService;
  readonly #watchers: Watchers;
  readonly #writerTables: WriterTables;
  readonly #ephemeral: VisibilitySource;
  readonly #now: ReadClock;
  readonly #pulls = new FairShare(MAX_PULLED_FEEDS);

  constructor({
    engine,
    reads,
    ttl,
    ephemeral,
    consensus,
    tables,
  }: Omit<KvDependencies, 'latency' | 'limits'>) {
    this.#engine = engine;
    this.#reads = reads;
    this.#ttl = ttl;
    this.#ephemeral = ephemeral;
    this.#now = ephemeral.clock;
    this.#consensus = consensus;
    this.#watchers = new Watchers(tables);
    tables.register('pulled_feeds', MAX_PULLED_FEEDS, () => this.#pulls.total);
    this.#writerTables = new WriterTables({
      view: () => (engine.state.error ? undefined : engine.state.view),
      write: (ops) => engine.write(WRITERS_BUCKET, ops, () => undefined),
      hasHolderWithoutTables: (bucket) =>
        [{ peer: engine.peerId }, ...engine.placement.listCopies(bucket as BucketName)].some(
          ({ peer }) => engine.placement.getRole(peer) === 'member',
        ),
      now: () => performance.now(),
    });
    ttl.addListener((bucket, entry, expiresAt) =>
      this.#watchers.emitRow(bucket, toExpiryRow(bucket, entry, expiresAt)),
    );
    ephemeral.addListener((bucket, key) => this.#emitCurrentState(bucket, key));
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
   * Calls `listener` after each change of a key that starts with `prefix`.
   * @param onEnd called with `DISK_FULL` or `DISK_FAILED` if the store fails. The watch then ends, and writes
   *   that were already reported to `listener` may be lost from the store. It is called with `BUCKET_UNKNOWN`
   *   if the bucket is deleted, and with `BUCKET_UNAVAILABLE` if this peer's copy stops serving.
   * @returns a function that stops the watch
   * @throws `BUCKET_UNKNOWN`, `OVERLOADED`
   */
  watch(
    bucket: string,
    prefix: string,
    listener: (change: RowChange) => void,
    onEnd: (error: RumeurError) => void,
  ): () => void {
    // Load the stored TTLs, so that watchers are also notified of the expiry of values that were written
    // before this peer started.
    this.#ttl.load();
    return this.#watchers.add(this.#getServing(bucket).name, { prefix, listener, onEnd });
  }

  #getServing(name: string): BucketState {
    const bucket = this.#engine.bucket(name);
    const error = findCopyError(this.#engine, bucket.name);
    if (error) throw error;
    return bucket;
  }

  /** Returns a cursor that is positioned after every write that this peer currently has, or before the first. */
  cursor(bucket: string, prefix: string, position: 'now' | 'start' = 'now'): string {
    return new FeedReader(this.#engine.bucket(bucket), prefix, position, this.#writerTables).cursor;
  }

  /**
   * Yields the latest state of each key that has changed since the cursor `since`. Then yields live changes
   * until `signal` aborts.
   * @throws `BUCKET_UNKNOWN`, `ARGUMENT_INVALID`; the iterator throws `CURSOR_EXPIRED`
   */
  changes(bucket: string, prefix: string, since: string, signal: AbortSignal): AsyncIterable<FeedBatch> {
    const reader = new FeedReader(
      this.#getServing(bucket),
      prefix,
      since,
      this.#writerTables,
      this.#ephemeral,
    );
    const source: FeedSource = {
      readState: () => this.#readFeedState(bucket),
      watch: (listener) => this.watch(bucket, prefix, listener, listener),
      whenFlushed: () => this.#engine.whenFlushed(),
    };
    return streamChanges(source, reader, signal);
  }

  /**
   * Replaces the hold of a durable consumer on one stored bucket. See `Admin.retainChanges`.
   * @throws `ARGUMENT_INVALID`, `CURSOR_EXPIRED`, `OVERLOADED`, and the errors of a write
   */
  async retain(consumer: string, scope: FeedScope, since: string, ttlMs: number): Promise<RetainResult> {
    const { view, error } = this.#engine.state;
    if (error) throw error;
    const [bucket, now] = [this.#getServing(scope.bucket), Math.floor(this.#now())];
    const progress = new FeedProgress(scope, bucket, since, this.#writerTables);
    if (!progress.resolve()) throw createPeerBehindError();
    const { position } = (progress.consumer ??= new ConsumerProgress({ caughtUpAt: now, expiredUpTo: now }));
    const expiresAt = Math.min(now, position.caughtUpAt) + ttlMs;
    const [state, key] = [{ view, bucket, now }, toHoldKey(bucket.name, consumer)];
    const others = listHolds(state).filter((hold) => hold.key !== key);
    if (expiresAt > now && others.length >= MAX_HOLDS_PER_BUCKET)
      throw new RumeurError('OVERLOADED', `the bucket already has ${others.length} durable consumers`, {
        hint: 'release an unused one: call retainChanges with its name and "ttlMs" set to 0',
      });
    const covered = progress.position.covered.clone();
    covered.merge(progress.position.initial);
    // A feed relies on this time, so it must not include values that were removed before the hold began.
    const value = formatHold(covered, Math.max(position.expiredUpTo, findRetainedSince(state)));
    const op = expiresAt > now ? { key, value, expiresAt } : { key, value: null };
    await Promise.all([
      this.#engine.write(WRITERS_BUCKET, [op], () => undefined),
      this.#writerTables.writing,
    ]);
    return { cursor: progress.toText(), expiresAt };
  }

  /**
   * Counts the feeds that a stream pulls from holders: one for each shard.
   * @returns a function that the caller must call once, when the stream ends
   * @throws `OVERLOADED`
   */
  reservePulls(callerId: string | undefined, count: number): () => void {
    if (!this.#pulls.hasRoom(callerId, count))
      throw new RumeurError(
        'OVERLOADED',
        'this peer has too many watches of shards, or of buckets on other peers',
        {
          hint: 'each watch counts once for each shard: share one watch among several readers, or use another peer',
        },
      );
    this.#pulls.charge(callerId, count);
    return () => this.#pulls.charge(callerId, -count);
  }

  /** @throws while the bucket cannot be read */
  #readFeedState(name: string): FeedState {
    const view = this.#reads.reader.completeView(name as BucketName);
    const error = this.#consensus.buckets.get(name)?.readError;
    if (error) throw error;
    const { vectorRollbacks, repairRemoved } = this.#engine.inspector.counters;
    const [bucket, { emittedUpTo }] = [this.#engine.bucket(name), this.#ttl];
    return { view, bucket, vectorRollbacks, repairRemoved, now: this.#now, emittedUpTo };
  }

  onChanges(list: ChangeList): void {
    if (!this.#watchers.isWatched(list.bucket)) return;
    const { policy } = this.#engine.bucket(list.bucket);
    for (const change of list.changes) this.#watchers.emitChange(policy, change, this.#now);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    const error = findCopyError(this.#engine, bucket);
    if (error) this.#watchers.end(bucket, error);
    if (after === undefined)
      this.#writerTables.forget(bucket, this.#engine.placement.catalog.isDeleted(parseStoredName(bucket)));
  }

  onFailure(error: RumeurError): void {
    this.#watchers.endAll(createWatchEndedError(error));
  }
}
