import { ShortWriteError } from '../../../../src/storage/disk-errors.ts';
import type { IoCallback, FileIdentity } from '../../../../src/storage/log/file-system.ts';
import type { DiskFile } from '../disk.ts';
import { FaultyFileSystem } from '../faulty-file-system.ts';

/**
 * Makes each flush persist only the data that existed when the previous flush started. This simulates a log
 * that wrongly confirms writes made during a flush.
 */
export class LaggingFlush extends FaultyFileSystem {
  readonly #former = new Map<DiskFile, number>();

  override flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    const former = this.#former.get(file) ?? 0;
    this.#former.set(file, file.size);
    super.flush(name, (error) => {
      file.flushed = Math.min(file.flushed, former);
      done(error);
    });
  }
}

/** Undoes the last flush of a segment when the next segment is created. */
export class UnsealedSegments extends FaultyFileSystem {
  #undo = (): void => undefined;

  override flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    const { flushed } = file;
    super.flush(name, (error) => {
      this.#undo = () => (file.flushed = flushed);
      done(error);
    });
  }

  override create(name: string): void {
    this.#undo();
    this.#undo = () => undefined;
    super.create(name);
  }

  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.#undo = () => undefined;
    super.append(name, parts, done);
  }

  override appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.#undo = () => undefined;
    super.appendAndFlush(name, parts, done);
  }
}

/**
 * Undoes a flush if a synchronous write follows it. This simulates a log that relies on the synchronous write
 * to flush the earlier bytes.
 */
export class UnflushedBeforeSynchronousWrite extends FaultyFileSystem {
  readonly #flushedBefore = new Map<DiskFile, number>();

  override flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    if (file.flushed > 0) this.#flushedBefore.set(file, file.flushed);
    super.flush(name, done);
  }

  override appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.file(name);
    file.flushed = this.#flushedBefore.get(file) ?? file.flushed;
    this.#flushedBefore.delete(file);
    super.appendAndFlush(name, parts, done);
  }
}

/** Reports a synchronous write whose flush failed as a short write on a full disk. */
export class FailedFlushAsFullDisk extends FaultyFileSystem {
  override appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.file(name);
    const start = file.size;
    super.appendAndFlush(name, parts, (error) => {
      if (error === undefined) done();
      else done(new ShortWriteError(file.size - start, Infinity));
    });
  }
}

export class NoDirectoryFlush extends FaultyFileSystem {
  override flushDirectory(done: IoCallback): void {
    this.defer(done);
  }
}

/** Hides the error of a short write. */
export class ShortWritesIgnored extends FaultyFileSystem {
  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    super.append(name, parts, () => done());
  }
}

/** Retries a failed flush and reports success. */
export class RetriedFlush extends FaultyFileSystem {
  override flush(name: string, done: IoCallback): void {
    super.flush(name, (error) => {
      if (error === null) done();
      else this.flush(name, done);
    });
  }
}

/** Skips flushes of files that an earlier process wrote. */
export class NoFlushAfterReplay extends FaultyFileSystem {
  readonly #own = new Set<string>();

  override create(name: string): void {
    this.#own.add(name);
    super.create(name);
  }

  override flush(name: string, done: IoCallback): void {
    if (this.#own.has(name)) super.flush(name, done);
    else this.defer(done);
  }

  override flushDirectory(done: IoCallback): void {
    if (this.#own.size > 0) super.flushDirectory(done);
    else this.defer(done);
  }
}

/** Identifies files only by inode and size, and ignores their change times. */
export class NoChangeTimes extends FaultyFileSystem {
  override identify(name: string): FileIdentity {
    return { ...super.identify(name), changed: '0' };
  }
}

/** Lets a mutant's patch list the segments in the directory. */
export class SegmentListing extends FaultyFileSystem {
  /** Lists the segments that the current simulated process sees. */
  static logs: () => readonly (readonly [number: number, size: number])[] = () => [];

  constructor(...args: ConstructorParameters<typeof FaultyFileSystem>) {
    super(...args);
    SegmentListing.logs = () => this.logs;
  }

  get logs(): (readonly [number: number, size: number])[] {
    const names = [...this.disk.names].filter(([name]) => name.endsWith('.log'));
    return names.map(([name, { size }]) => [parseInt(name), size] as const).sort(([a], [b]) => a - b);
  }
}
