import { Buffer } from 'node:buffer';
import {
  closeSync,
  constants,
  fdatasync,
  fstatSync,
  fsync,
  ftruncateSync,
  openSync,
  readdirSync,
  readSync,
  truncateSync,
  unlinkSync,
  writev,
} from 'node:fs';
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import process from 'node:process';
import { getErrorCode, ShortWriteError } from '../disk-errors.ts';
import { formatInode, isUndeletable, isUnsupported } from '../optional-file-features.ts';
import { type IoCallback, FileRemovedError, type FileSystem, type FileIdentity } from './file-system.ts';
import { parseSegmentNumber } from './segment-frame-source.ts';
import { FlushTimes, startDiskTimer } from '../flush-times.ts';
import { PRIVATE_FILE_MODE } from '../../model/base/file-modes.ts';

const { O_CREAT, O_DSYNC, O_EXCL, O_RDONLY, O_RDWR, O_WRONLY } = constants;
/** On macOS and Windows, `O_DSYNC` promises less than `fdatasync`. See docs/internals/storage.md. */
const USES_DSYNC = process.platform === 'linux';
/** `IOV_MAX`. libuv splits a longer list into several system calls, and `O_DSYNC` flushes after each. */
const MAX_WRITE_PARTS = 1024;
/** The key in `#open` of the newest file's second descriptor, which has `O_DSYNC`. No file has this name. */
const DSYNC_KEY = '/';
/** Windows can only flush a file that is open for writing. */
const READ_FLAGS = process.platform === 'win32' ? O_RDWR : O_RDONLY;
/** The smallest unit that a disk loses when a sector becomes unreadable. */
const BLOCK_BYTES = 4096;

/** If a read requests more than this many bytes, its length is first capped at the size of the file. */
const LARGE_READ_BYTES = 2 ** 20;

/** The most zeros that one write puts after its data. See "Preallocation" in docs/internals/storage.md. */
const MAX_PREALLOCATED_BYTES = 2 ** 18;
/** The zeros pay off only if they have room for at least this many writes of the current size. */
const MIN_PREALLOCATED_WRITES = 8;

const MISSING_CODES: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR']);

/**
 * The files of one directory on disk. Reads are synchronous, because they nearly always hit the page cache.
 */
export class DiskFileSystem implements FileSystem {
  readonly #directory: string;
  readonly #open = new Map<string, number>();
  /** The data sizes of the created files. Each write names its offset, because a file can have two descriptors. */
  readonly #sizes = new Map<string, number>();
  #newest: string | undefined;
  /** The end of the zeros that follow the data of the newest file. */
  #preallocatedEnd = 0;
  busySince: number | undefined;
  readonly flushTimes = new FlushTimes();
  /** Removed files. They stay open and readable until the next `remove` call. */
  #removed: readonly string[] = [];
  /** Removed files that the system refused to delete. */
  readonly #leftovers = new Set<string>();
  #idle: PromiseWithResolvers<void> | undefined;
  #isClosed = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  list(): readonly string[] {
    return readdirSync(this.#directory);
  }

  identify(name: string): FileIdentity {
    const stats = fstatSync(this.#fd(name), { bigint: true });
    const inode = formatInode(stats, this.#directory);
    return { inode, size: Number(stats.size), changed: String(stats.ctimeNs) };
  }

  create(name: string): void {
    const path = join(this.#directory, name);
    this.#tryTrim();
    this.#close(DSYNC_KEY);
    this.#newest = name;
    this.#open.set(name, openSync(path, O_RDWR | O_CREAT | O_EXCL, PRIVATE_FILE_MODE));
    // Open it now, because the path could later refer to another file.
    if (USES_DSYNC) this.#open.set(DSYNC_KEY, openSync(path, O_WRONLY | O_DSYNC));
  }

  read(name: string, at: number, length: number): Buffer {
    const fd = this.#fd(name);
    // Cap the allocation at the file size, because `length` may come from corrupt data and be huge.
    let maxBytes = length;
    if (length > LARGE_READ_BYTES) {
      const available = Math.max(0, fstatSync(fd).size - at);
      maxBytes = Math.min(length, available);
    }
    const bytes = Buffer.allocUnsafe(maxBytes);
    let filled = 0;
    while (filled < maxBytes) {
      const bytesRead = readSome(fd, bytes, filled, maxBytes - filled, at + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return filled === maxBytes ? bytes : bytes.subarray(0, filled);
  }

  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.#write(name, this.#fd(name), parts, done);
  }

  appendAndFlush(name: string, parts: readonly Uint8Array[], onFlushed: IoCallback): void {
    const done = this.#timeFlush(onFlushed);
    if (name !== this.#newest || !this.#open.has(DSYNC_KEY)) {
      const fd = this.#fd(name);
      this.#write(name, fd, parts, (error) => {
        if (error === undefined) fdatasync(fd, this.#trackOperation(done));
        else done(error);
      });
      return;
    }
    // The zeros need one more part.
    const joined = parts.length >= MAX_WRITE_PARTS ? [Buffer.concat(parts)] : parts;
    const zeros = this.#preallocate(this.#sizes.get(name) ?? 0, measure(parts));
    this.#write(name, this.#fd(DSYNC_KEY), joined, done, zeros);
  }

  /**
   * Returns the zeros that should follow this write. Later writes replace them and leave the file's size and
   * blocks as they are, so their flush needs no commit of the file system's journal.
   */
  #preallocate(at: number, size: number): Buffer | undefined {
    const end = at + size;
    if (end <= this.#preallocatedEnd) return undefined;
    // A small file at most doubles.
    const length = Math.min(at, MAX_PREALLOCATED_BYTES);
    if (length < BLOCK_BYTES || length < MIN_PREALLOCATED_WRITES * size) return undefined;
    this.#preallocatedEnd = end + length;
    return Buffer.alloc(length);
  }

  get preallocatedBytes(): number {
    if (this.#newest === undefined) return 0;
    const size = this.#sizes.get(this.#newest) ?? 0;
    return Math.max(0, this.#preallocatedEnd - size);
  }

  trim(): void {
    const preallocatedEnd = this.#preallocatedEnd;
    this.#preallocatedEnd = 0;
    if (this.#newest === undefined) return;
    const size = this.#sizes.get(this.#newest);
    if (size !== undefined && size < preallocatedEnd) ftruncateSync(this.#fd(this.#newest), size);
  }

  #tryTrim(): void {
    try {
      this.trim();
    } catch {
      // Replay ignores the zeros, so they only use space.
    }
  }

  #write(name: string, fd: number, parts: readonly Uint8Array[], done: IoCallback, zeros?: Buffer): void {
    const size = measure(parts);
    const at = this.#sizes.get(name) ?? 0;
    this.#sizes.set(name, at + size);
    const end = this.#trackOperation(done);
    const buffers = zeros ? [...parts, zeros] : parts;
    writev(fd, buffers as Uint8Array[], at, (error, written) => {
      // A disk that is too full for the zeros does not fail the write.
      if (!error && written >= size) return end();
      // The end of the data is now unknown, so the file must not be trimmed.
      this.#preallocatedEnd = 0;
      end(error ?? new ShortWriteError(written, size));
    });
  }

  flush(name: string, done: IoCallback): void {
    const fd = this.#fd(name);
    fdatasync(fd, this.#trackOperation(this.#timeFlush(done)));
  }

  #timeFlush(done: IoCallback): IoCallback {
    const readMs = startDiskTimer();
    return (error) => {
      this.flushTimes.add(readMs());
      done(error);
    };
  }

  flushDirectory(done: IoCallback): void {
    // Windows does not support flushing a directory, and does not need it.
    if (process.platform === 'win32') {
      setImmediate(done);
      return;
    }
    let fd: number;
    try {
      fd = openSync(this.#directory, O_RDONLY);
    } catch (error) {
      setImmediate(() => done(error));
      return;
    }
    const end = this.#trackOperation(done);
    fsync(fd, (error) => {
      closeSync(fd);
      end(isUnsupported(error) ? null : error);
    });
  }

  #trackOperation(done: IoCallback): IoCallback {
    this.busySince = performance.now();
    return (error) => {
      this.busySince = undefined;
      done(error);
      this.#notifyIfIdle();
    };
  }

  #notifyIfIdle(): void {
    if (this.busySince === undefined) this.#idle?.resolve();
  }

  remove(names: readonly string[]): void {
    this.#closeRemoved();
    this.#removed = names;
    for (const name of names) this.#unlink(name);
  }

  #unlink(name: string): void {
    this.#leftovers.delete(name);
    try {
      unlinkSync(join(this.#directory, name));
    } catch (error) {
      // Windows can list a deleted file until it is closed, so the log may remove it twice.
      if (getErrorCode(error) === 'ENOENT') return;
      if (!isUndeletable(error)) throw error;
      this.#leftovers.add(name);
    }
  }

  #closeRemoved(): void {
    for (const name of this.#removed) {
      this.#close(name);
      if (this.#leftovers.has(name)) this.#discardLeftover(name);
    }
    this.#removed = [];
  }

  /**
   * Deletes the file, or else empties it. Replay ignores an obsolete segment, but a salvage could read its
   * deleted keys if the newest checkpoint became corrupt.
   */
  #discardLeftover(name: string): void {
    try {
      this.#unlink(name);
      if (this.#leftovers.has(name)) truncateSync(join(this.#directory, name));
    } catch {
      // The file stays listed, so the log removes it again after its next checkpoint.
    }
  }

  #close(name: string): void {
    const fd = this.#open.get(name);
    if (fd !== undefined) closeSync(fd);
    this.#open.delete(name);
    this.#sizes.delete(name);
  }

  async isStillLinked(name: string): Promise<boolean> {
    try {
      const opened = fstatSync(this.#fd(name), { bigint: true });
      const linked = await stat(join(this.#directory, name), { bigint: true });
      return linked.ino === opened.ino;
    } catch (error) {
      // Other disk errors will surface on the next write.
      return !MISSING_CODES.has(getErrorCode(error));
    }
  }

  defer(run: () => void, isUrgent = false): void {
    if (isUrgent) queueMicrotask(run);
    else setImmediate(run);
  }

  /**
   * Closes all files, after waiting for any operation in progress. Closing earlier could send a pending write
   * to another file that reuses the descriptor.
   */
  async close(): Promise<void> {
    this.#idle = Promise.withResolvers();
    this.#notifyIfIdle();
    await this.#idle.promise;
    // A salvage would count the zeros as an unreadable range.
    this.#tryTrim();
    this.#isClosed = true;
    this.#closeRemoved();
    for (const name of [...this.#open.keys()]) this.#close(name);
  }

  #fd(name: string): number {
    let fd = this.#open.get(name);
    if (fd !== undefined) return fd;
    // A caller may still read an old entry after `close`. Do not reopen the file, as nothing would close it.
    if (this.#isClosed) throw new FileRemovedError(name);
    // An emptied file would look corrupt.
    if (this.#leftovers.has(name)) throw new FileRemovedError(name);
    try {
      fd = openSync(join(this.#directory, name), READ_FLAGS);
    } catch (error) {
      throw getErrorCode(error) === 'ENOENT' ? new FileRemovedError(name) : error;
    }
    this.#open.set(name, fd);
    return fd;
  }
}

/**
 * Reads the start of each file of the log in the thread pool. Call it before the first synchronous read, which
 * would block the signal handlers if the disk hangs. It leaves all errors to that read.
 */
export async function waitUntilReadable(directory: string): Promise<void> {
  const readStart = async (name: string): Promise<void> => {
    const file = await open(join(directory, name), O_RDONLY);
    await file.read(Buffer.alloc(1)).finally(() => file.close());
  };
  for (const name of await readdir(directory).catch(() => [])) {
    if (parseSegmentNumber(name) !== undefined) await readStart(name).catch(() => undefined);
  }
}

const measure = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0);

/**
 * Like `readSync`, but returns zeros for an unreadable block. The zeros fail the checksums and are handled as
 * ordinary corruption, so only the data in that block is lost.
 */
function readSome(fd: number, bytes: Buffer, offset: number, length: number, at: number): number {
  try {
    return readSync(fd, bytes, offset, length, at);
  } catch (error) {
    if (getErrorCode(error) !== 'EIO') throw error;
    const toNextBlock = BLOCK_BYTES - (at % BLOCK_BYTES);
    if (length > toNextBlock) return readSome(fd, bytes, offset, toNextBlock, at);
    bytes.fill(0, offset, offset + length);
    return length;
  }
}
