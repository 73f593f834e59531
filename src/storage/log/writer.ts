import type { Buffer } from 'node:buffer';
import type { Frame } from '../../protocol/frame/frame.js';
import { isDiskFullError, ShortWriteError } from '../disk-errors.js';
import type { ChangeMetadata, Checkpoint } from '../metadata/metadata-records.js';
import type { CorruptionHandler } from './corruption-error.js';
import type { IoCallback, FileSystem } from './file-system.js';
import type { LogContents } from './replay.js';
import { encodeHeader, sealHeader } from './record-codec.js';
import {
  closeMarkerFileName,
  segmentFileName,
  parseSegmentNumber,
  SegmentFrameSource,
} from './segment-frame-source.js';

/** A checkpoint without the fields that are only known when it is written. */
export type DraftCheckpoint = Omit<Checkpoint, 'inode' | 'segments' | 'quarantined'>;

type QueueItem =
  | {
      readonly kind: 'change';
      readonly header: Buffer;
      readonly frames: readonly Frame[];
      /** Whether this record marks the recovery from a corrupt log as complete. */
      readonly restores: boolean;
    }
  | { readonly kind: 'checkpoint'; readonly segment: number; readonly checkpoint: DraftCheckpoint }
  /**
   * Drops a segment from the list of live segments. All current writes of that segment have already been
   * copied by records earlier in the queue.
   */
  | { readonly kind: 'retired'; readonly segment: number };

/**
 * @param isUnreliable true if the content on disk is now unknown. The log must then not be continued when the
 *   store is reopened.
 */
export type OnWriteFailed = (error: unknown, isUnreliable: boolean) => void;

/**
 * Performs all writes to the log. Queued records are written in order, several at a time. Nothing is written
 * during a flush, so the flushed length of the file is always known exactly when a record is written. Each
 * record stores that length. See docs/internals/log-format.md.
 */
export class LogWriter {
  readonly #fs: FileSystem;
  readonly #corruptionHandler: CorruptionHandler;
  readonly #index: LogContents['index'];
  readonly #maxWaitingBytes: number;
  readonly #onFailed: OnWriteFailed;
  /** The live segments with their lengths, oldest first. The last is the active segment. */
  readonly segments: Map<number, number>;
  quarantined: LogContents['quarantined'];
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
  #written = 0;
  #flushed = 0;
  /** The number of items queued, written and flushed so far. */
  #queued = 0;
  #writtenUpTo = 0;
  #flushedUpTo = 0;
  #waiters: { upTo: number; isFlushed: boolean; done: () => void }[] = [];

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
    this.#written = this.segments.get(this.current) ?? 0;
    this.quarantined = quarantined;
    this.#corruptionHandler = corruptionHandler;
    this.#onFailed = onFailed;
  }

  /** Bytes that are queued but not yet written. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** Queues a change record, and returns its size in bytes. */
  change(frames: readonly Frame[], metadata: ChangeMetadata): number {
    const header = encodeHeader({ kind: 'change', metadata, frames });
    const bytes = frames.reduce((sum, { length }) => sum + length, header.length);
    this.#add({ kind: 'change', header, frames, restores: metadata.restored === true });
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
    this.#waiters.push({ upTo: this.#queued, isFlushed: state === 'flushed', done });
    // Defer the write, so that other commits in the same tick are written together with this commit.
    // With nothing to write, wait for a later turn, so that a caller in a loop cannot block the event loop.
    if (!this.#busy) this.#fs.defer(() => this.#run(), this.#queue.length > 0);
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Stops writing. Pending callbacks are never called. */
  end(): void {
    this.#ended = true;
  }

  #run(): void {
    if (this.#busy || this.#ended) return;
    const done = this.#takeDone();
    try {
      this.#startNextOperation();
    } catch (error) {
      this.#fail(error, false);
    }
    // Notify last, because the callbacks may queue more work.
    this.#notify(done);
  }

  #notify(done: readonly { done: () => void }[]): void {
    if (!this.#ended) {
      for (const one of done) one.done();
    }
  }

  #startNextOperation(): void {
    const isNeeded = this.#waiters.length > 0 || this.#waitingBytes > this.#maxWaitingBytes;
    if (!isNeeded) return;
    const [first] = this.#queue;
    const isAwaited = this.#waiters.some(({ upTo, isFlushed }) => isFlushed && upTo <= this.#writtenUpTo);
    const isNew = this.#flushed === 0 && this.#written > 0;
    // Flush the current segment before starting the next. Otherwise a crash could leave a gap in the log.
    const isSealed = first?.kind !== 'checkpoint' || this.#flushed === this.#written;
    if (!this.#isDirectoryFlushed) this.#flushDirectory();
    else if (first === undefined || isAwaited || isNew || !isSealed) this.#flush();
    else if (first.kind === 'checkpoint') this.#begin(first.segment, first.checkpoint);
    else this.#write();
  }

  #takeDone(): readonly { done: () => void }[] {
    const isDone = ({ upTo, isFlushed }: { upTo: number; isFlushed: boolean }): boolean =>
      upTo <= (isFlushed ? this.#flushedUpTo : this.#writtenUpTo);
    const done = this.#waiters.filter(isDone);
    if (done.length > 0) this.#waiters = this.#waiters.filter((one) => !isDone(one));
    return done;
  }

  /** The active segment. */
  get current(): number {
    return [...this.segments.keys()].at(-1) ?? 0;
  }

  #write(): void {
    const end = this.#queue.findIndex(({ kind }) => kind === 'checkpoint');
    const items = this.#queue.splice(0, end < 0 ? this.#queue.length : end);
    const name = segmentFileName(this.current);
    const parts: Uint8Array[] = [];
    const locations: { frame: Frame; at: number }[] = [];
    let at = this.#written;
    for (const item of items) {
      if (item.kind === 'retired') this.segments.delete(item.segment);
      if (item.kind !== 'change') continue;
      const { header } = item;
      if (item.restores) this.quarantined = [];
      parts.push(sealHeader(header, name, at, this.#flushed));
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
    const source = new SegmentFrameSource(this.#fs, this.current, this.#corruptionHandler);
    const isSynchronous = this.#canWriteSynchronously();
    this.#perform(
      (done) =>
        isSynchronous ? this.#fs.appendAndFlush?.(name, parts, done) : this.#fs.append(name, parts, done),
      (error) => isSynchronous && !this.#isRejectedByFullDisk(name, error),
      () => {
        if (isSynchronous) {
          this.#flushed = at;
          this.#flushedUpTo = upTo;
        }
        this.#written = at;
        this.#writtenUpTo = upTo;
        this.segments.set(this.current, at);
        for (const one of locations) one.frame.unload(source, one.at);
      },
    );
  }

  /**
   * A synchronous write flushes only its own bytes, so all earlier bytes must be flushed already. It is slower
   * than a plain write, so every waiter must need a flush.
   */
  #canWriteSynchronously(): boolean {
    if (this.#fs.appendAndFlush === undefined || this.#flushed !== this.#written) return false;
    return this.#waiters.length > 0 && this.#waiters.every(({ isFlushed }) => isFlushed);
  }

  /**
   * Whether a synchronous write failed for lack of space, and not while flushing. A flush can report a full
   * disk too, but the file then contains bytes that the system did not confirm.
   */
  #isRejectedByFullDisk(name: string, error: unknown): boolean {
    const confirmed = this.#written + (error instanceof ShortWriteError ? error.written : 0);
    try {
      return isDiskFullError(error) && this.#fs.identify(name).size === confirmed;
    } catch {
      return false;
    }
  }

  #flush(): void {
    const length = this.#written;
    const upTo = this.#writtenUpTo;
    this.#perform(
      (done) => this.#fs.flush(segmentFileName(this.current), done),
      () => true,
      () => {
        const isFirst = this.#flushed === 0;
        this.#flushed = length;
        this.#flushedUpTo = upTo;
        // The checkpoint is now on disk, so any segment that is not listed in the checkpoint can be deleted.
        if (isFirst && upTo > 0) this.#removeObsoleteFiles();
      },
    );
  }

  #flushDirectory(): void {
    this.#perform(
      (done) => this.#fs.flushDirectory(done),
      () => true,
      () => (this.#isDirectoryFlushed = true),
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
    const header = sealHeader(encodeHeader({ kind: 'checkpoint', metadata: checkpoint }), name, 0, 0);
    this.#perform(
      (done) => this.#fs.append(name, [header], done),
      () => false,
      () => {
        this.#queue.shift();
        this.#writtenUpTo++;
        this.#written = header.length;
        this.#flushed = 0;
        this.#isDirectoryFlushed = false;
        this.segments.set(segment, header.length);
      },
    );
  }

  /** Deletes all close markers, and the segments that are not live, quarantined or pinned by a snapshot. */
  #removeObsoleteFiles(): void {
    const isObsolete = (name: string): boolean => {
      const number = parseSegmentNumber(name);
      if (number === undefined) return false;
      return (
        name === closeMarkerFileName(number) ||
        !(
          this.segments.has(number) ||
          this.#index.isPinned(number) ||
          this.quarantined.some(([n]) => n === number)
        )
      );
    };
    const obsolete = this.#fs.list().filter(isObsolete);
    if (obsolete.length > 0) this.#fs.remove(obsolete);
  }

  #perform(
    operation: (done: IoCallback) => void,
    isUnreliable: (error: unknown) => boolean,
    then: () => unknown,
  ): void {
    this.#busy = true;
    operation((error) => {
      if (this.#ended) return;
      this.#busy = false;
      if (error !== undefined && error !== null) return this.#fail(error, isUnreliable(error));
      try {
        then();
      } catch (thrown) {
        return this.#fail(thrown, false);
      }
      this.#run();
    });
  }

  #fail(error: unknown, isUnreliable: boolean): void {
    this.end();
    this.#onFailed(error, isUnreliable);
  }
}
