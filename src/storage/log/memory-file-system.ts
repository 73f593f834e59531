import { Buffer } from 'node:buffer';
import { firstWhere } from '../../model/base/lower-bound.js';
import { type Done, FileIsGone, type Port, type Trace } from './file-system.js';

/** The parts of a file, and where each begins. */
interface MemoryFile {
  readonly parts: Uint8Array[];
  readonly starts: number[];
  size: number;
}

/** Files that last as long as the process: what is written is kept as it is, without a copy. */
export class MemoryPort implements Port {
  readonly #files = new Map<string, MemoryFile>();
  #removed = new Map<string, MemoryFile>();

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  trace(name: string): Trace {
    return { inode: name, size: this.#file(name).size, changed: '0' };
  }

  create(name: string): void {
    this.#files.set(name, { parts: [], starts: [], size: 0 });
  }

  append(name: string, parts: readonly Uint8Array[], done: Done): void {
    const file = this.#file(name);
    for (const part of parts) {
      file.parts.push(part);
      file.starts.push(file.size);
      file.size += part.length;
    }
    queueMicrotask(done);
  }

  read(name: string, at: number, length: number): Buffer {
    const { parts, starts, size } = this.#file(name);
    if (at >= size) return Buffer.alloc(0);
    const i = firstWhere(starts.length, (n) => (starts[n] as number) > at) - 1;
    const part = parts[i];
    if (part === undefined) return Buffer.alloc(0);
    const start = at - (starts[i] as number);
    return Buffer.from(part.buffer, part.byteOffset + start, Math.min(length, part.length - start));
  }

  #file(name: string): MemoryFile {
    const file = this.#files.get(name) ?? this.#removed.get(name);
    if (file === undefined) throw new FileIsGone(name);
    return file;
  }

  flush(_name: string, done: Done): void {
    queueMicrotask(done);
  }

  flushNames(done: Done): void {
    queueMicrotask(done);
  }

  remove(names: readonly string[]): void {
    this.#removed = new Map(names.map((name) => [name, this.#file(name)]));
    for (const name of names) this.#files.delete(name);
  }

  soon(run: () => void): void {
    setImmediate(run);
  }
}
