import { RumeurError } from '../../model/base/errors.ts';
import type { WriterId, PeerId } from '../../model/base/ids.ts';
import { LogIndex } from '../index/log-index.ts';
import { ReplayTotals } from '../index/replay-totals.ts';
import { LOG_FORMAT, OLDEST_LOG_FORMAT, type Checkpoint } from '../metadata/metadata-records.ts';
import { StoreMetadata } from '../metadata/store-metadata.ts';
import { decodeRemovals } from '../metadata/stored-removals.ts';
import { applyChange } from './change-records.ts';
import { CorruptionError, CorruptionHandler } from './corruption-error.ts';
import { type FileIdentity, type FileSystem, INODE_MARKER_PREFIX, isSameInode } from './file-system.ts';
import { type LogRecord, RecordReader } from './record-codec.ts';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
  SegmentFrameSource,
  unloadFrames,
} from './segment-frame-source.ts';
import { wipesBucket } from '../../replica/state/store-interface.ts';
import { EMPTY_HARD_STATE } from '../../replica/core/raft-hard-state.ts';

/** The state loaded by replaying the log. A `Log` is constructed from it. */
export interface LogContents {
  readonly index: LogIndex;
  readonly state: StoreMetadata;
  /** Receives the error when a frame cannot be read. */
  readonly corruptionHandler: CorruptionHandler;
  /** The live segments with their lengths, oldest first. */
  readonly segments: readonly (readonly [segment: number, length: number])[];
  /**
   * The segments that were set aside from an earlier, corrupt log. They are listed until all of their
   * readable writes have been recovered.
   */
  readonly quarantined: readonly (readonly [segment: number, length: number])[];
  /** The next segment number. It is greater than every number in the directory. */
  readonly next: number;
}

/** The contents of a data directory, and how the previous run ended. */
export interface ReplayResult extends LogContents {
  readonly totals: ReplayTotals;
  /**
   * The peer id and writer id that were in use when the log was last open, or `undefined` if there was no
   * log.
   */
  readonly ids: { readonly peer: PeerId; readonly writerId: WriterId } | undefined;
  /** Whether the log was closed cleanly and has not been modified since. */
  readonly isUntouched: boolean;
  /** Whether the files were copied from elsewhere, rather than being the originals. */
  readonly isCopy: boolean;
}

/** Loads a log into memory. `run` yields regularly so that other work can run. */
export class Replay {
  readonly #fs: FileSystem;
  readonly #index = new LogIndex();
  readonly #state = new StoreMetadata();
  readonly #corruptionHandler = new CorruptionHandler();
  #quarantined: LogContents['quarantined'] = [];

  constructor(fs: FileSystem) {
    this.#fs = fs;
  }

  /** Estimated heap bytes of what has been loaded so far. */
  get indexBytes(): number {
    return this.#index.heapBytes;
  }

  /**
   * @param startsOver if true, sets the existing segments aside and starts an empty log. Used after
   *   corruption.
   * @throws CorruptionError; RumeurError `CONFIG_INVALID` if another version of Rumeur wrote the log
   */
  *run({ startsOver = false } = {}): Generator<undefined, ReplayResult, undefined> {
    const numbers = this.#listFileNumbers();
    const next = (numbers.at(-1) ?? 0) + 1;
    const segments = this.#listSegments();
    const newest = this.#findNewestCheckpoint(segments, startsOver);
    if (newest) checkFormat(newest.checkpoint);
    if (!startsOver) this.#checkClosed(numbers, newest?.segment ?? 0);
    const found = {
      index: this.#index,
      totals: new ReplayTotals(),
      state: this.#state,
      corruptionHandler: this.#corruptionHandler,
      next,
      isUntouched: false,
    };
    const isCopy = newest !== undefined && this.#isCopy(newest);
    if (newest === undefined || startsOver) {
      if (newest) yield* this.#recoverMetadata(newest.segment);
      const quarantined = startsOver ? this.#listSalvageable(segments, newest) : [];
      return { ...found, segments: [], quarantined, ids: newest?.checkpoint, isCopy };
    }
    const { checkpoint, segment } = newest;
    const liveSegments: [segment: number, length: number][] = [];
    this.#index.observer = found.totals;
    for (const [n, length] of checkpoint.segments) {
      yield* this.#replay(n, length);
      liveSegments.push([n, length]);
    }
    // No checkpoint records the length of the newest segment.
    const end = yield* this.#replay(segment, undefined);
    this.#index.observer = undefined;
    liveSegments.push([segment, end]);
    const isUntouched = this.#wasClosed(segment, end) && segment === numbers.at(-1) && !isCopy;
    const ids = { peer: checkpoint.peer, writerId: this.#state.writerId ?? checkpoint.writerId };
    return { ...found, segments: liveSegments, quarantined: this.#quarantined, ids, isUntouched, isCopy };
  }

  /**
   * Reads the newest checkpoint. If the files are a copy, it also reads their addresses and members.
   * @throws RumeurError `CONFIG_INVALID` if another version of Rumeur wrote the log
   */
  *inspect(): Generator<undefined, Pick<ReplayResult, 'ids' | 'state' | 'isCopy'>, undefined> {
    const newest = this.#findNewestCheckpoint(this.#listSegments(), true);
    if (newest) checkFormat(newest.checkpoint);
    const isCopy = newest !== undefined && this.#isCopy(newest);
    if (isCopy) yield* this.#recoverMetadata(newest.segment);
    return { ids: newest?.checkpoint, state: this.#state, isCopy };
  }

  #listSegments(): number[] {
    const names = this.#fs.list();
    return this.#listFileNumbers().filter((n) => names.includes(segmentFileName(n)));
  }

  /** Returns the distinct numbers of the segments and close markers, in ascending order. */
  #listFileNumbers(): number[] {
    const names = this.#fs.list();
    const numbers = names.map(parseSegmentNumber).filter((n) => n !== undefined);
    return [...new Set(numbers)].sort((a, b) => a - b);
  }

  /**
   * Reads a corrupt log and recovers the addresses, members and bucket policies that are still readable.
   * Discards the version vectors, because they may list writes that are now lost (rule "restart empty" in
   * docs/internals/replication.md).
   */
  *#recoverMetadata(segment: number): Generator<undefined, void> {
    const reader = new RecordReader(this.#fs, segmentFileName(segment));
    for (const { record } of reader.all(Infinity, 'headers')) {
      if (record) this.#applyMetadata(record);
      yield;
    }
    const former = [...this.#state.buckets];
    this.#state.buckets.clear();
    for (const [name, { policy, raftLog, copy }] of former) {
      const bucket = this.#state.bucket(name);
      bucket.policy = policy;
      // The copy has lost its writes, so it must catch up again before it serves clients.
      bucket.copy = copy?.state === 'complete' ? { ...copy, state: 'joining' } : copy;
      // Discard the Raft term and vote too, because the latest vote may be in the unreadable part of the log.
      bucket.raftLog = raftLog && {
        hardState: { ...EMPTY_HARD_STATE, bootstrapConfig: raftLog.hardState.bootstrapConfig },
        uncommitted: [],
      };
    }
  }

  /**
   * Lists the segments of a corrupt log that still exist, including any left over from earlier corruption.
   */
  #listSalvageable(
    segments: readonly number[],
    newest: { segment: number; checkpoint: Checkpoint } | undefined,
  ): LogContents['quarantined'] {
    const former = newest?.checkpoint.segments ?? [];
    const later = segments.filter((n) => newest === undefined || n >= newest.segment);
    const laterWithSizes = later.map((n) => {
      const { size } = this.#fs.identify(segmentFileName(n));
      return [n, size] as const;
    });
    const all = [...this.#quarantined, ...former, ...laterWithSizes];
    return all.filter(([n]) => segments.includes(n));
  }

  /** Finds the newest intact checkpoint, which lists the live segments. */
  #findNewestCheckpoint(
    segments: readonly number[],
    startsOver: boolean,
  ): { segment: number; checkpoint: Checkpoint } | undefined {
    for (const segment of [...segments].reverse()) {
      const reader = new RecordReader(this.#fs, segmentFileName(segment));
      const record = reader.read(0, 'headers');
      if (record?.kind === 'checkpoint') return { segment, checkpoint: record.metadata };
      if (!startsOver && this.#isFlushedBeyond(reader, 0)) {
        throw missingCheckpointError(segmentFileName(segment));
      }
    }
    return undefined;
  }

  /**
   * Throws if a cleanly closed segment is missing or unreadable. Its close marker proves that the segment was
   * flushed, so this can only be corruption.
   * @param newest the newest segment with an intact checkpoint
   */
  #checkClosed(numbers: readonly number[], newest: number): void {
    const names = this.#fs.list();
    const lost = numbers.find((n) => n > newest && names.includes(closeMarkerFileName(n)));
    if (lost === undefined) return;
    const name = segmentFileName(lost);
    if (names.includes(name)) throw missingCheckpointError(name);
    throw new CorruptionError(`${name} is missing`, name);
  }

  /**
   * Replays one segment, and returns its valid length.
   * @param length the segment's length according to a later checkpoint, or `undefined` for the newest segment
   */
  *#replay(segment: number, length: number | undefined): Generator<undefined, number, undefined> {
    const name = segmentFileName(segment);
    let reader = new RecordReader(this.#fs, name);
    const size = this.#fs.list().includes(name) ? this.#fs.identify(name).size : 0;
    const end = length ?? size;
    if (size < end) throw new CorruptionError(`${name} is truncated`, name, size);
    // Only the newest segment can end with a write that a crash left incomplete.
    const isNewest = length === undefined;
    const verification = isNewest ? 'values' : 'headers';
    const source = new SegmentFrameSource(this.#fs, segment, this.#corruptionHandler);
    let yieldAt = BYTES_PER_YIELD;
    let at = 0;
    while (at < end) {
      let record = reader.read(at, verification);
      if (record === undefined && isNewest) {
        if (!this.#isFlushedBeyond(reader, at)) break;
        // During a read-only replay, the running peer may have replaced its preallocated zeros.
        reader = new RecordReader(this.#fs, name);
        record = reader.read(at, verification);
      }
      if (record === undefined) throw new CorruptionError(`${name} is corrupt at byte ${at}`, name, at);
      // The checkpoint of the newest segment replaces the metadata of all older segments.
      if (isNewest) this.#applyMetadata(record);
      this.#applyWrites(record, segment, source);
      at += record.length;
      if (at < yieldAt) continue;
      yieldAt = at + BYTES_PER_YIELD;
      yield;
    }
    return at;
  }

  /** Applies what a checkpoint omits: the writes and the removal histories. */
  #applyWrites(record: LogRecord, segment: number, source: SegmentFrameSource): void {
    if (record.kind === 'checkpoint') return;
    for (const row of record.metadata.copyStates ?? []) {
      if (wipesBucket(row)) this.#state.removals.delete(row.bucket);
    }
    applyChange(this.#index, segment, record.frames, record.metadata);
    for (const change of record.metadata.removalChanges ?? []) {
      this.#state.removals.apply(decodeRemovals(change), segment);
    }
    unloadFrames(record, source);
  }

  /** Applies everything in a record except its writes. */
  #applyMetadata(record: LogRecord): void {
    if (record.kind === 'checkpoint') {
      this.#quarantined = record.metadata.quarantined ?? [];
      this.#state.reset(record.metadata);
      return;
    }
    const { metadata, frames } = record;
    if (metadata.restored === true) this.#quarantined = [];
    if (metadata.copyStates) this.#state.putCopies(metadata.copyStates);
    if (metadata.copies !== true) {
      for (const frame of frames) this.#state.cover(frame);
    }
    this.#state.replay(metadata);
  }

  /**
   * Whether a later record proves that the data at this offset was flushed. If the data was flushed, a bad
   * record at this offset is corruption, rather than an incomplete write caused by a crash.
   */
  #isFlushedBeyond(reader: RecordReader, at: number): boolean {
    for (let next = reader.next(at); next !== undefined; next = reader.next(next)) {
      const record = reader.read(next, 'headers');
      if (record !== undefined && record.flushedLength > at) return true;
    }
    return false;
  }

  #isCopy({ segment, checkpoint }: { segment: number; checkpoint: Checkpoint }): boolean {
    if (!isSameInode(checkpoint.inode, this.#fs.identify(segmentFileName(segment)).inode)) return true;
    const markers = this.#fs.list().filter((name) => name.startsWith(INODE_MARKER_PREFIX));
    return markers.some((name) => {
      const recorded = name.slice(INODE_MARKER_PREFIX.length);
      return !isSameInode(recorded, this.#fs.identify(name).inode);
    });
  }

  #wasClosed(segment: number, end: number): boolean {
    const closed = this.#readCloseMarker(segment);
    if (closed === undefined) return false;
    // Check the file size before the file identity. A truncated file must be reported as corrupt, even if its
    // identity shows that it was copied.
    const name = segmentFileName(segment);
    if (end !== closed.size) {
      throw new CorruptionError(`${name} was closed cleanly but is truncated`, name, end);
    }
    const found = this.#fs.identify(name);
    return isSameInode(closed.inode, found.inode) && closed.changed === found.changed;
  }

  /**
   * Returns the segment's file identity as recorded at a clean shutdown, or `undefined` if there is no
   * readable close marker.
   */
  #readCloseMarker(segment: number): FileIdentity | undefined {
    const name = closeMarkerFileName(segment);
    if (!this.#fs.list().includes(name)) return undefined;
    try {
      const marker = this.#fs.read(name, 0, MAX_CLOSE_MARKER_BYTES);
      return JSON.parse(marker.toString()) as FileIdentity;
    } catch (error) {
      if (error instanceof SyntaxError) return undefined;
      throw error;
    }
  }
}

const missingCheckpointError = (name: string): CorruptionError =>
  new CorruptionError(`${name} has no valid checkpoint record`, name);

/**
 * Replay yields each time it has read this many bytes of the log. Indexing those bytes may need four times as
 * much heap memory.
 */
const BYTES_PER_YIELD = 2 ** 17;
const MAX_CLOSE_MARKER_BYTES = 1024;

/**
 * Rejects a log in another format. Must run before any frame is read, because frames in another format would
 * fail their checksums and look corrupt.
 */
function checkFormat({ format }: Checkpoint): void {
  if (format >= OLDEST_LOG_FORMAT && format <= LOG_FORMAT) return;
  throw new RumeurError(
    'CONFIG_INVALID',
    `the data directory has format ${format}, but this version of Rumeur reads only formats ${OLDEST_LOG_FORMAT} to ${LOG_FORMAT}`,
    {
      hint:
        format > LOG_FORMAT
          ? 'nothing was changed: run the newer version that wrote it, or see "Roll back" in docs/guides/deploy.md'
          : 'nothing was changed: take a backup with the version that wrote it, and start with --restore-from and an empty data directory',
    },
  );
}
