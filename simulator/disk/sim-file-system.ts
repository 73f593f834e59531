import type { Buffer } from 'node:buffer';
import type { IoCallback, FileSystem, FileIdentity } from '../../src/storage/log/file-system.ts';
import type { SimDisk, SimFile } from './sim-disk.ts';

/** Schedules disk operations in virtual time. */
export interface DiskScheduler {
  after(delayMs: number, run: () => void): void;
  /** Returns the duration of the next flush, in milliseconds. */
  flushMs(): number;
}

/** One process's view of a simulated disk, in virtual time. */
export class SimFileSystem implements FileSystem {
  readonly #disk: SimDisk;
  readonly #schedule: DiskScheduler;
  /** Pending operations, oldest first. */
  readonly #tasks = new Set<() => void>();
  /** The files of the last `remove` call, which can still be read. */
  #removed = new Map<string, SimFile>();
  #hasEnded = false;

  constructor(disk: SimDisk, schedule: DiskScheduler) {
    this.#disk = disk;
    this.#schedule = schedule;
  }

  #later(delayMs: number, task: () => void): void {
    if (this.#hasEnded) return;
    this.#tasks.add(task);
    this.#schedule.after(delayMs, () => {
      if (this.#tasks.delete(task)) task();
    });
  }

  /**
   * Immediately runs all pending operations, including any new ones that they start. Virtual time does not
   * advance.
   */
  settle(): void {
    for (const task of this.#tasks) {
      this.#tasks.delete(task);
      task();
    }
  }

  /** Simulates the end of the process. Cancels pending operations and ignores any later ones. */
  end(): void {
    this.#hasEnded = true;
    this.#tasks.clear();
  }

  list(): readonly string[] {
    return [...this.#disk.files.keys()];
  }

  identify(name: string): FileIdentity {
    const { inode, size, changed } = this.#file(name);
    return { inode: String(inode), size, changed: String(changed) };
  }

  read(name: string, at: number, length: number): Buffer {
    const file = this.#file(name);
    return this.#disk.isInspected ? file.read(at, length) : file.readWithCorruption(at, length);
  }

  create(name: string): void {
    if (this.#disk.files.has(name)) throw systemError('EEXIST');
    this.#disk.create(name);
  }

  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.#file(name);
    const isRefused = this.#disk.full === 'refuses';
    if (!isRefused) {
      for (const part of parts) file.append(part);
    }
    file.changed = this.#disk.tick();
    this.#later(0, () => done(isRefused ? systemError('ENOSPC') : null));
  }

  /** The bytes are unflushed until the operation completes, so a power loss can keep any part of them. */
  appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    if (this.#disk.full === 'refuses') {
      this.append(name, parts, done);
      return;
    }
    const file = this.#file(name);
    const start = file.size;
    for (const part of parts) file.append(part);
    file.changed = this.#disk.tick();
    this.#flushRange(file, start, done);
  }

  flush(name: string, done: IoCallback): void {
    this.#flushRange(this.#file(name), 0, done);
  }

  /** Flushes the bytes from `start` on. They are still lost if unflushed bytes precede them. */
  #flushRange(file: SimFile, start: number, done: IoCallback): void {
    const { size } = file;
    this.#later(this.#schedule.flushMs(), () => {
      if (this.#disk.full === 'fails') {
        done(systemError('EIO'));
        return;
      }
      const areEarlierBytesFlushed = file.flushed >= start;
      if (areEarlierBytesFlushed) file.flushed = Math.max(file.flushed, size);
      done(null);
    });
  }

  flushDirectory(done: IoCallback): void {
    const count = this.#disk.unflushedChanges;
    this.#later(this.#schedule.flushMs(), () => {
      this.#disk.flushDirectory(count);
      done(null);
    });
  }

  remove(names: readonly string[]): void {
    this.#removed = new Map(names.map((name) => [name, this.#file(name)]));
    for (const name of names) this.#disk.remove(name);
  }

  defer(run: () => void): void {
    this.#later(0, run);
  }

  #file(name: string): SimFile {
    const file = this.#disk.files.get(name) ?? this.#removed.get(name);
    if (!file) throw systemError('ENOENT');
    return file;
  }
}

/** Builds an error like those of `node:fs`. */
const systemError = (code: string): Error => Object.assign(new Error(code), { code });
