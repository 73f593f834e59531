import { Buffer } from 'node:buffer';

/** A backup copy of one file. */
export interface FileCopy {
  readonly inode: number;
  readonly bytes: Buffer;
}

/** A corrupted byte range of a file. */
export interface DiskCorruption {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

export class SimFile {
  readonly inode: number;
  changed: number;
  /** Number of bytes that survive a power loss. */
  flushed = 0;
  /** Byte ranges that read back corrupted. */
  readonly corruptRanges: (readonly [from: number, to: number])[] = [];
  #size = 0;
  #bytes = Buffer.allocUnsafeSlow(4096);

  constructor(inode: number, changed: number) {
    this.inode = inode;
    this.changed = changed;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Returns the bytes as they were written, without simulated corruption. The result shares memory with the
   * file, which is safe because files are append-only.
   */
  read(at: number, length: number): Buffer {
    return this.#bytes.subarray(Math.min(at, this.#size), Math.min(at + length, this.#size));
  }

  readWithCorruption(at: number, length: number): Buffer {
    const bytes = this.read(at, length);
    const corruptRanges = this.corruptRanges.filter(([from, to]) => from < at + bytes.length && to > at);
    if (corruptRanges.length === 0) return bytes;
    const copy = Buffer.from(bytes);
    for (const [from, to] of corruptRanges) {
      const start = Math.max(from - at, 0);
      const end = Math.min(to - at, copy.length);
      // Corruption inverts every bit.
      for (let i = start; i < end; i++) copy[i] = ~copy.readUInt8(i);
    }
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

  /**
   * Simulates a power loss.
   * @param kept fraction (0 to 1) of the unflushed bytes that survive
   */
  losePower(kept: number): void {
    const unflushed = this.#size - this.flushed;
    this.flushed += Math.floor(unflushed * kept);
    this.#size = this.flushed;
  }
}

interface DirectoryChange {
  readonly name: string;
  /** `undefined` if the file was removed. */
  readonly file: SimFile | undefined;
}

/** One peer's data directory. File contents and directory entries become durable independently. */
export class SimDisk {
  #files = new Map<string, SimFile>();
  /**
   * The directory entries that would survive a power loss. `#changes` contains the directory changes that
   * have not been flushed yet.
   */
  #durableFiles = new Map<string, SimFile>();
  #changes: DirectoryChange[] = [];
  #time = 0;
  /**
   * While this field is set, the disk behaves as if it were full. With `'refuses'`, appends fail. With
   * `'fails'`, flushes fail. Restarting the peer clears the field.
   */
  full: 'refuses' | 'fails' | undefined;
  /** True after a failed flush, when it is unknown which data has reached the disk. */
  isUnreliable = false;
  /** True while a test check is reading the disk. Reads then ignore simulated corruption. */
  isInspected = false;
  /** True if a backup was restored in a way that the peer cannot detect. */
  isRolledBack = false;
  /** Whether the next start takes the files for a moved data directory. */
  isMoved = false;

  get files(): ReadonlyMap<string, SimFile> {
    return this.#files;
  }

  /** The files that would survive a power loss. */
  get durableFiles(): ReadonlyMap<string, SimFile> {
    return this.#durableFiles;
  }

  /** Advances the logical clock that provides inode numbers and change times. */
  tick(): number {
    return ++this.#time;
  }

  create(name: string, inode = this.tick()): SimFile {
    const file = new SimFile(inode, this.tick());
    this.#changeEntry(name, file);
    return file;
  }

  remove(name: string): void {
    this.#changeEntry(name, undefined);
  }

  #changeEntry(name: string, file: SimFile | undefined): void {
    const change = { name, file };
    applyChange(this.#files, change);
    this.#changes.push(change);
  }

  /** Flushes the oldest `count` directory changes, so that they survive a power loss. */
  flushDirectory(count = this.#changes.length): void {
    for (const change of this.#changes.splice(0, count)) applyChange(this.#durableFiles, change);
  }

  get unflushedChanges(): number {
    return this.#changes.length;
  }

  /**
   * Simulates a power loss.
   * @param kept fraction (0 to 1) of the unflushed data that survives, oldest first
   */
  losePower(kept: number): void {
    this.flushDirectory(Math.floor(this.#changes.length * kept));
    this.#changes = [];
    this.#files = new Map(this.#durableFiles);
    for (const file of this.#files.values()) file.losePower(kept);
  }

  get isCorrupted(): boolean {
    return [...this.#files.values()].some(({ corruptRanges }) => corruptRanges.length > 0);
  }

  /**
   * Corrupts `length` bytes of the log.
   * @param position offset as a fraction (0 to 1) of all flushed log bytes
   */
  corrupt(position: number, length: number): DiskCorruption | undefined {
    const logs = [...this.#files].filter(([name]) => name.endsWith('.log'));
    const flushedBytes = logs.reduce((sum, [, file]) => sum + file.flushed, 0);
    let from = Math.floor(position * flushedBytes);
    for (const [name, file] of logs) {
      if (from < file.flushed) {
        const to = Math.min(from + length, file.flushed);
        file.corruptRanges.push([from, to]);
        return { name, from, to };
      }
      from -= file.flushed;
    }
    return undefined;
  }

  wipe(): void {
    this.#files = new Map();
    this.#durableFiles = new Map();
    this.#changes = [];
    this.isUnreliable = false;
    this.isRolledBack = false;
  }

  /** Copies the data that would survive a power loss now. */
  copy(): ReadonlyMap<string, FileCopy> {
    return new Map(
      [...this.#durableFiles].map(([name, file]) => [
        name,
        { inode: file.inode, bytes: file.read(0, file.flushed) },
      ]),
    );
  }

  /** Replaces all files with a backup. */
  restore(copy: ReadonlyMap<string, FileCopy>, isUnnoticed: boolean): void {
    this.wipe();
    for (const [name, { inode, bytes }] of copy) {
      const file = this.create(name, inode);
      file.append(bytes);
      file.flushed = file.size;
    }
    this.flushDirectory();
    this.isRolledBack = isUnnoticed;
  }
}

function applyChange(names: Map<string, SimFile>, { name, file }: DirectoryChange): void {
  if (file) names.set(name, file);
  else names.delete(name);
}
