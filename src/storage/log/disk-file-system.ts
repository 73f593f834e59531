import { Buffer } from 'node:buffer';
import {
  closeSync,
  constants,
  fdatasync,
  fstatSync,
  fsync,
  openSync,
  readdirSync,
  readSync,
  unlinkSync,
  writev,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { codeOf } from '../errors.js';
import { type Done, FileIsGone, type Port, type Trace } from './file-system.js';

const { O_CREAT, O_EXCL, O_RDONLY, O_RDWR } = constants;
/** Windows flushes only what is open for writing. */
const TO_READ = process.platform === 'win32' ? O_RDWR : O_RDONLY;
/** What a disk loses at least when it cannot read a place any more, in bytes. */
const BLOCK = 4096;

/** From here on it is asked how much there is, in bytes. */
const LARGE = 2 ** 20;

const GONE: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR']);

/** The files of one directory of the disk. Reads do not wait: what is read is nearly always in the page cache. */
export class DiskPort implements Port {
  readonly #directory: string;
  readonly #open = new Map<string, number>();
  busySince: number | undefined;
  /** Files that were removed, and can still be read until the next ones are. */
  #removed: readonly string[] = [];
  #whenIdle: (() => void) | undefined;
  #isClosed = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  list(): readonly string[] {
    return readdirSync(this.#directory);
  }

  trace(name: string): Trace {
    const { ino, size, ctimeNs } = fstatSync(this.#fd(name), { bigint: true });
    return { inode: String(ino), size: Number(size), changed: String(ctimeNs) };
  }

  create(name: string): void {
    this.#open.set(name, openSync(join(this.#directory, name), O_RDWR | O_CREAT | O_EXCL, 0o644));
  }

  read(name: string, at: number, length: number): Buffer {
    const fd = this.#fd(name);
    // A length that was read from a damaged place may be anything.
    const most = length > LARGE ? Math.max(0, Math.min(length, fstatSync(fd).size - at)) : length;
    const bytes = Buffer.allocUnsafe(most);
    let got = 0;
    while (got < most) {
      const more = readSome(fd, bytes, got, most - got, at + got);
      if (more === 0) break;
      got += more;
    }
    return got === most ? bytes : bytes.subarray(0, got);
  }

  append(name: string, parts: readonly Uint8Array[], done: Done): void {
    const size = parts.reduce((sum, { length }) => sum + length, 0);
    const fd = this.#fd(name);
    const end = this.#begin(done);
    writev(fd, parts as Uint8Array[], null, (error, written) =>
      end(error ?? (written === size ? undefined : new ShortWrite(written, size))),
    );
  }

  flush(name: string, done: Done): void {
    const fd = this.#fd(name);
    fdatasync(fd, this.#begin(done));
  }

  flushNames(done: Done): void {
    // Windows cannot, and need not be asked to.
    if (process.platform === 'win32') return void setImmediate(done);
    let fd: number;
    try {
      fd = openSync(this.#directory, O_RDONLY);
    } catch (error) {
      return void setImmediate(() => done(error));
    }
    const end = this.#begin(done);
    fsync(fd, (error) => {
      closeSync(fd);
      end(error);
    });
  }

  #begin(done: Done): Done {
    this.busySince = performance.now();
    return (error) => {
      this.busySince = undefined;
      done(error);
      this.#look();
    };
  }

  #look(): void {
    if (this.busySince === undefined) this.#whenIdle?.();
  }

  remove(names: readonly string[]): void {
    for (const name of this.#removed) this.#close(name);
    this.#removed = names;
    for (const name of names) unlinkSync(join(this.#directory, name));
  }

  #close(name: string): void {
    const fd = this.#open.get(name);
    if (fd !== undefined) closeSync(fd);
    this.#open.delete(name);
  }

  async isInPlace(name: string): Promise<boolean> {
    try {
      const { ino } = fstatSync(this.#fd(name), { bigint: true });
      return (await stat(join(this.#directory, name), { bigint: true })).ino === ino;
    } catch (error) {
      // Whatever else is wrong with the disk, writes will show.
      return !GONE.has(codeOf(error));
    }
  }

  soon(run: () => void): void {
    setImmediate(run);
  }

  /** When nothing is under way: else the number of a closed file, given away again, would be written to. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#whenIdle = resolve;
      this.#look();
    });
    this.#isClosed = true;
    for (const name of [...this.#open.keys()]) this.#close(name);
  }

  #fd(name: string): number {
    let fd = this.#open.get(name);
    if (fd !== undefined) return fd;
    // Who remembers a replaced write may still ask: what was opened for that would never be closed.
    if (this.#isClosed) throw new FileIsGone(name);
    try {
      fd = openSync(join(this.#directory, name), TO_READ);
    } catch (error) {
      throw codeOf(error) === 'ENOENT' ? new FileIsGone(name) : error;
    }
    this.#open.set(name, fd);
    return fd;
  }
}

/**
 * Reads as `readSync` does. A block that the disk cannot read any more comes as zeros, which no checksum fits: so it is damage like any
 * other, and costs only what lay in it.
 */
function readSome(fd: number, bytes: Buffer, offset: number, length: number, at: number): number {
  try {
    return readSync(fd, bytes, offset, length, at);
  } catch (error) {
    if (codeOf(error) !== 'EIO') throw error;
    const toNextBlock = BLOCK - (at % BLOCK);
    if (length > toNextBlock) return readSome(fd, bytes, offset, toNextBlock, at);
    bytes.fill(0, offset, offset + length);
    return length;
  }
}

/** The disk took a part only: it is full, as a rule. */
export class ShortWrite extends Error {
  readonly code = 'ENOSPC';

  constructor(written: number, size: number) {
    super(`only ${written} of ${size} bytes were written`);
  }
}
