import { Buffer } from 'node:buffer';
import type { Random } from '../../../src/model/base/random.ts';

/** A small page size, so that a power loss can tear a record in the middle. */
const PAGE = 64;

/** A backup copy of one file. */
export interface CopiedFile {
  readonly inode: number;
  readonly bytes: Buffer;
}

export class DiskFile {
  inode: number;
  changed: number;
  /** Number of bytes that have been flushed. */
  flushed = 0;
  /**
   * Byte ranges that the kernel will never write to disk, because their flush failed. They stay readable
   * until the next power loss.
   */
  readonly lost: (readonly [from: number, to: number])[] = [];
  #bytes = Buffer.alloc(4 * PAGE);
  #size = 0;

  constructor(inode: number, changed: number) {
    this.inode = inode;
    this.changed = changed;
  }

  get size(): number {
    return this.#size;
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#size);
  }

  get copy(): CopiedFile {
    return { inode: this.inode, bytes: Buffer.from(this.bytes) };
  }

  append(more: Uint8Array): void {
    const size = this.#size + more.length;
    if (size > this.#bytes.length) this.#bytes = Buffer.concat([this.bytes, Buffer.alloc(2 * size)]);
    this.#bytes.set(more, this.#size);
    this.#size = size;
  }

  truncate(size: number): void {
    this.#bytes.fill(0, size, this.#size);
    this.#size = size;
  }
}

/** A simulated directory. File contents and directory entries become durable independently. */
export class Disk {
  names = new Map<string, DiskFile>();
  #durable = new Map<string, DiskFile>();
  #pending: (readonly [name: string, file: DiskFile | undefined])[] = [];
  #time = 0;
  /** The contents of a deleted file. Its disk pages may reappear in other files after a power loss. */
  #garbage = Buffer.alloc(0);
  readonly #random: Random;
  readonly #page: number;

  constructor(random: Random, page = PAGE) {
    this.#random = random;
    this.#page = page;
  }

  create(name: string): DiskFile {
    const inode = ++this.#time;
    const changed = ++this.#time;
    const file = new DiskFile(inode, changed);
    this.names.set(name, file);
    this.#pending.push([name, file]);
    return file;
  }

  append(file: DiskFile, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    file.append(bytes);
    file.changed = ++this.#time;
  }

  remove(name: string): void {
    this.#garbage = Buffer.from(this.names.get(name)?.bytes ?? []);
    this.names.delete(name);
    this.#pending.push([name, undefined]);
  }

  /** Starts a directory flush. Call the returned function to complete it. */
  flushDirectory(): () => void {
    const count = this.#pending.length;
    return () => {
      for (const change of this.#pending.splice(0, count)) this.#persist(change);
    };
  }

  #persist([name, file]: readonly [string, DiskFile | undefined]): void {
    if (file) this.#durable.set(name, file);
    else this.#durable.delete(name);
  }

  /** Returns whether the first `size` bytes of a file would survive a power loss. */
  isDurable(name: string, size: number): boolean {
    const file = this.#durable.get(name);
    return file !== undefined && file === this.names.get(name) && file.flushed >= size;
  }

  /** Simulates a power loss. Each unflushed directory change and page may or may not survive. */
  losePower(): void {
    for (const change of this.#pending) {
      if (this.#random.float() < 0.5) this.#persist(change);
    }
    this.#pending = [];
    this.names = new Map(this.#durable);
    for (const file of this.names.values()) this.#tear(file);
  }

  #tear(file: DiskFile): void {
    const random = this.#random;
    if (random.float() < 0.7) file.truncate(random.integer(file.flushed, file.size));
    if (random.float() < 0.5) {
      for (let at = file.flushed; at < file.size; at = this.#findPageEnd(at)) {
        if (random.float() < 0.3) this.#corruptPage(file, at);
      }
    }
    for (const [from, to] of file.lost.splice(0)) file.bytes.subarray(from, to).fill(0);
    file.flushed = file.size;
  }

  #findPageEnd(at: number): number {
    return (Math.floor(at / this.#page) + 1) * this.#page;
  }

  /** Overwrites the rest of the disk page with zeros, or with data from a deleted file. */
  #corruptPage(file: DiskFile, at: number): void {
    const page = this.#page;
    const hole = file.bytes.subarray(at, this.#findPageEnd(at)).fill(0);
    const pages = Math.floor(this.#garbage.length / page);
    if (pages === 0 || this.#random.float() < 0.5) return;
    const from = this.#random.integer(0, pages - 1) * page + (at % page);
    this.#garbage.copy(hole, 0, from, from + hole.length);
  }

  /** Replaces all files with a backup, using the backup's inodes or new ones. */
  restore(files: ReadonlyMap<string, CopiedFile>, { keepsInodes }: { keepsInodes: boolean }): void {
    for (const name of [...this.names.keys()]) this.remove(name);
    for (const [name, { inode, bytes }] of files) {
      const file = this.create(name);
      if (keepsInodes) file.inode = inode;
      this.append(file, bytes);
      file.flushed = file.size;
    }
    const finishFlush = this.flushDirectory();
    finishFlush();
  }
}
