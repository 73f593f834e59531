import { Buffer } from 'node:buffer';

/** A file as somebody has copied it. */
export interface FileCopy {
  readonly inode: number;
  readonly bytes: Buffer;
}

/** Bytes of a file that are not any more what was written. */
export interface DiskDamage {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

export class SimFile {
  readonly inode: number;
  changed: number;
  /** How much of it a loss of power leaves. */
  flushed = 0;
  /** Places at which the disk gives other bytes than were written. */
  readonly harm: (readonly [from: number, to: number])[] = [];
  #size = 0;
  #bytes = Buffer.allocUnsafeSlow(4096);

  constructor(inode: number, changed: number) {
    this.inode = inode;
    this.changed = changed;
  }

  get size(): number {
    return this.#size;
  }

  /** As it was written. What was read stays as it is: nothing is written over. */
  read(at: number, length: number): Buffer {
    return this.#bytes.subarray(Math.min(at, this.#size), Math.min(at + length, this.#size));
  }

  readHarmed(at: number, length: number): Buffer {
    const bytes = this.read(at, length);
    const harm = this.harm.filter(([from, to]) => from < at + bytes.length && to > at);
    if (harm.length === 0) return bytes;
    const copy = Buffer.from(bytes);
    for (const [from, to] of harm)
      for (let i = Math.max(from - at, 0); i < Math.min(to - at, copy.length); i++) copy[i] = ~(copy[i] ?? 0);
    return copy;
  }

  append(more: Uint8Array): void {
    const size = this.#size + more.length;
    if (size > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * size);
      larger.set(this.read(0, this.#size));
      this.#bytes = larger;
    }
    this.#bytes.set(more, this.#size);
    this.#size = size;
  }

  /** @param kept of 1: the share of what was not flushed that stays */
  losePower(kept: number): void {
    this.#size = this.flushed += Math.floor((this.#size - this.flushed) * kept);
  }
}

/** One peer's data directory. The contents of files and their names come to the disk apart from each other. */
export class SimDisk {
  #files = new Map<string, SimFile>();
  /** The names as a loss of power leaves them, and what has become of them since. */
  #kept = new Map<string, SimFile>();
  #changes: (readonly [name: string, file: SimFile | undefined])[] = [];
  #time = 0;
  /** There is no room: what is written is refused, or taken and never flushed. Until somebody makes room and starts the peer. */
  full: 'refuses' | 'fails' | undefined;
  /** Nobody knows what of the files is on the disk: a flush has failed. */
  isUnreliable = false;
  /** Somebody looks on who must see what was written, damaged or not. */
  isInspected = false;
  /** An older copy was put in place in such a way that nobody can see it. */
  isRolledBack = false;

  get files(): ReadonlyMap<string, SimFile> {
    return this.#files;
  }

  /** What a loss of power would leave. */
  get kept(): ReadonlyMap<string, SimFile> {
    return this.#kept;
  }

  /** It rises with every change. */
  tick(): number {
    return ++this.#time;
  }

  create(name: string, inode = this.tick()): SimFile {
    const file = new SimFile(inode, this.tick());
    this.#rename(name, file);
    return file;
  }

  remove(name: string): void {
    this.#rename(name, undefined);
  }

  #rename(...change: readonly [name: string, file: SimFile | undefined]): void {
    setName(this.#files, change);
    this.#changes.push(change);
  }

  /** The first so many changes of names are on the disk. */
  keepNames(count = this.#changes.length): void {
    for (const change of this.#changes.splice(0, count)) setName(this.#kept, change);
  }

  get unkeptNames(): number {
    return this.#changes.length;
  }

  /** @param kept of 1: the share of what was not flushed that stays, the oldest part */
  losePower(kept: number): void {
    this.keepNames(Math.floor(this.#changes.length * kept));
    this.#changes = [];
    this.#files = new Map(this.#kept);
    for (const file of this.#files.values()) file.losePower(kept);
  }

  get isHarmed(): boolean {
    return [...this.#files.values()].some(({ harm }) => harm.length > 0);
  }

  /** From now on other bytes are read at a place of the log than were written. @param place how far in all of it, of 1 */
  damage(position: number, length: number): DiskDamage | undefined {
    const logs = [...this.#files].filter(([name]) => name.endsWith('.log'));
    let from = Math.floor(position * logs.reduce((sum, [, { flushed }]) => sum + flushed, 0));
    for (const [name, file] of logs) {
      if (from < file.flushed) {
        const to = Math.min(from + length, file.flushed);
        file.harm.push([from, to]);
        return { name, from, to };
      }
      from -= file.flushed;
    }
    return undefined;
  }

  wipe(): void {
    this.#files = new Map();
    this.#kept = new Map();
    this.#changes = [];
    this.isUnreliable = this.isRolledBack = false;
  }

  /** What a loss of power would leave now. */
  copy(): ReadonlyMap<string, FileCopy> {
    return new Map(
      [...this.#kept].map(([name, file]) => [name, { inode: file.inode, bytes: file.read(0, file.flushed) }]),
    );
  }

  /** Puts an older copy in the place of all that is there. */
  restore(copy: ReadonlyMap<string, FileCopy>, isUnnoticed: boolean): void {
    this.wipe();
    for (const [name, { inode, bytes }] of copy) {
      const file = this.create(name, inode);
      file.append(bytes);
      file.flushed = file.size;
    }
    this.keepNames();
    this.isRolledBack = isUnnoticed;
  }
}

function setName(names: Map<string, SimFile>, [name, file]: readonly [string, SimFile | undefined]): void {
  if (file) names.set(name, file);
  else names.delete(name);
}
