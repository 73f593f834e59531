import { Buffer } from 'node:buffer';
import type { Random } from '../../../src/model/base/random.ts';
import { ShortWriteError } from '../../../src/storage/disk-errors.ts';
import {
  type IoCallback,
  FileRemovedError,
  type FileSystem,
  type FileIdentity,
} from '../../../src/storage/log/file-system.ts';
import type { Disk, DiskFile } from './disk.ts';

/** Imitates an error thrown by `node:fs`. */
export class SystemError extends Error {
  readonly code: string;

  constructor(code: string, what: string) {
    super(`${code}: ${what}`);
    this.code = code;
  }
}

/** Synchronous writes are a small share of all operations, so they fail this many times more often. */
const SYNCHRONOUS_FAILURE_WEIGHT = 10;

interface PendingIo {
  readonly finish: () => void;
  /** Called instead of `finish` if the process crashes first. */
  readonly abandon?: () => void;
}

/** One process's view of the disk. Operations complete in random order, when the simulation calls `step`. */
export class FaultyFileSystem implements FileSystem {
  protected readonly disk: Disk;
  protected readonly random: Random;
  /** Probability (0 to 1) that an operation fails. */
  readonly #failureRate: number;
  readonly #pending: PendingIo[] = [];
  readonly #deferred: (() => void)[] = [];
  #removed = new Map<string, DiskFile>();

  constructor(disk: Disk, random: Random, failureRate: number) {
    this.disk = disk;
    this.random = random;
    this.#failureRate = failureRate;
  }

  /** Completes a random pending operation. Returns false if there is none. */
  step(): boolean {
    const all = this.#pending.length + this.#deferred.length;
    if (all === 0) return false;
    const chosen = this.random.integer(0, all - 1);
    if (chosen < this.#pending.length) {
      const [operation] = this.#pending.splice(chosen, 1);
      operation?.finish();
    } else {
      const callback = this.#deferred.shift();
      callback?.();
    }
    return true;
  }

  /** Abandons all pending operations, because the process has ended or released the files. */
  end(): void {
    for (const { abandon } of this.#pending.splice(0)) abandon?.();
    this.#deferred.length = 0;
  }

  protected fails(weight = 1): boolean {
    return this.#failureRate > 0 && this.random.float() < weight * this.#failureRate;
  }

  #mayThrow(what: string): void {
    if (!this.fails()) return;
    throw this.random.float() < 0.5 ? new SystemError('EMFILE', what) : new SystemError('EIO', what);
  }

  list(): readonly string[] {
    this.#mayThrow('readdir');
    return [...this.disk.names.keys()].reverse();
  }

  identify(name: string): FileIdentity {
    this.#mayThrow('stat');
    const { inode, size, changed } = this.file(name);
    return { inode: String(inode), size, changed: String(changed) };
  }

  read(name: string, at: number, length: number): Buffer {
    this.#mayThrow('read');
    return Buffer.from(this.file(name).bytes.subarray(at, at + length));
  }

  create(name: string): void {
    if (this.disk.names.has(name)) throw new SystemError('EEXIST', name);
    this.#mayThrow('open');
    this.disk.create(name);
  }

  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.file(name);
    const bytes = Buffer.concat(parts);
    const writePart = (maxBytes: number): void =>
      this.disk.append(file, bytes.subarray(0, this.random.integer(0, maxBytes)));
    this.#pending.push({
      finish: () => {
        if (bytes.length > 0 && this.fails()) {
          writePart(bytes.length - 1);
          done(new SystemError('ENOSPC', 'write'));
          return;
        }
        this.disk.append(file, bytes);
        done();
      },
      abandon: () => writePart(bytes.length),
    });
  }

  /**
   * Takes two steps, so that a crash can happen before, during or after the write and before its flush.
   * Either step can report a full disk.
   */
  appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.file(name);
    const bytes = Buffer.concat(parts);
    const start = file.size;
    const write = (length: number): void => this.disk.append(file, bytes.subarray(0, length));
    const flush = (): void => {
      const written = file.size - start;
      const isLost = written > 0 && this.fails(SYNCHRONOUS_FAILURE_WEIGHT);
      if (isLost) file.lost.push([start, file.size]);
      // Earlier bytes are not flushed.
      if (file.flushed >= start) file.flushed = file.size;
      if (isLost) {
        const code = this.random.float() < 0.5 ? 'EIO' : 'ENOSPC';
        done(new SystemError(code, 'write'));
      } else if (written === bytes.length) {
        done();
      } else if (written > 0) {
        done(new ShortWriteError(written, bytes.length));
      } else {
        done(new SystemError('ENOSPC', 'write'));
      }
    };
    this.#pending.push({
      finish: () => {
        const isShort = bytes.length > 0 && this.fails(SYNCHRONOUS_FAILURE_WEIGHT);
        write(isShort ? this.random.integer(0, bytes.length - 1) : bytes.length);
        this.#pending.push({ finish: flush });
      },
      abandon: () => write(this.random.integer(0, bytes.length)),
    });
  }

  flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    const { size } = file;
    this.#pending.push({
      finish: () => {
        const isLost = size > file.flushed && this.fails();
        if (isLost) file.lost.push([file.flushed, size]);
        file.flushed = Math.max(file.flushed, size);
        done(isLost ? new SystemError('EIO', 'fdatasync') : null);
      },
    });
  }

  flushDirectory(done: IoCallback): void {
    const finish = this.disk.flushDirectory();
    this.#pending.push({
      finish: () => {
        finish();
        done(null);
      },
    });
  }

  remove(names: readonly string[]): void {
    this.#mayThrow('unlink');
    this.#removed = new Map(names.map((name) => [name, this.file(name)]));
    for (const name of names) this.disk.remove(name);
  }

  defer(run: () => void): void {
    this.#deferred.push(run);
  }

  protected file(name: string): DiskFile {
    const file = this.disk.names.get(name) ?? this.#removed.get(name);
    if (file === undefined) throw new FileRemovedError(name);
    return file;
  }
}
