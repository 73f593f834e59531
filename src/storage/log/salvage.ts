import { type BucketName, isSystemBucket } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import { lww } from '../../model/policies/lww.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MissingEntries } from '../../replica/anti-entropy/missing-entries.ts';
import { wipesBucket } from '../../replica/state/store-interface.ts';
import { BatchCutter } from '../../protocol/atomic-batch-size.ts';
import { type Frame, FrameEntry } from '../../protocol/frame/frame.ts';
import { LogIndex } from '../index/log-index.ts';
import type { Checkpoint } from '../metadata/metadata-records.ts';
import { CorruptionError, CorruptionHandler } from './corruption-error.ts';
import { FrameBuilder } from '../../protocol/frame/frame-builder.ts';
import { applyChange } from './change-records.ts';
import type { FileSystem } from './file-system.ts';
import { type LogRecord, RecordReader } from './record-codec.ts';
import type { LogContents } from './replay.ts';
import { segmentFileName, SegmentFrameSource, unloadFrames } from './segment-frame-source.ts';

export interface SalvagedEntries {
  readonly bucket: BucketName;
  readonly entries: readonly Entry[];
}

type ChangeRecord = LogRecord & { readonly kind: 'change' };

/**
 * The limits for each part that `listParts` yields: the number of entries, and the number of bytes that those
 * entries occupy in their frames.
 */
const MAX_PART_ENTRIES = 1_000;
const MAX_PART_BYTES = 2 ** 20;

const ALL_SEQS: Intervals = [1, Number.MAX_SAFE_INTEGER];

/**
 * Recovers the current writes that are still readable from the segments of a corrupt log. A write is not
 * recovered if those segments record its removal. If a key has several writes, the bucket's policy resolves
 * the conflict later.
 */
export class Salvage {
  readonly #fs: FileSystem;
  /**
   * One index per corrupt log. The store starts a new log after each corruption. Separate indexes prevent a
   * write in one log from replacing the writes in another log.
   */
  readonly #indexes: LogIndex[] = [];
  /** Receives the error if a recovered write later becomes unreadable. */
  readonly corruptionHandler = new CorruptionHandler();
  /** The number of missing segments, corrupt ranges and unreadable writes. */
  unreadable = 0;
  /** The segments that exist, oldest first. */
  readonly segments: number[] = [];

  constructor(fs: FileSystem) {
    this.#fs = fs;
  }

  /** Reads the segments, oldest first. Yields after each record. */
  *read(segments: LogContents['quarantined']): Generator<undefined, void> {
    for (const [segment, length] of segments) {
      if (!this.#fs.list().includes(segmentFileName(segment))) {
        this.unreadable++;
        continue;
      }
      this.segments.push(segment);
      const reader = new RecordReader(this.#fs, segmentFileName(segment));
      const source = new SegmentFrameSource(this.#fs, segment, this.corruptionHandler);
      for (const { at, record } of reader.all(length, 'headers')) {
        if (!record) {
          this.unreadable++;
        } else if (record.kind === 'checkpoint') {
          this.#applyCheckpoint(record.metadata);
        } else {
          const isWhole = reader.read(at, 'values') !== undefined;
          this.#applyRecord(record, segment, source, isWhole);
        }
        yield;
      }
    }
  }

  /** Returns the index of the log that is being read. */
  #getIndex(): LogIndex {
    if (this.#indexes.length === 0) this.#indexes.push(new LogIndex());
    return this.#indexes.at(-1) as LogIndex;
  }

  /** Repeats the wipes that the checkpoint shows, because their change records may be unreadable. */
  #applyCheckpoint({ segments, buckets, quarantined }: Checkpoint): void {
    const startsNewLog = segments.length === 0;
    if (startsNewLog) this.#indexes.push(new LogIndex());
    const index = this.#getIndex();
    // During an earlier salvage, a bucket may have been absent because the corruption had hidden it.
    if (quarantined) return;
    const heldBuckets = buckets.filter(({ copy }) => copy?.state !== 'dropped');
    const held = new Set(heldBuckets.map(({ name }) => name));
    for (const bucket of [...index.buckets]) {
      if (!held.has(bucket)) index.wipe(bucket);
    }
  }

  #applyRecord(record: ChangeRecord, segment: number, source: SegmentFrameSource, isWhole: boolean): void {
    const index = this.#getIndex();
    unloadFrames(record, source);
    for (const row of record.metadata.copyStates ?? []) {
      if (wipesBucket(row)) {
        for (const logIndex of this.#indexes) logIndex.wipe(row.bucket);
      }
    }
    if (isWhole) {
      applyChange(index, segment, record.frames, record.metadata);
    } else {
      const frames = this.#findReadableFrames(record, segment);
      applyChange(index, segment, frames, { siblingFrames: frames.length });
    }
  }

  /**
   * Returns the readable writes of a partly corrupt record. These writes do not replace older writes of the
   * same keys, because an older write may be the best value that can still be recovered.
   */
  #findReadableFrames({ frames }: ChangeRecord, segment: number): Frame[] {
    const index = new LogIndex();
    applyChange(index, segment, frames, { siblingFrames: frames.length });
    const readable = new FrameBuilder();
    for (const bucket of index.buckets) {
      const cells = [...index.all(bucket)];
      for (const entry of cells.flat()) {
        if (isReadable(entry)) readable.add(bucket, entry);
        else this.unreadable++;
      }
    }
    return readable.frames();
  }

  /**
   * Yields the recovered entries in parts that are small enough to apply in one step. As in a delta, a write
   * comes before the writes that it supersedes. No part ends inside an atomic batch, so the store never holds
   * half a batch. System buckets come first, because the catalog determines which other buckets exist.
   * @param buckets the policy of each bucket. A bucket that is not listed is treated as last-writer-wins.
   */
  *listParts(
    buckets?: ReadonlyMap<BucketName, { readonly policy: Policy }>,
  ): Generator<SalvagedEntries, void> {
    const sources = this.#indexes.flatMap((index) =>
      Array.from(index.buckets, (bucket) => ({ index, bucket })),
    );
    const systemSources = sources.filter(({ bucket }) => isSystemBucket(bucket));
    const userSources = sources.filter(({ bucket }) => !isSystemBucket(bucket));
    for (const { index, bucket } of [...systemSources, ...userSources]) {
      const policy = buckets?.get(bucket)?.policy ?? lww;
      const vector = new VersionVector(
        Array.from(index.writerIds(bucket), (writerId) => [writerId, ALL_SEQS]),
      );
      // The delta for a peer with an empty version vector contains every write.
      const all = new MissingEntries(index, { name: bucket, vector, policy }, new VersionVector()).scan();
      for (const entries of splitIntoParts(all)) yield { bucket, entries };
    }
  }
}

function* splitIntoParts(all: Iterable<Entry>): Generator<Entry[], void> {
  let entries: Entry[] = [];
  let bytes = 0;
  let cutter = new BatchCutter();
  for (const entry of all) {
    const isFull = entries.length >= MAX_PART_ENTRIES || bytes >= MAX_PART_BYTES;
    if (cutter.endsBefore(entries.at(-1), entry, isFull)) {
      yield entries;
      entries = [];
      bytes = 0;
      cutter = new BatchCutter();
    }
    entries.push(entry);
    bytes += estimateSize(entry);
  }
  if (entries.length > 0) yield entries;
}

/** Estimates the size of an entry without reading it. */
const estimateSize = (entry: Entry): number =>
  entry instanceof FrameEntry ? entry.frame.length / entry.frame.count : 0;

function isReadable(entry: Entry): boolean {
  try {
    // Reading the value loads it, and throws if it is corrupt. The comparison always succeeds.
    return entry.value === null || entry.value.length > 0;
  } catch (error) {
    if (error instanceof CorruptionError) return false;
    throw error;
  }
}
