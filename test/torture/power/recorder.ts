import { Buffer } from 'node:buffer';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.ts';
import type { IoCallback, FileSystem } from '../../../src/storage/log/file-system.ts';

/** One recorded event: a disk operation, a client request, or the acknowledgement of a request. */
export type DiskEvent =
  | { readonly kind: 'create'; readonly name: string; readonly inode: number }
  /** The append has started, so any part of it may be on the disk from now on. */
  | { readonly kind: 'append'; readonly name: string; readonly bytes: Buffer; readonly changed: number }
  /** The bytes from `start` to `size` are on the disk. A synchronous write flushes only its own bytes. */
  | { readonly kind: 'flushed'; readonly name: string; readonly start: number; readonly size: number }
  /** The start and the end of a directory flush. */
  | { readonly kind: 'flushing names' | 'flushed names'; readonly flush: number }
  | { readonly kind: 'remove'; readonly names: readonly string[] }
  | { readonly kind: 'requested'; readonly n: number }
  | { readonly kind: 'acked'; readonly n: number; readonly version: string };

/** Identifies a file and its last modification. */
export interface FileMark {
  readonly inode: number;
  readonly changed: number;
}

export type MarkedFile = FileMark & { readonly bytes: Buffer };

/** Records the file system calls of a store in this process. Only one store may run at a time. */
export class DiskRecorder {
  readonly events: DiskEvent[] = [];
  readonly #identities: Map<string, FileMark>;
  readonly #sizes: Map<string, number>;
  #clock: number;
  #flushes = 0;

  /**
   * @param files the existing files. For these files, the store sees the recorded inodes and change times
   *   instead of the real ones.
   */
  constructor(files: ReadonlyMap<string, MarkedFile>) {
    this.#identities = new Map(files);
    this.#sizes = new Map([...files].map(([name, { bytes }]) => [name, bytes.length]));
    const marks = [...files.values()].flatMap(({ inode, changed }) => [inode, changed]);
    this.#clock = Math.max(0, ...marks);
  }

  /** Starts recording. Returns a function that stops it. */
  start(): () => void {
    const prototype = DiskFileSystem.prototype;
    const names = [
      'identify',
      'create',
      'append',
      'appendAndFlush',
      'flush',
      'flushDirectory',
      'remove',
    ] as const satisfies (keyof FileSystem)[];
    const real = Object.fromEntries(
      names.map((name) => [name, Reflect.get(prototype, name)]),
    ) as unknown as DiskFileSystem;
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the methods below have their own `this`
    const recorder = this;
    Object.assign(prototype, {
      identify(this: FileSystem, name) {
        const { size } = real.identify.call(this, name);
        const { inode, changed } = recorder.#identities.get(name) as FileMark;
        return { inode: String(inode), size, changed: String(changed) };
      },
      create(this: FileSystem, name) {
        real.create.call(this, name);
        recorder.#created(name);
      },
      append(this: FileSystem, name, parts, done) {
        recorder.#appended(name, Buffer.concat(parts));
        real.append.call(this, name, parts, done);
      },
      appendAndFlush(this: FileSystem, name, parts, done) {
        const start = recorder.#sizes.get(name) ?? 0;
        recorder.#appended(name, Buffer.concat(parts));
        real.appendAndFlush.call(this, name, parts, recorder.#flushing(name, start, done));
      },
      flush(this: FileSystem, name, done) {
        real.flush.call(this, name, recorder.#flushing(name, 0, done));
      },
      flushDirectory(this: FileSystem, done) {
        real.flushDirectory.call(this, recorder.#flushingNames(done));
      },
      remove(this: FileSystem, gone) {
        recorder.events.push({ kind: 'remove', names: gone });
        real.remove.call(this, gone);
      },
    } satisfies Partial<FileSystem>);
    return () => void Object.assign(prototype, real);
  }

  #created(name: string): void {
    const mark = { inode: ++this.#clock, changed: ++this.#clock };
    this.#identities.set(name, mark);
    this.events.push({ kind: 'create', name, inode: mark.inode });
  }

  #appended(name: string, bytes: Buffer): void {
    const changed = ++this.#clock;
    this.#identities.set(name, { inode: this.#identities.get(name)?.inode ?? 0, changed });
    this.#sizes.set(name, (this.#sizes.get(name) ?? 0) + bytes.length);
    this.events.push({ kind: 'append', name, bytes, changed });
  }

  /** Wraps `done`, so that the flush is recorded before the store learns of it. */
  #flushing(name: string, start: number, done: IoCallback): IoCallback {
    const size = this.#sizes.get(name) ?? 0;
    return (error) => {
      if (!(error instanceof Error)) this.events.push({ kind: 'flushed', name, start, size });
      done(error);
    };
  }

  #flushingNames(done: IoCallback): IoCallback {
    const flush = ++this.#flushes;
    this.events.push({ kind: 'flushing names', flush });
    return (error) => {
      if (!(error instanceof Error)) this.events.push({ kind: 'flushed names', flush });
      done(error);
    };
  }
}
