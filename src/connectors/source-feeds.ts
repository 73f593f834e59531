import { setTimeout as sleep } from 'node:timers/promises';
import { whenAborted } from '../plumbing/async/abort.ts';
import type { Database } from '../contract/database.ts';
import { resumeStream } from '../plumbing/async/resume-stream.ts';
import type { PeerChange, SetMemberChange } from '../contract/types/options.ts';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import { toQualifiedName } from '../model/placement/stored-names.ts';
import { type ConnectorCheckpoint, createCopy, type SourcePosition } from './checkpoint.ts';
import type { ParsedConnector } from '../contract/connectors/definition.ts';
import { openStoredText } from './exact-values.ts';
import type { ConnectorMonitor } from './monitor.ts';
import {
  type DeliveredCursors,
  listSourceBuckets,
  type PreparedRecord,
  readStates,
  type RecordBuilder,
  type SourceState,
} from './records.ts';
import type { CopyMarker, Sink } from '../contract/connectors/sink.ts';
import { createChildController } from './target-session.ts';
import { ConditionVariable } from '../plumbing/async/condition-variable.ts';

/** How often the runner looks for new buckets, and retries those that it cannot read. */
const DISCOVERY_MS = 1000;
/** The feed limits the bytes of a page, so this limits the bytes of a batch. */
const MAX_BATCH_PAGES = 32;

/** The records between two cursors of one bucket. */
export interface SourcePage {
  readonly bucket: string;
  readonly records: readonly PreparedRecord[];
  /** The position after the records; `undefined` to remove a deleted bucket from the checkpoint. */
  readonly position: SourcePosition | undefined;
  /** The sink must receive it after all earlier pages are committed. */
  readonly marker?: CopyMarker | undefined;
  /** Whether the runner has read values for this page outside the feed. */
  readonly hasReads?: boolean;
}

export interface SourceContext {
  /** A session, so that no read returns an older state than an earlier one. */
  readonly source: Database;
  readonly connector: ParsedConnector;
  readonly sink: Sink;
  readonly records: RecordBuilder;
  readonly monitor: ConnectorMonitor;
  readonly signal: AbortSignal;
}

/** Asks the peers to retain the deletes after `since`, and returns the cursor to read from. */
export async function retainCursor(
  { source, connector, signal }: SourceContext,
  bucket: string,
  since: string,
): Promise<string> {
  const options = { bucket, prefix: connector.from.prefix, since, ttlMs: connector.retentionMs, signal };
  const { cursor } = await source.retainChanges(`connector/${connector.name}`, options);
  return cursor;
}

/**
 * Reads the feed of each source bucket into one queue, until the queue holds a full batch. The caller takes a
 * batch, and the feeds read the next one while it is in flight.
 */
export class SourceFeeds {
  /** The buckets whose feed has responded. The peer therefore has every write that their cursors cover. */
  readonly readable = new Set<string>();
  /** The positions after the queued pages. */
  readonly positions: Map<string, SourcePosition>;
  readonly #context: SourceContext;
  readonly #ending: AbortController;
  readonly #firstPhase: 'copy' | 'recopy';
  readonly #followed = new Set<string>();
  #hasListed = false;
  #pages: SourcePage[] = [];
  #queued = { pages: 0, records: 0 };
  readonly #change = new ConditionVariable();

  constructor(context: SourceContext, { positions, hasResynced }: ConnectorCheckpoint) {
    this.#context = context;
    this.positions = new Map(positions);
    this.#firstPhase = hasResynced ? 'recopy' : 'copy';
    this.#ending = createChildController(context.signal);
    whenAborted(this.signal, () => this.#change.notify());
    this.#discover().catch((thrown: unknown) => this.#ending.abort(thrown));
  }

  /** Aborted when the feeds have stopped or failed. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Whether the feed of every source bucket has either responded or failed. */
  get hasStarted(): boolean {
    const { waiting } = this.#context.monitor;
    if (!this.#hasListed) return false;
    return this.#followed.values().every((bucket) => this.readable.has(bucket) || waiting.has(bucket));
  }

  get isEmpty(): boolean {
    return this.#pages.length === 0;
  }

  get isFull(): boolean {
    const { pages, records } = this.#queued;
    return pages >= MAX_BATCH_PAGES || records >= this.#context.connector.batch.maxRecords;
  }

  /** Resolves when any property may have changed. */
  whenChanged(): Promise<void> {
    return this.#change.wait();
  }

  /** Removes the pages of the next batch. */
  take(): SourcePage[] {
    const all = this.#pages;
    const count = countPagesOfBatch(all);
    this.#pages = [];
    this.#queued = { pages: 0, records: 0 };
    for (const page of all.slice(count)) this.#enqueue(page);
    this.#change.notify();
    return all.slice(0, count);
  }

  stop(): void {
    this.#ending.abort();
  }

  #enqueue(page: SourcePage): void {
    this.#pages.push(page);
    this.#queued.pages++;
    this.#queued.records += page.records.length;
  }

  async #push(page: SourcePage): Promise<void> {
    while (this.isFull && !this.signal.aborted) await this.whenChanged();
    this.signal.throwIfAborted();
    if (page.position) this.positions.set(page.bucket, page.position);
    else this.positions.delete(page.bucket);
    this.#context.monitor.behindSince ??= Date.now();
    this.#enqueue(page);
    this.#change.notify();
  }

  #pushMarker(
    type: CopyMarker['type'],
    bucket: string,
    copy: string,
    position: SourcePosition | undefined,
  ): Promise<void> {
    const marker = this.#context.sink.mark ? { type, bucket, id: `${copy}-${type}` } : undefined;
    return this.#push({ bucket, records: [], position, marker });
  }

  async #discover(): Promise<void> {
    const { source, connector, monitor } = this.#context;
    const { signal } = this;
    for (;;) {
      const names = await listSourceBuckets(source, connector.from.bucket, signal);
      const buckets = new Set([...names, ...this.positions.keys()]);
      for (const bucket of monitor.waiting.keys()) {
        if (!buckets.has(bucket)) monitor.waiting.delete(bucket);
      }
      for (const bucket of buckets) {
        if (!this.#followed.has(bucket)) void this.#follow(bucket);
      }
      this.#hasListed = true;
      this.#change.notify();
      await sleep(DISCOVERY_MS, undefined, { signal });
    }
  }

  /** Reads a bucket until that fails. The next discovery starts it again. */
  async #follow(bucket: string): Promise<void> {
    // A deleted bucket is readable without a feed. It needs none until its sweep is done.
    if (this.readable.has(bucket) && this.positions.has(bucket)) return;
    this.readable.delete(bucket);
    this.#followed.add(bucket);
    let position = this.positions.get(bucket) ?? createCopy(this.#firstPhase);
    let bucketExists = true;
    const read = async (): Promise<void> => {
      if (!bucketExists) return this.#copyDeletedBucket(bucket, position);
      await this.#read(bucket, position);
      // After a stop, keep the bucket in `readable`, because the runner still reads that set.
      if (!this.signal.aborted) this.readable.delete(bucket);
    };
    const prepareCopy = async (error: RumeurError): Promise<void> => {
      this.readable.delete(bucket);
      const needsCopy = await this.#needsCopy(bucket, error);
      if (!needsCopy) throw error;
      position = createCopy('recopy');
      bucketExists = error.code !== 'BUCKET_UNKNOWN';
    };
    // `#needsCopy` has recorded the error, and the next discovery starts the feed again.
    await resumeStream(read, prepareCopy, this.signal).catch(() => undefined);
    if (this.signal.aborted) return;
    this.#followed.delete(bucket);
    this.#change.notify();
  }

  /** Decides between a new full copy and waiting. A peer that is behind must not replace newer data. */
  async #needsCopy(bucket: string, error: RumeurError): Promise<boolean> {
    const { monitor, connector, source, sink } = this.#context;
    const cause = await this.#diagnose(bucket, error);
    if (this.signal.aborted) return false;
    if (cause === 'other') {
      monitor.recordWait(bucket, error);
      return false;
    }
    if (cause === 'behind') {
      const waitedMs = monitor.recordMissingWrites(bucket, error);
      // The peer may still catch up while the deletes are retained.
      if (waitedMs < connector.retentionMs) return false;
    }
    monitor.missingWritesSince.delete(bucket);
    if (error.code.startsWith('SESSION_')) source.resetSession();
    const canSweep = sink.scan !== undefined || sink.mark !== undefined;
    const limit = canSweep ? '' : ', but its sink cannot sweep deleted keys';
    monitor.report(`copies bucket '${bucket}' again${limit}`, error);
    return true;
  }

  /** Finds out whether a feed has failed because its position is `lost`, or because the peer is `behind` it. */
  async #diagnose(bucket: string, { code, details }: RumeurError): Promise<'lost' | 'behind' | 'other'> {
    if (code === 'SESSION_BEHIND') return 'behind';
    if (code.startsWith('SESSION_')) return 'lost';
    if (code !== 'BUCKET_UNKNOWN' && code !== 'CURSOR_EXPIRED') return 'other';
    const position = this.positions.get(bucket);
    // The target has nothing from this bucket yet.
    if (!position) return 'other';
    // A resync or an earlier delete has already discarded the cursor.
    if (position.cursor === undefined) return 'lost';
    const { source, signal } = this.#context;
    const { bucketId: id } = position;
    try {
      if (id !== undefined) await source.showBucket(toQualifiedName({ name: bucket, id }), { signal });
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (error.code !== 'BUCKET_UNKNOWN') return 'other';
      // Only the catalog's record of a delete distinguishes a deleted bucket from one that is not known yet.
      return error.details?.['reason'] === 'deleted' ? 'lost' : 'behind';
    }
    // Nothing shows that the bucket was deleted, so the feed's peer does not know it yet.
    if (code === 'BUCKET_UNKNOWN') return 'behind';
    return details?.['reason'] === 'behind' ? 'behind' : 'lost';
  }

  /** A deleted bucket is delivered as an empty copy. */
  async #copyDeletedBucket(bucket: string, position: SourcePosition): Promise<void> {
    const { copy } = position;
    this.#markReadable(bucket);
    await this.#pushMarker('copyStarted', bucket, copy, position);
    const next: SourcePosition | undefined = this.#context.sink.scan ? { copy, phase: 'sweep' } : undefined;
    await this.#pushMarker('copyFinished', bucket, copy, next);
  }

  #markReadable(bucket: string): void {
    this.readable.add(bucket);
    this.#context.monitor.waiting.delete(bucket);
    this.#change.notify();
  }

  /** Queues the start of a copy if it is due. Its id and cursor are committed before its marker. */
  async #startCopy(bucket: string, initial: SourcePosition): Promise<SourcePosition> {
    let position = initial;
    if (position.cursor === undefined) {
      const definition = await this.#context.source.showBucket(bucket, { signal: this.signal });
      const cursor = await retainCursor(this.#context, toQualifiedName(definition), 'start');
      position = {
        copy: position.copy,
        bucketId: definition.id,
        cursor,
        phase: position.phase === 'copy' ? 'copy' : 'recopy',
        isNew: true,
      };
      this.#context.monitor.counts.copies++;
      await this.#push({ bucket, records: [], position });
    }
    const { isNew, ...started } = position;
    if (isNew) await this.#pushMarker('copyStarted', bucket, started.copy, started);
    return started;
  }

  async #read(bucket: string, initial: SourcePosition): Promise<void> {
    const { source, connector, sink, monitor, records: builder } = this.#context;
    const start = await this.#startCopy(bucket, initial);
    const { copy, bucketId, cursor: since } = start;
    let { phase } = start;
    // The option `signal` would add a promise and a listener to each item.
    const feed = openStoredText(source, bucket).changes({ prefix: connector.from.prefix, since });
    const cancel = whenAborted(this.signal, () => void feed.return());
    let changes: PeerChange<string, SetMemberChange>[] = [];
    try {
      this.signal.throwIfAborted();
      for await (const item of feed) {
        if (item.upToDate) monitor.missingWritesSince.delete(bucket);
        else changes.push(item);
        // Waiting for the end of an atomic batch could take as much memory as the bucket.
        const cursor = item.cursor ?? item.partialCursor;
        if (cursor === undefined) continue;
        // The changes of a set name single elements, so the whole sets must be read.
        const hasReads = changes.some((change) => change.member !== undefined);
        const states = hasReads ? await readSets(this.#context, changes, bucket, cursor) : changes;
        const records = await builder.build(states, () => copy);
        changes = [];
        if (!this.readable.has(bucket)) this.#markReadable(bucket);
        const isCopying = phase === 'copy' || phase === 'recopy';
        if (item.upToDate && isCopying) {
          const needsSweep = phase === 'recopy' && sink.scan !== undefined;
          phase = needsSweep ? 'sweep' : undefined;
          await this.#pushMarker('copyFinished', bucket, copy, { copy, bucketId, cursor, phase });
        } else {
          await this.#push({ bucket, records, position: { copy, bucketId, cursor, phase }, hasReads });
        }
      }
    } finally {
      cancel();
    }
  }
}

/** Returns how many leading pages form the next batch. A marker is committed alone, before any later record. */
function countPagesOfBatch(pages: readonly SourcePage[]): number {
  if (pages[0]?.marker) return 1;
  const markerAt = pages.findIndex(({ marker }) => marker);
  return markerAt === -1 ? pages.length : markerAt;
}

/** The feed reports single members, but a record is the whole set, with the version of its last change. */
async function readSets(
  { source, connector }: SourceContext,
  changes: readonly PeerChange<string, SetMemberChange>[],
  bucket: string,
  cursor: string,
): Promise<SourceState[]> {
  const latestByKey = new Map(changes.map((change) => [change.key, change]));
  const latest = [...latestByKey.values()];
  const delivered: DeliveredCursors = {
    prefix: connector.from.prefix,
    positions: new Map([[bucket, { cursor }]]),
  };
  const states = await readStates(source, latest, delivered);
  return states.map((state, i) => ({ ...state, version: latest[i]?.version ?? '' }));
}
