import { waitAtMost } from '../plumbing/async/abort.ts';
import { createBucketFilter } from '../model/base/wildcard-pattern.ts';
import { raiseFloor } from '../contract/cursor-floor.ts';
import { formatWriteError } from '../contract/types/health.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { type ConnectorCheckpoint, formatCheckpoint, type SourcePosition } from './checkpoint.ts';
import type { ClaimedState } from './claimed-state.ts';
import { HeldRecords } from './record-retries.ts';
import { type DeliveredCursors, type PreparedRecord, readStates, toKeyText } from './records.ts';
import type { RecordKey, RejectedRecord } from '../contract/connectors/sink.ts';
import { retainCursor, type SourceContext, SourceFeeds, type SourcePage } from './source-feeds.ts';
import type { TargetSession } from './target-session.ts';

/** The longest interval at which the runner renews the retention of a bucket's deletes, in milliseconds. */
const MAX_RETAIN_INTERVAL_MS = 10_000;
/** A short retention is renewed this many times before it would expire. */
const RENEWALS_PER_RETENTION = 4;
const MAX_REFRESHED_KEYS = 100;
/** How often an idle runner checks whether the sink has caught up or a retry is due, in milliseconds. */
const SINK_POLL_MS = 1_000;
/** How long held records wait for a later record, which would show whether the target works. */
const MAX_HOLD_MS = 500;
/** With more held records at a marker, the target is failing, and its consumers must not sweep those keys. */
const MAX_HELD_AT_MARKER = 8;
/** A round of retries sends small groups until its time is over, because each record may time out. */
const RETRY_GROUP_KEYS = 8;
const RETRY_ROUND_MS = 1_000;

export interface DeliveryContext extends SourceContext {
  readonly target: TargetSession;
  readonly state: ClaimedState;
  /** @throws `LOCK_LOST`, also right after the process was frozen */
  readonly checkLock: () => void;
}

interface CommitOptions {
  /** Whether any record was read outside the feed. The checkpoint must then cover that read. */
  readonly hasReads?: boolean;
  /** Whether to hold the records with an ambiguous failure, which otherwise become dead letters at once. */
  readonly holdsFailures?: boolean;
}

function isRejection(item: unknown): boolean {
  const { record, error } = Object(item) as Partial<RejectedRecord>;
  return typeof record?.key === 'string' && typeof error?.message === 'string';
}

/** Writes to an open sink, one batch at a time. After an error, the caller must discard this object. */
export class SinkDelivery {
  readonly #context: DeliveryContext;
  readonly #checkpoint: ConnectorCheckpoint;
  readonly #retainedAt = new Map<string, number>();
  readonly #held = new HeldRecords();
  #committed: string;
  /** Where the next attempt resumes if this one fails now. Only the buckets with uncommitted pages are listed. */
  readonly #resumePositions = new Map<string, SourcePosition>();

  constructor(context: DeliveryContext, checkpoint: ConnectorCheckpoint, committed: string | undefined) {
    this.#context = context;
    this.#checkpoint = checkpoint;
    this.#committed = committed ?? '';
  }

  /** Delivers until it fails or is aborted. */
  async run(): Promise<never> {
    for (;;) {
      const { readable } = await this.#runFeeds({ isProbe: false });
      await this.#retryDue(readable);
      if (!this.#isCopying(readable, this.#checkpoint)) await this.#sweep(readable);
    }
  }

  #isCopying(buckets: ReadonlySet<string>, { positions }: Pick<SourceFeeds, 'positions'>): boolean {
    const phases = [...buckets].map((bucket) => positions.get(bucket)?.phase);
    return phases.includes('copy') || phases.includes('recopy');
  }

  #findReadableBuckets(): Promise<Pick<SourceFeeds, 'readable' | 'positions'>> {
    return this.#runFeeds({ isProbe: true });
  }

  /**
   * Delivers the feeds until a sweep or a retry is due. With `isProbe`, it only finds the readable buckets.
   * @returns the stopped feeds. The caller may now read the keys of their readable buckets.
   */
  async #runFeeds({ isProbe }: { isProbe: boolean }): Promise<SourceFeeds> {
    const { monitor, connector, state } = this.#context;
    const feeds = new SourceFeeds(this.#context, this.#checkpoint);
    let hasDelivered = false;
    let nextBatchAt = -Infinity;
    try {
      for (;;) {
        feeds.signal.throwIfAborted();
        // The positions of the feeds are ahead of the checkpoint by the queued pages.
        const isCopying =
          this.#isCopying(feeds.readable, this.#checkpoint) || this.#isCopying(feeds.readable, feeds);
        const isSweepDue = this.#listDueSweeps(feeds.readable).size > 0;
        if (feeds.hasStarted && this.#held.size === 0) {
          monitor.state = isCopying || isSweepDue ? 'copying' : 'streaming';
          if (isProbe) return feeds;
          if (isSweepDue && !isCopying) return feeds;
          // Stopping discards the queued pages, so retries wait until these feeds have made progress.
          const hasProgressed = hasDelivered || feeds.isEmpty;
          if (hasProgressed && state.retries.isDue) return feeds;
          if (feeds.isEmpty && !isCopying) {
            monitor.behindSince = undefined;
            monitor.recordRecovery();
          }
        }
        // A probe discards its pages, because a full queue would block the feeds that have not started.
        if (isProbe) feeds.take();
        const { maxDelayMs } = connector.batch;
        const delayMs = feeds.isFull ? 0 : nextBatchAt - Date.now();
        // A delay above the maximum means that the clock has gone back.
        const waitsForMore = delayMs > 0 && delayMs <= maxDelayMs;
        if (isProbe || feeds.isEmpty) {
          await this.#waitForWork(feeds);
        } else if (waitsForMore) {
          await waitAtMost(feeds.whenChanged(), delayMs);
        } else {
          const takesAllChanges = !feeds.isFull && !isCopying;
          const takenAt = Date.now();
          nextBatchAt = takenAt + maxDelayMs;
          await this.#deliver(feeds.take());
          hasDelivered = true;
          if (takesAllChanges) monitor.behindSince = takenAt;
        }
      }
    } finally {
      feeds.stop();
    }
  }

  #waitForWork(feeds: SourceFeeds): Promise<void> {
    if (this.#held.size > 0 && feeds.hasStarted) {
      const remainingMs = this.#held.failedAt + MAX_HOLD_MS - performance.now();
      if (remainingMs <= 0) throw this.#held.toTargetError();
      return waitAtMost(feeds.whenChanged(), remainingMs);
    }
    const { deferredSweeps = [] } = this.#checkpoint;
    const mustPoll = deferredSweeps.length > 0 || !this.#context.state.retries.isEmpty;
    if (!mustPoll) return feeds.whenChanged();
    return waitAtMost(feeds.whenChanged(), SINK_POLL_MS);
  }

  /** Sweeps a full target. In the feeds, the deletes that would make room can be behind writes that need it. */
  async makeRoom(): Promise<void> {
    const { readable, positions } = await this.#findReadableBuckets();
    await this.#deleteExtraKeys(readable, { prefix: this.#checkpoint.prefix, positions });
  }

  async #deleteExtraKeys(buckets: ReadonlySet<string>, cursors: DeliveredCursors): Promise<void> {
    const { source, records, target } = this.#context;
    const extraKeys = target.findExtraKeys(source, records, (name) => buckets.has(name), cursors);
    for await (const deletes of extraKeys) {
      if (deletes.length > 0) await this.commit(deletes, { hasReads: true });
    }
  }

  /** Deletes the target's keys that the source lacks, in each readable bucket whose sweep is due. */
  async #sweep(readable: ReadonlySet<string>): Promise<void> {
    const { sink } = this.#context;
    const { positions, deferredSweeps } = this.#checkpoint;
    const due = this.#listDueSweeps(readable);
    if (due.size === 0) return;
    const isDue = (bucket: string): boolean => due.has(bucket);
    const mayMissKeys = sink.isBehind === true;
    await this.#deleteExtraKeys(due, this.#checkpoint);
    if (mayMissKeys) this.#deferSweeps(due);
    else this.#checkpoint.deferredSweeps = deferredSweeps?.filter((bucket) => !isDue(bucket));
    for (const [bucket, { copy, bucketId, cursor, phase }] of positions) {
      if (phase !== 'sweep' || !isDue(bucket)) continue;
      if (cursor === undefined) positions.delete(bucket);
      else positions.set(bucket, { copy, bucketId, cursor });
    }
    await this.commit([]);
  }

  #listDueSweeps(readable: ReadonlySet<string>): Set<string> {
    const { positions, deferredSweeps = [] } = this.#checkpoint;
    const due = new Set<string>();
    for (const bucket of readable) {
      if (positions.get(bucket)?.phase === 'sweep') due.add(bucket);
    }
    if (this.#context.sink.isBehind === true) return due;
    // A bucket without a position has been deleted.
    for (const bucket of deferredSweeps) {
      if (readable.has(bucket) || !positions.has(bucket)) due.add(bucket);
    }
    return due;
  }

  /** Adds the buckets to the next checkpoint, so that a later runner sweeps them too. */
  #deferSweeps(buckets: Iterable<string>): void {
    for (const bucket of buckets) {
      const deferred = this.#checkpoint.deferredSweeps ?? [];
      if (deferred.includes(bucket)) continue;
      this.#checkpoint.deferredSweeps = [...deferred, bucket];
      const message = `may miss deletes of bucket '${bucket}', and will sweep it once every peer of the target is reachable`;
      this.#context.monitor.log('warn', message);
    }
  }

  /** Delivers the current state of keys. The feeds stop meanwhile, because they may hold older states. */
  async refresh(keys: readonly RecordKey[]): Promise<void> {
    const { readable } = await this.#findReadableBuckets();
    await this.#deliverCurrent(keys, readable);
  }

  async #retryDue(readable: ReadonlySet<string>): Promise<void> {
    const { retries } = this.#context.state;
    const startedAt = performance.now();
    while (retries.isDue && performance.now() - startedAt < RETRY_ROUND_MS) {
      await this.#deliverCurrent(retries.takeDue(RETRY_GROUP_KEYS), readable);
    }
    retries.pauseAfter(performance.now() - startedAt);
  }

  async #deliverCurrent(requested: readonly RecordKey[], readable: ReadonlySet<string>): Promise<void> {
    const { waiting } = this.#context.monitor;
    const { source, records, state, connector } = this.#context;
    const isSourceBucket = createBucketFilter(connector.from.bucket);
    const isSource = ({ bucket, key }: RecordKey): boolean =>
      isSourceBucket(bucket) && key.startsWith(connector.from.prefix);
    // A dead letter can be older than a narrower `from`.
    await state.removeDeadLetters(requested.filter((key) => !isSource(key)));
    // A source bucket that is neither readable nor waiting has been deleted.
    const canRead = ({ bucket }: RecordKey): boolean => readable.has(bucket) || !waiting.has(bucket);
    const distinct = new Map(requested.map((key) => [toKeyText(key), key]));
    const keys = [...distinct.values()].filter((key) => isSource(key) && canRead(key));
    const findCopy = (bucket: string): string | undefined => this.#checkpoint.positions.get(bucket)?.copy;
    for (let i = 0; i < keys.length; i += MAX_REFRESHED_KEYS) {
      const states = await readStates(source, keys.slice(i, i + MAX_REFRESHED_KEYS), this.#checkpoint);
      const current = await records.build(states, findCopy);
      await this.commit(current, { hasReads: true });
    }
  }

  async #deliver(pages: readonly SourcePage[]): Promise<void> {
    const { target, sink, connector, monitor, checkLock } = this.#context;
    const marker = pages[0]?.marker;
    // A marker must not overtake a record or a checkpoint.
    if (marker && this.#held.size > MAX_HELD_AT_MARKER) throw this.#held.toTargetError();
    if (marker && this.#held.size > 0) await this.commit(this.#held.takeAll());
    checkLock();
    if (marker) await target.call(() => sink.mark?.(marker));
    const isPattern = connector.from.bucket.includes('*');
    const latest = new Map<string, PreparedRecord>();
    for (const { bucket, records, position } of pages) {
      for (const record of records) {
        const uniqueKey = isPattern ? toKeyText(record) : record.key;
        latest.set(uniqueKey, record);
      }
      this.#updateResumePosition(bucket, position);
      if (position) this.#checkpoint.positions.set(bucket, position);
      else this.#checkpoint.positions.delete(bucket);
    }
    const hasReads = pages.some((page) => page.hasReads);
    await this.commit([...latest.values()], { hasReads, holdsFailures: true });
    // The target works, so a held record that fails again becomes a dead letter.
    if (this.#held.isTargetWorking) await this.commit(this.#held.takeAll());
    if (this.#held.size > 0) {
      if (latest.size > 0) monitor.recordFailure(this.#held.toTargetError());
      return;
    }
    if (latest.size > 0) monitor.recordRecovery();
    for (const { bucket } of pages) this.#renewRetention(bucket);
  }

  /** Call it before the checkpoint moves to `next`. */
  #updateResumePosition(bucket: string, next: SourcePosition | undefined): void {
    // A new copy has no records yet, and does not continue the earlier cursor.
    if (next?.isNew) {
      this.#resumePositions.set(bucket, next);
      return;
    }
    const start = this.#resumePositions.get(bucket) ?? this.#checkpoint.positions.get(bucket);
    if (start?.cursor === undefined) return;
    // A deleted bucket has no further cursor.
    const cursor = next?.cursor === undefined ? start.cursor : raiseFloor(start.cursor, next.cursor);
    this.#resumePositions.set(bucket, { ...start, cursor });
  }

  /** Ensures that a runner which repeats the next write reads no older states than that write has. */
  #saveFloors(): Promise<void> {
    const positions = new Map([...this.#checkpoint.positions, ...this.#resumePositions]);
    return this.#context.state.saveCheckpoint(formatCheckpoint({ ...this.#checkpoint, positions }));
  }

  /** Writes records with distinct keys, and the current checkpoint. */
  async commit(
    records: readonly PreparedRecord[],
    { hasReads = false, holdsFailures = false }: CommitOptions = {},
  ): Promise<void> {
    const { sink, source, state, connector, monitor } = this.#context;
    if (hasReads || this.#checkpoint.session !== undefined) this.#checkpoint.session = source.sessionToken();
    if (sink.isBehind === true) {
      const deletes = records.filter(({ value, error }) => value === undefined && !error);
      this.#deferSweeps(deletes.map(({ bucket }) => bucket));
    }
    const checkpoint = formatCheckpoint(this.#checkpoint);
    if (holdsFailures) this.#held.supersede(records);
    const failed = records.filter(({ error }) => error);
    await this.#reject(failed.map((record) => ({ record, error: toRumeurError(record.error) })));
    const valid = failed.length > 0 ? records.filter(({ error }) => !error) : records;
    if (sink.storesCheckpoint === true) {
      await this.#write(valid, checkpoint);
    } else {
      if (valid.length > 0) await this.#saveFloors();
      const maxBatchRecords = sink.maxBatchRecords ?? Infinity;
      const size = Math.max(1, Math.min(connector.batch.maxRecords, maxBatchRecords));
      for (let i = 0; i < valid.length; i += size) {
        const isLastPart = i + size >= valid.length;
        // The new checkpoint must not pass a record that is unsent or held.
        const partCheckpoint = isLastPart && this.#held.size === 0 ? checkpoint : this.#committed;
        await this.#write(valid.slice(i, i + size), partCheckpoint, holdsFailures);
        const mayBeTargetFault = holdsFailures && !this.#held.isTargetWorking;
        if (mayBeTargetFault && this.#held.size > connector.maxDeadLetters) throw this.#held.toTargetError();
      }
      if (this.#held.size > 0) return;
      await state.saveCheckpoint(checkpoint);
    }
    this.#committed = checkpoint;
    this.#resumePositions.clear();
    monitor.counts.deadLetters = state.deadLetters.size;
  }

  async #write(records: readonly PreparedRecord[], checkpoint: string, holdsFailures = false): Promise<void> {
    const { sink, target, state, monitor, checkLock } = this.#context;
    const needsCheckpoint = sink.storesCheckpoint === true && checkpoint !== this.#committed;
    if (records.length === 0 && !needsCheckpoint) return;
    checkLock();
    const result: unknown = await target.call(() => sink.write({ records, checkpoint }));
    const rejected = Array.isArray(result) ? (result as RejectedRecord[]) : [];
    if (rejected.length === 0) {
      if (holdsFailures) this.#held.observe(records, []);
      if (records.length > 0) monitor.counts.successes++;
      monitor.counts.delivered += records.length;
      return state.removeDeadLetters(records);
    }
    const keys = new Set(rejected.filter(isRejection).map(({ record }) => toKeyText(record)));
    const rest = records.filter((record) => !keys.has(toKeyText(record)));
    const rejectedInBatch = records.length - rest.length;
    const areAllFromBatch = rejectedInBatch === keys.size;
    if (!areAllFromBatch || !rejected.every(isRejection)) {
      throw new RumeurError('TARGET_FAILED', 'the sink returned a list that is not a rejection of records', {
        hint: 'from "write", return nothing, or one { record, error } for each rejected record of the batch',
      });
    }
    // A dead letter that fails again says nothing about the target.
    const withoutDeadLetters = records.filter((record) => !state.deadLetters.has(toKeyText(record)));
    if (holdsFailures) this.#held.observe(withoutDeadLetters, rejected);
    await this.#reject(rejected.filter(({ record }) => !this.#held.has(record)));
    const restCheckpoint = this.#held.size > 0 ? this.#committed : checkpoint;
    return this.#write(rest, restCheckpoint);
  }

  async #reject(rejected: readonly RejectedRecord[]): Promise<void> {
    const { state, monitor } = this.#context;
    const letters = rejected.map(({ record, error }) => {
      const { bucket, key } = record;
      const hint = 'correct the value or the transform, then run "connector retry"';
      const named =
        error instanceof RumeurError ? error : new RumeurError('RECORD_REJECTED', error.message, { hint });
      return { bucket, key, error: { ...monitor.secrets.describe(named), at: Date.now() } };
    });
    const [first] = letters;
    if (!first) return;
    monitor.counts.failures++;
    try {
      await state.addDeadLetters(letters);
    } finally {
      monitor.counts.deadLetters = state.deadLetters.size;
    }
    const what = letters.length === 1 ? 'a dead letter' : `${letters.length} dead letters, the first`;
    monitor.log('warn', `stored ${what} in bucket '${first.bucket}': ${formatWriteError(first.error)}`);
  }

  /** Runs in the background. A failure only shortens the outage after which the cursor still works. */
  #renewRetention(bucket: string): void {
    const { connector, monitor, signal } = this.#context;
    const cursor = this.#checkpoint.positions.get(bucket)?.cursor;
    if (cursor === undefined) {
      this.#retainedAt.delete(bucket);
      return;
    }
    const retainedAt = this.#retainedAt.get(bucket) ?? -Infinity;
    const intervalMs = Math.min(MAX_RETAIN_INTERVAL_MS, connector.retentionMs / RENEWALS_PER_RETENTION);
    if (performance.now() - retainedAt < intervalMs) return;
    this.#retainedAt.set(bucket, performance.now());
    retainCursor(this.#context, bucket, cursor).catch((thrown: unknown) => {
      if (!signal.aborted) {
        monitor.report(`cannot retain the deletes of bucket '${bucket}'`, toRumeurError(thrown));
      }
    });
  }
}
