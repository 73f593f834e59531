import { Buffer } from 'node:buffer';
import { lowerBound } from '../../model/base/collections.ts';
import { type IoCallback, FileRemovedError, type FileSystem, type FileIdentity } from './file-system.ts';

/** The appended buffers of a file, and the offset of each. */
interface MemoryFile {
  readonly parts: Uint8Array[];
  readonly starts: number[];
  size: number;
  /** The unused end of the block that receives the copies of small parts. */
  free: Buffer;
}

/** A block belongs to one file, so that it is freed with that file. */
const BLOCK_BYTES = 2 ** 15;
/** A larger part gets a buffer of its own, because it could leave much of a block unused. */
const MAX_SMALL_PART_BYTES = BLOCK_BYTES / 8;

/** Copies a part, unless it fills its buffer. A slice of Node's buffer pool would keep the whole pool alive. */
function toOwnedPart(file: MemoryFile, part: Uint8Array): Uint8Array {
  const { length } = part;
  if (length === part.buffer.byteLength) return part;
  if (length > MAX_SMALL_PART_BYTES) return new Uint8Array(part);
  if (length > file.free.length) file.free = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  const copy = file.free.subarray(0, length);
  copy.set(part);
  file.free = file.free.subarray(length);
  return copy;
}

/** An in-memory file system. */
export class MemoryFileSystem implements FileSystem {
  readonly #files = new Map<string, MemoryFile>();
  #removed = new Map<string, MemoryFile>();

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  identify(name: string): FileIdentity {
    return { inode: name, size: this.#file(name).size, changed: '0' };
  }

  create(name: string): void {
    this.#files.set(name, { parts: [], starts: [], size: 0, free: Buffer.alloc(0) });
  }

  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    const file = this.#file(name);
    for (const part of parts) {
      file.parts.push(toOwnedPart(file, part));
      file.starts.push(file.size);
      file.size += part.length;
    }
    queueMicrotask(done);
  }

  read(name: string, at: number, length: number): Buffer {
    const { parts, starts, size } = this.#file(name);
    if (at >= size) return Buffer.alloc(0);
    const nextPart = lowerBound(starts.length, (n) => (starts[n] as number) > at);
    const i = nextPart - 1;
    const part = parts[i];
    if (part === undefined) return Buffer.alloc(0);
    const start = at - (starts[i] as number);
    return Buffer.from(part.buffer, part.byteOffset + start, Math.min(length, part.length - start));
  }

  #file(name: string): MemoryFile {
    const file = this.#files.get(name) ?? this.#removed.get(name);
    if (file === undefined) throw new FileRemovedError(name);
    return file;
  }

  flush(_name: string, done: IoCallback): void {
    queueMicrotask(done);
  }

  flushDirectory(done: IoCallback): void {
    queueMicrotask(done);
  }

  remove(names: readonly string[]): void {
    this.#removed = new Map(names.map((name) => [name, this.#file(name)]));
    for (const name of names) this.#files.delete(name);
  }

  defer(run: () => void): void {
    setImmediate(run);
  }
}
