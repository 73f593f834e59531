import { Buffer } from 'node:buffer';
import { type WriterId, type PeerId } from '../../model/base/ids.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { type StoreBatch, wipesBucket } from '../../replica/state/store-interface.ts';
import { FRAME_BYTES, type LogIndex } from '../index/log-index.ts';
import type { StoreMetadata } from '../metadata/store-metadata.ts';
import {
  type ChangeMetadata,
  LOG_FORMAT,
  OLDEST_LOG_FORMAT,
  selectLogFormat,
} from '../metadata/metadata-records.ts';
import { encodeRemovals } from '../metadata/stored-removals.ts';
import type { CorruptionHandler } from './corruption-error.ts';
import { applyChange, commitBatch } from './change-records.ts';
import { type CompactionLimits, Compactor } from './compactor.ts';
import { type IoCallback, FileRemovedError, type FileSystem } from './file-system.ts';
import type { LogContents } from './replay.ts';
import { closeMarkerFileName, segmentFileName } from './segment-frame-source.ts';
import { LogWriter } from './log-writer.ts';

export interface LogLimits extends CompactionLimits {
  /** The minimum size of a full segment. A large log, or one with many writer ids, has larger segments. */
  readonly segmentBytes: number;
  /** Once more than this many bytes are queued, they are written without waiting for further commits. */
  readonly waitingBytes: number;
}

export const DEFAULT_LOG_LIMITS: LogLimits = {
  segmentBytes: 4 * 2 ** 20,
  waitingBytes: 2 ** 20,
  slackBytes: 8 * 2 ** 20,
  maxSegments: 24,
};
/** The compactor reviews the log each time it has grown by this share of `slackBytes`. */
const REVIEW_SHARE = 1 / 1024;
const SEGMENT_SHARE = 1 / 8;
/** A row takes about 35 bytes of a checkpoint, so the rows fill at most a seventh of a full segment. */
const SEGMENT_BYTES_PER_ROW = 256;
/** A log is quiet if it receives at most this many bytes between two calls of `reclaimSpace`. */
const MAX_QUIET_BYTES = 2 ** 20;

export interface LogCallbacks {
  /**
   * Called once when the log fails. Nothing is written afterwards.
   * @param isUnreliable true if the content on disk is now unknown. The log must then not be continued when
   *   the store is reopened.
   * @returns the error that later calls throw
   */
  failed(error: unknown, isUnreliable: boolean): Error;
}

/**
 * An append-only log of frames, with an in-memory index by key. All nondeterminism is confined to its
 * `FileSystem`. docs/internals/storage.md lists the crash-safety rules.
 */
export class Log {
  readonly index: LogIndex;
  readonly state: StoreMetadata;
  readonly peer: PeerId;
  readonly #fs: FileSystem;
  readonly #writer: LogWriter;
  readonly #compactor: Compactor;
  readonly #callbacks: LogCallbacks;
  readonly #segmentBytes: number;
  /** The segment that receives newly queued records, and the bytes queued for it so far. */
  #segment: number;
  #filled = 0;
  /** The format that the checkpoint of `#segment` states. */
  #format = OLDEST_LOG_FORMAT;
  /** The number of frames replayed or committed since `compactAll` last started. */
  #unmergedFrames: number;
  /** The bytes committed since the last `reclaimSpace`. */
  #recentBytes = 0;
  /** The bytes committed since the compactor has last reviewed the log. */
  #unreviewedBytes = 0;
  readonly #reviewBytes: number;
  #isCompacting = false;
  #isClosing = false;
  /** The segments that are not compacted yet, oldest first. The last is `#segment`. */
  readonly #segments: number[];
  #failure: Error | undefined;

  /**
   * Starts a new segment, and calls `ready` once the segment is on disk. The peer must not send any messages
   * before `ready` is called.
   */
  constructor(
    fs: FileSystem,
    replayed: LogContents,
    ids: { readonly peer: PeerId; readonly writerId: WriterId },
    callbacks: LogCallbacks,
    ready: () => void,
    limits = DEFAULT_LOG_LIMITS,
  ) {
    const { index, state, corruptionHandler, next } = replayed;
    this.#fs = fs;
    this.index = index;
    this.#unmergedFrames = index.frameCount;
    this.state = state;
    this.peer = ids.peer;
    state.writerId = ids.writerId;
    this.#callbacks = callbacks;
    this.#segmentBytes = limits.segmentBytes;
    this.#reviewBytes = REVIEW_SHARE * limits.slackBytes;
    this.#compactor = new Compactor(index, limits);
    this.#writer = new LogWriter(fs, replayed, limits.waitingBytes, (error, isUnreliable) =>
      this.#fail(error, { isUnreliable }),
    );
    this.failOnCorruption(corruptionHandler);
    this.#segments = replayed.segments.map(([segment]) => segment);
    // `#roll` increments the number, so the new segment is `next`.
    this.#segment = next - 1;
    this.#roll();
    this.#writer.when('flushed', ready);
  }

  /**
   * Connects `corruptionHandler` to this log, so that any read error passed to the handler puts the log into
   * the failed state.
   */
  failOnCorruption(corruptionHandler: CorruptionHandler): void {
    corruptionHandler.handle = (error) => this.#fail(error, { isUnreliable: true });
  }

  get quarantined(): LogContents['quarantined'] {
    return this.#writer.quarantined;
  }

  /** The total size of all live segments. */
  get bytes(): number {
    let sum = 0;
    for (const length of this.#writer.segments.values()) sum += length;
    return sum;
  }

  /** The total size of the segment files, including those that await deletion or salvage. */
  get fileBytes(): number {
    const quarantinedBytes = this.quarantined.reduce((sum, [, length]) => sum + length, 0);
    const preallocatedBytes = this.#fs.preallocatedBytes ?? 0;
    return this.bytes + this.#writer.retiredBytes + quarantinedBytes + preallocatedBytes;
  }

  get waitingBytes(): number {
    return this.#writer.waitingBytes;
  }

  /** An upper bound on the heap bytes that `compactAll` can free by merging frames. */
  get reclaimableBytes(): number {
    return FRAME_BYTES * Math.min(this.#unmergedFrames, this.index.frameCount);
  }

  /** The number of the segment that receives the next commit. */
  get activeSegment(): number {
    return this.#segment;
  }

  /** Estimates how much `compactAll` adds to the files, before it deletes old ones. */
  get compactionBytes(): number {
    const { liveBytes } = this.index;
    // A snapshot keeps all old files.
    if (this.index.isPinned(this.#segments[0] as number)) return liveBytes;
    // An old file is deleted when the segment that has received its last copy is full.
    const largestBytes = Math.max(...this.#writer.segments.values());
    const newSegmentBytes = Math.max(this.#segmentBytes, SEGMENT_SHARE * liveBytes);
    return Math.min(liveBytes, largestBytes + newSegmentBytes);
  }

  /**
   * Applies a batch and queues its record. Reads see the batch at once.
   * @returns the size of the record in bytes
   * @throws the error that made the log fail
   */
  commit(batch: StoreBatch): number {
    if (this.#failure !== undefined) throw this.#failure;
    const { frames, metadata } = commitBatch(this.index, this.state, this.#segment, batch);
    this.#unmergedFrames += frames.length;
    const bytes = this.#append(frames, metadata);
    this.#recentBytes += bytes;
    this.#unreviewedBytes += bytes;
    const hasWipe = batch.copies?.some(wipesBucket) ?? false;
    if (hasWipe || this.#unreviewedBytes >= this.#reviewBytes) this.#reviewSize();
    // Start a new segment after a wipe, so that compaction can process the wiped frames. Its checkpoint records
    // the wipe a second time, which salvage needs if the change record becomes unreadable.
    if (hasWipe && this.index.wipedBytes > 0) this.#roll();
    const mayNeedNewFormat = batch.copies ?? frames.some(({ bucket }) => this.index.hasNewerKeysIn(bucket));
    if (mayNeedNewFormat && this.#selectFormat() > this.#format) this.#roll();
    return bytes;
  }

  /** Deletes the segments that were set aside as corrupt. Call it after committing the recovered writes. */
  releaseQuarantine(): void {
    this.#append([], { restored: true });
    // Start a new segment, which causes the quarantined files to be deleted. If those files were kept and the
    // `restored` record were later lost, recovery would run again. It would then bring back keys that had
    // been deleted since the first recovery.
    this.#roll();
  }

  #reviewSize(): void {
    this.#compactor.recordWrite(this.#unreviewedBytes, this.#segments.length, this.#measureUsage());
    this.#unreviewedBytes = 0;
    if (this.#compactor.isDue) this.#compactSoon();
  }

  #measureUsage(): number {
    // Compaction starts when the log exceeds twice the size of its current writes. It cannot free the removal
    // histories either, so they get the same allowance.
    const removalAllowance = 2 * this.state.removals.bytes;
    return this.bytes + this.waitingBytes - removalAllowance;
  }

  /**
   * Frees the disk space that would otherwise wait for further writes. Call it about once a second.
   * @param options `isAwaited` deletes the obsolete files of a busy log too, without waiting for its next segment
   */
  reclaimSpace({ isAwaited = false } = {}): void {
    if (this.#failure !== undefined || this.#isClosing) return;
    const isQuiet = this.#recentBytes <= MAX_QUIET_BYTES;
    this.#recentBytes = 0;
    if (isQuiet || isAwaited) this.#writer.releaseFiles();
    if (!isQuiet) return;
    // While a snapshot keeps the old files, copies would only use more space.
    if (this.index.isPinned(this.#segments[0] as number)) return;
    if (!this.#compactor.needsPurge(this.#measureUsage() + this.#writer.retiredBytes)) return;
    this.#compactor.startPurge(this.#segment);
    this.#roll();
    this.#compactSoon();
  }

  #append(frames: readonly Frame[], metadata: ChangeMetadata): number {
    const bytes = this.#writer.change(frames, metadata);
    this.#filled += bytes;
    if (this.#isSegmentFull()) this.#roll();
    return bytes;
  }

  #isSegmentFull(): boolean {
    if (this.#filled < this.#segmentBytes) return false;
    if (this.#filled < SEGMENT_SHARE * this.index.liveBytes) return false;
    // Each segment starts with a checkpoint, which repeats the rows of all past writers.
    return this.#filled >= SEGMENT_BYTES_PER_ROW * this.state.countLargeVectorRows();
  }

  #selectFormat(): number {
    return this.index.hasNewerKeys ? LOG_FORMAT : selectLogFormat(this.state.buckets.values());
  }

  /** Starts a new segment. */
  #roll(): void {
    this.#segment++;
    this.#segments.push(this.#segment);
    this.#filled = 0;
    this.#format = this.#selectFormat();
    const writerId = this.state.writerId as WriterId;
    this.#writer.begin(this.#segment, {
      format: this.#format,
      peer: this.peer,
      writerId,
      ...this.state.toCheckpoint(),
    });
  }

  #compactSoon(): void {
    if (this.#isCompacting) return;
    this.#isCompacting = true;
    const step = (): void => {
      this.#isCompacting = false;
      if (this.#failure !== undefined || this.#isClosing) return;
      try {
        const hasProgressed = this.#compact();
        if (hasProgressed && this.#compactor.isDue) this.#compactSoon();
      } catch (error) {
        this.#fail(error, { isUnreliable: false });
      }
    };
    // Beyond the budget, each step of a purge waits for the disk. Otherwise its copies would fill the memory.
    if (this.#compactor.hasBudget) this.#fs.defer(step);
    else this.#writer.when('written', () => this.#fs.defer(step));
  }

  /** Compacts one piece of the oldest segment. Returns `false` if only the active segment remains. */
  #compact(): boolean {
    const oldest = this.#segments[0] as number;
    if (oldest === this.#segment) return false;
    const history = this.state.removals.findCopy(oldest);
    if (history) {
      this.state.removals.apply(history, this.#segment);
      const bytes = this.#append([], { removalChanges: [encodeRemovals(history)] });
      this.#compactor.charge(bytes);
      return true;
    }
    const frames = this.#compactor.next(oldest);
    if (frames !== undefined) {
      const metadata = { siblingFrames: frames.length, copies: true } as const;
      applyChange(this.index, this.#segment, frames, metadata);
      this.#append(frames, metadata);
    } else {
      this.index.forget(oldest);
      this.#writer.retire(oldest);
      this.#segments.shift();
      if (this.#compactor.finishPurge(oldest)) {
        // The files are deleted once a flushed checkpoint omits them.
        this.#roll();
        this.#writer.when('flushed', () => undefined);
      }
    }
    return true;
  }

  /** Copies all current writes to new segments, and deletes the old segments. Yields after each step. */
  *compactAll(): Generator<undefined, void> {
    const last = this.#segment;
    this.#unmergedFrames = 0;
    this.#roll();
    while ((this.#segments[0] as number) <= last) {
      const hasProgressed = this.#compact();
      if (!hasProgressed) break;
      yield;
    }
    this.#roll();
  }

  /** Calls `done` when all commits so far are written or flushed. Never calls it after a failure. */
  when(state: 'written' | 'flushed', done: () => void): void {
    this.#writer.when(state, done);
  }

  #fail(error: unknown, { isUnreliable }: { isUnreliable: boolean }): Error {
    if (this.#failure !== undefined) return this.#failure;
    this.#writer.end();
    this.#failure = this.#callbacks.failed(error, isUnreliable);
    return this.#failure;
  }

  /**
   * Puts the log into the failed state if the active segment file was deleted, because further writes would
   * be lost.
   * @returns whether the log is still running
   */
  async checkFilesExist(): Promise<boolean> {
    const writer = this.#writer;
    const { current, hasEnded } = writer;
    if (hasEnded) return false;
    const name = segmentFileName(current);
    const isStillLinked = (await this.#fs.isStillLinked?.(name)) ?? true;
    // The log may have closed or failed during the check.
    if (writer.hasEnded) return false;
    // The missing file is not an error if its segment is no longer active, because compaction may have
    // removed it.
    const hasNewerSegment = current !== writer.current;
    if (isStillLinked || hasNewerSegment) return true;
    this.#fail(new FileRemovedError(name), { isUnreliable: false });
    return false;
  }

  /**
   * Flushes the log, then writes the close marker. The marker records a clean shutdown, which lets the peer
   * keep its writer id at the next start. Do not commit after calling this method.
   */
  close(done: IoCallback): void {
    this.#isClosing = true;
    this.#writer.when('flushed', () => {
      this.#writer.end();
      this.#markClosed(done);
    });
  }

  #markClosed(done: IoCallback): void {
    const name = closeMarkerFileName(this.#segment);
    function onSuccess(next: () => void): IoCallback {
      return (error) => {
        if (error === undefined || error === null) next();
        else done(error);
      };
    }
    try {
      this.#fs.trim?.();
      const identity = this.#fs.identify(segmentFileName(this.#segment));
      const metadata = Buffer.from(JSON.stringify(identity));
      this.#fs.create(name);
      // Append the marker, flush its file, then flush the directory. The callbacks are in reverse order.
      const flushDirectory = onSuccess(() => this.#fs.flushDirectory(done));
      const flush = onSuccess(() => this.#fs.flush(name, flushDirectory));
      this.#fs.append(name, [metadata], flush);
    } catch (error) {
      done(error);
    }
  }
}
