import { Buffer } from 'node:buffer';
import type { Random } from '../../../src/model/base/random.js';

/** Small, so that records tear in the middle. */
const PAGE = 64;

/** A file as somebody has copied it. */
export interface CopiedFile {
  readonly inode: number;
  readonly bytes: Buffer;
}

export class DiskFile {
  inode: number;
  changed: number;
  /** How much of it is on the disk. */
  flushed = 0;
  /** Pages that the kernel has given up after a failed flush: they can be read until the power goes. */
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

  cut(size: number): void {
    this.#bytes.fill(0, size, this.#size);
    this.#size = size;
  }
}

/** A directory. The contents of files and their names come to the disk apart from each other. */
export class Disk {
  names = new Map<string, DiskFile>();
  #kept = new Map<string, DiskFile>();
  #pending: (readonly [name: string, file: DiskFile | undefined])[] = [];
  #time = 0;
  /** What was in a file that is gone: its pages may show up in others. */
  #garbage = Buffer.alloc(0);
  readonly #random: Random;
  readonly #page: number;

  constructor(random: Random, page = PAGE) {
    this.#random = random;
    this.#page = page;
  }

  create(name: string): DiskFile {
    const file = new DiskFile(++this.#time, ++this.#time);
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

  /** @returns what to call when it is done */
  flushDirectory(): () => void {
    const count = this.#pending.length;
    return () => {
      for (const change of this.#pending.splice(0, count)) this.#keep(change);
    };
  }

  #keep([name, file]: readonly [string, DiskFile | undefined]): void {
    if (file) this.#kept.set(name, file);
    else this.#kept.delete(name);
  }

  /** Whether this much of a file outlasts a loss of power. */
  holds(name: string, size: number): boolean {
    const file = this.#kept.get(name);
    return file !== undefined && file === this.names.get(name) && file.flushed >= size;
  }

  /** Any of the names and of the pages that were not flushed may stay. */
  losePower(): void {
    for (const change of this.#pending) if (this.#random.float() < 0.5) this.#keep(change);
    this.#pending = [];
    this.names = new Map(this.#kept);
    for (const file of this.names.values()) this.#tear(file);
  }

  #tear(file: DiskFile): void {
    const [random, page] = [this.#random, this.#page];
    if (random.float() < 0.7) file.cut(random.integer(file.flushed, file.size));
    if (random.float() < 0.5)
      for (let at = file.flushed; at < file.size; at = (Math.floor(at / page) + 1) * page)
        if (random.float() < 0.3) this.#spoil(file, at);
    for (const [from, to] of file.lost.splice(0)) file.bytes.subarray(from, to).fill(0);
    file.flushed = file.size;
  }

  /** From here to the end of the page there is something else: zeros, or what another file held there. */
  #spoil(file: DiskFile, at: number): void {
    const page = this.#page;
    const hole = file.bytes.subarray(at, (Math.floor(at / page) + 1) * page).fill(0);
    const pages = Math.floor(this.#garbage.length / page);
    if (pages === 0 || this.#random.float() < 0.5) return;
    const from = this.#random.integer(0, pages - 1) * page + (at % page);
    this.#garbage.copy(hole, 0, from, from + hole.length);
  }

  /** Puts these files in the place of all that is there, into the old inodes or into new ones. */
  restore(files: ReadonlyMap<string, CopiedFile>, keepsInodes: boolean): void {
    for (const name of [...this.names.keys()]) this.remove(name);
    for (const [name, { inode, bytes }] of files) {
      const file = this.create(name);
      if (keepsInodes) file.inode = inode;
      this.append(file, bytes);
      file.flushed = file.size;
    }
    this.flushDirectory()();
  }
}
