import type { Buffer } from 'node:buffer';
import type { Frame } from '../../protocol/frame/frame.ts';
import { isDiskFullError, ShortWriteError } from '../disk-errors.ts';
import type { ChangeMetadata, Checkpoint } from '../metadata/metadata-records.ts';
import type { CorruptionHandler } from './corruption-error.ts';
import type { IoCallback, FileSystem } from './file-system.ts';
import type { LogContents } from './replay.ts';
import { encodeHeader, sealHeader } from './record-codec.ts';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
  SegmentFrameSource,
} from './segment-frame-source.ts';

/** A checkpoint without the fields that are only known when it is written. */
export type DraftCheckpoint = Omit<Checkpoint, 'inode' | 'segments' | 'quarantined'>;

type QueueItem =
  | {
      readonly kind: 'change';
      readonly header: Buffer;
      readonly frames: readonly Frame[];
      /** Whether this record marks the recovery from a corrupt log as complete. */
      readonly endsRecovery: boolean;
    }
  | { readonly kind: 'checkpoint'; readonly segment: number; readonly checkpoint: DraftCheckpoint }
  /**
   * Drops a segment from the list of live segments. All current writes of that segment have already been
   * copied by records earlier in the queue.
   */
  | { readonly kind: 'retired'; readonly segment: number };

/** A caller that waits until the first `upTo` items are written, or flushed. */
interface Waiter {
  readonly upTo: number;
  readonly needsFlush: boolean;
  readonly done: () => void;
}

/** Reads may be in progress, so `releaseFiles` closes a deleted file only after this many calls. */
const GRACE_CALLS = 3;

const ALWAYS_UNRELIABLE = (): boolean => true;
const NEVER_UNRELIABLE = (): boolean => false;

/**
 * @param isUnreliable true if the content on disk is now unknown. The log must then not be continued when the
 *   store is reopened.
 */
export type OnWriteFailed = (error: unknown, isUnreliable: boolean) => void;

/**
 * Performs all writes to the log. Queued records are written in order, several at a time. Nothing is written
 * during a flush, so the flushed length of the file is always known exactly when a record is written. Each
 * record stores that length. See docs/internals/storage.md.
 */
export class LogWriter {
  readonly #fs: FileSystem;
  readonly #corruptionHandler: CorruptionHandler;
  readonly #index: LogContents['index'];
  readonly #maxWaitingBytes: number;
  readonly #onFailed: OnWriteFailed;
  /** The live segments with their lengths, oldest first. The last is the active segment. */
  readonly segments: Map<number, number>;
  /** The active segment. */
  current: number;
  quarantined: LogContents['quarantined'];
  /** The lengths of the segments that are no longer live, but whose files still exist. */
  readonly #retired = new Map<number, number>();
  /** The segments that a flushed checkpoint omits, and that only a snapshot keeps on disk. */
  #pinned: readonly number[] = [];
  /** The calls of `releaseFiles` since a file was last deleted. */
  #callsSinceRemoval = 0;
  #writtenAtLastRelease = 0;
  #queue: QueueItem[] = [];
  #waitingBytes = 0;
  #busy = false;
  #ended = false;
  /**
   * Nothing is appended until the directory has been flushed. Before that flush, a power loss could remove a
   * newly created file. The file may have been created by this process, or by an earlier process that was
   * killed.
   */
  #isDirectoryFlushed = false;
  /** How many bytes of the active segment have been written, and how many have been flushed. */
  #writtenBytes = 0;
  #flushedBytes = 0;
  /** The number of items queued, written and flushed so far. */
  #queued = 0;
  #writtenUpTo = 0;
  #flushedUpTo = 0;
  #waiters: Waiter[] = [];

  constructor(
    fs: FileSystem,
    {
      segments,
      quarantined,
      corruptionHandler,
      index,
    }: Pick<LogContents, 'segments' | 'quarantined' | 'corruptionHandler' | 'index'>,
    maxWaitingBytes: number,
    onFailed: OnWriteFailed,
  ) {
    this.#maxWaitingBytes = maxWaitingBytes;
    this.#fs = fs;
    this.#index = index;
    this.segments = new Map(segments);
    this.current = segments.at(-1)?.[0] ?? 0;
    this.#writtenBytes = this.segments.get(this.current) ?? 0;
    this.quarantined = quarantined;
    this.#corruptionHandler = corruptionHandler;
    this.#onFailed = onFailed;
  }

  /** Bytes that are queued but not yet written. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  get retiredBytes(): number {
    let sum = 0;
    for (const length of this.#retired.values()) sum += length;
    return sum;
  }

  /** Queues a change record, and returns its size in bytes. */
  change(frames: readonly Frame[], metadata: ChangeMetadata): number {
    const header = encodeHeader({ kind: 'change', metadata, frames });
    const bytes = frames.reduce((sum, { length }) => sum + length, header.length);
    this.#add({ kind: 'change', header, frames, endsRecovery: metadata.restored === true });
    this.#waitingBytes += bytes;
    if (this.#waitingBytes > this.#maxWaitingBytes) this.#run();
    return bytes;
  }

  begin(segment: number, checkpoint: DraftCheckpoint): void {
    this.#add({ kind: 'checkpoint', segment, checkpoint });
  }

  retire(segment: number): void {
    this.#add({ kind: 'retired', segment });
  }

  #add(item: QueueItem): void {
    this.#queue.push(item);
    this.#queued++;
  }

  /** Calls `done` when everything queued so far is written to the operating system, or flushed to disk. */
  when(state: 'written' | 'flushed', done: () => void): void {
    this.#waiters.push({ upTo: this.#queued, needsFlush: state === 'flushed', done });
    // Defer the write, so that other commits in the same tick are written together with this commit.
    // With nothing to write, wait for a later turn, so that a caller in a loop cannot block the event loop.
    const isUrgent = this.#queue.length > 0;
    if (!this.#busy) this.#fs.defer(this.#run, isUrgent);
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Stops writing. Pending callbacks are never called. */
  end(): void {
    this.#ended = true;
  }

  readonly #run = (): void => {
    if (this.#busy || this.#ended) return;
    const done = this.#takeDone();
    try {
      this.#startNextOperation();
    } catch (error) {
      this.#fail(error, { isUnreliable: false });
    }
    // Notify last, because the callbacks may queue more work.
    this.#notify(done);
  };

  #notify(waiters: readonly Waiter[]): void {
    if (this.#ended) return;
    for (const waiter of waiters) waiter.done();
  }

  #startNextOperation(): void {
    const isNeeded = this.#waiters.length > 0 || this.#waitingBytes > this.#maxWaitingBytes;
    if (!isNeeded) return;
    const [first] = this.#queue;
    if (!this.#isDirectoryFlushed) this.#flushDirectory();
    else if (first === undefined || this.#mustFlushBefore(first)) this.#flush();
    else if (first.kind === 'checkpoint') this.#begin(first.segment, first.checkpoint);
    else this.#write();
  }

  #mustFlushBefore(item: QueueItem): boolean {
    // A caller's records are written, so it only waits for the flush.
    if (this.#waiters.some(({ upTo, needsFlush }) => needsFlush && upTo <= this.#writtenUpTo)) return true;
    // A segment's checkpoint is flushed before any record follows it.
    if (this.#flushedBytes === 0 && this.#writtenBytes > 0) return true;
    // Flush the current segment before starting the next. Otherwise a crash could leave a gap in the log.
    return item.kind === 'checkpoint' && this.#flushedBytes !== this.#writtenBytes;
  }

  #takeDone(): readonly Waiter[] {
    const done: Waiter[] = [];
    const waiting: Waiter[] = [];
    for (const waiter of this.#waiters) {
      const reached = waiter.needsFlush ? this.#flushedUpTo : this.#writtenUpTo;
      if (waiter.upTo <= reached) done.push(waiter);
      else waiting.push(waiter);
    }
    this.#waiters = waiting;
    return done;
  }

  #write(): void {
    const nextCheckpoint = this.#queue.findIndex(({ kind }) => kind === 'checkpoint');
    const count = nextCheckpoint < 0 ? this.#queue.length : nextCheckpoint;
    const items = this.#queue.splice(0, count);
    const name = segmentFileName(this.current);
    const parts: Uint8Array[] = [];
    const locations: { frame: Frame; at: number }[] = [];
    let at = this.#writtenBytes;
    for (const item of items) {
      if (item.kind === 'retired') this.#markRetired(item.segment);
      if (item.kind !== 'change') continue;
      const { header } = item;
      if (item.endsRecovery) this.quarantined = [];
      parts.push(sealHeader(header, name, at, this.#flushedBytes));
      at += header.length;
      this.#waitingBytes -= header.length;
      for (const frame of item.frames) {
        parts.push(frame.bytes);
        locations.push({ frame, at });
        at += frame.length;
        this.#waitingBytes -= frame.length;
      }
    }
    const upTo = this.#writtenUpTo + items.length;
    // Each write has its own source, because a source reads ahead and would keep the zeros after its frames.
    const source = new SegmentFrameSource(this.#fs, this.current, this.#corruptionHandler);
    const isSynchronous = this.#canWriteSynchronously();
    const append = (done: IoCallback): void => {
      if (isSynchronous) this.#fs.appendAndFlush?.(name, parts, done);
      else this.#fs.append(name, parts, done);
    };
    const isUnreliable = (error: unknown): boolean =>
      isSynchronous && !this.#isRejectedByFullDisk(name, at, error);
    this.#perform(append, isUnreliable, () => {
      if (isSynchronous) {
        this.#flushedBytes = at;
        this.#flushedUpTo = upTo;
      }
      this.#writtenBytes = at;
      this.#writtenUpTo = upTo;
      this.segments.set(this.current, at);
      for (const location of locations) location.frame.unload(source, location.at);
    });
  }

  #markRetired(segment: number): void {
    this.#retired.set(segment, this.segments.get(segment) ?? 0);
    this.segments.delete(segment);
  }

  /**
   * A synchronous write flushes only its own bytes, so all earlier bytes must be flushed already. It is slower
   * than a plain write, so every waiter must need a flush.
   */
  #canWriteSynchronously(): boolean {
    if (this.#fs.appendAndFlush === undefined || this.#flushedBytes !== this.#writtenBytes) return false;
    return this.#waiters.length > 0 && this.#waiters.every(({ needsFlush }) => needsFlush);
  }

  /**
   * Whether a synchronous write failed for lack of space, and not while flushing. A flush can report a full
   * disk too, but the file then contains bytes that the system did not confirm.
   * @param end the offset at which the write would have ended
   */
  #isRejectedByFullDisk(name: string, end: number, error: unknown): boolean {
    if (!isDiskFullError(error)) return false;
    const appended = error instanceof ShortWriteError ? error.written : 0;
    const confirmed = this.#writtenBytes + appended;
    try {
      // The size of the file proves nothing, because it includes the preallocated zeros.
      const unconfirmed = this.#fs.read(name, confirmed, end - confirmed);
      return unconfirmed.every((byte) => byte === 0);
    } catch {
      return false;
    }
  }

  #flush(): void {
    const length = this.#writtenBytes;
    const upTo = this.#writtenUpTo;
    this.#perform(
      (done) => this.#fs.flush(segmentFileName(this.current), done),
      ALWAYS_UNRELIABLE,
      () => {
        const isFirst = this.#flushedBytes === 0;
        this.#flushedBytes = length;
        this.#flushedUpTo = upTo;
        // The checkpoint is now on disk, so any segment that is not listed in the checkpoint can be deleted.
        // A checkpoint is always the first item. Until it is written, the segment is the previous run's.
        const hasWrittenCheckpoint = upTo > 0;
        if (isFirst && hasWrittenCheckpoint) this.#removeObsoleteFiles();
      },
    );
  }

  #flushDirectory(): void {
    this.#perform(
      (done) => this.#fs.flushDirectory(done),
      ALWAYS_UNRELIABLE,
      () => {
        this.#isDirectoryFlushed = true;
      },
    );
  }

  #begin(segment: number, draft: DraftCheckpoint): void {
    const name = segmentFileName(segment);
    this.#fs.create(name);
    const checkpoint: Checkpoint = {
      ...draft,
      inode: this.#fs.identify(name).inode,
      segments: [...this.segments],
      ...(this.quarantined.length === 0 ? {} : { quarantined: this.quarantined }),
    };
    const header = encodeHeader({ kind: 'checkpoint', metadata: checkpoint });
    // The file is empty, so both the offset and the flushed length are 0.
    sealHeader(header, name, 0, 0);
    this.#perform(
      (done) => this.#fs.append(name, [header], done),
      NEVER_UNRELIABLE,
      () => {
        this.#queue.shift();
        this.#writtenUpTo++;
        this.#writtenBytes = header.length;
        this.#flushedBytes = 0;
        this.#isDirectoryFlushed = false;
        this.segments.set(segment, header.length);
        this.current = segment;
      },
    );
  }

  /** Deletes all close markers, and the segments that are not live, quarantined or pinned by a snapshot. */
  #removeObsoleteFiles(): void {
    this.#pinned = [...this.#retired.keys()].filter((segment) => this.#index.isPinned(segment));
    const isObsolete = (name: string): boolean => {
      const number = parseSegmentNumber(name);
      if (number === undefined) return false;
      if (name === closeMarkerFileName(number)) return true;
      if (this.segments.has(number)) return false;
      if (this.#index.isPinned(number)) return false;
      return !this.quarantined.some(([segment]) => segment === number);
    };
    const obsolete = this.#fs.list().filter(isObsolete);
    if (obsolete.length > 0) this.#remove(obsolete);
  }

  #remove(names: readonly string[]): void {
    this.#fs.remove(names);
    this.#callsSinceRemoval = 0;
    for (const segment of this.#retired.keys()) {
      if (names.includes(segmentFileName(segment))) this.#retired.delete(segment);
    }
  }

  /** Deletes the files that snapshots no longer need. Closes deleted files, which use space while they are open. */
  releaseFiles(): void {
    // A commit that waits for a stalled disk may still read the entries that it replaced.
    const isStalled = this.#busy && this.#writtenUpTo === this.#writtenAtLastRelease;
    this.#writtenAtLastRelease = this.#writtenUpTo;
    if (isStalled) return;
    const unpinned = this.#pinned.filter((segment) => !this.#index.isPinned(segment));
    this.#pinned = this.#pinned.filter((segment) => !unpinned.includes(segment));
    this.#callsSinceRemoval++;
    try {
      if (unpinned.length > 0) this.#remove(unpinned.map(segmentFileName));
      else if (this.#callsSinceRemoval === GRACE_CALLS) this.#fs.remove([]);
    } catch (error) {
      this.#fail(error, { isUnreliable: false });
    }
  }

  /** @param isUnreliable whether this error of the operation leaves the content on disk unknown */
  #perform(
    operation: (done: IoCallback) => void,
    isUnreliable: (error: unknown) => boolean,
    onSuccess: () => unknown,
  ): void {
    this.#busy = true;
    operation((error) => {
      if (this.#ended) return;
      this.#busy = false;
      if (error !== undefined && error !== null) {
        this.#fail(error, { isUnreliable: isUnreliable(error) });
        return;
      }
      try {
        onSuccess();
      } catch (thrown) {
        this.#fail(thrown, { isUnreliable: false });
        return;
      }
      this.#run();
    });
  }

  #fail(error: unknown, { isUnreliable }: { isUnreliable: boolean }): void {
    this.end();
    this.#onFailed(error, isUnreliable);
  }
}
