import { Buffer } from 'node:buffer';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.js';
import type { IoCallback, FileSystem } from '../../../src/storage/log/file-system.js';

/** What happened to the disk, or was said because of it. */
export type DiskEvent =
  | { readonly kind: 'create'; readonly name: string; readonly inode: number }
  /** Begun: any part of it may be there from now on. */
  | { readonly kind: 'append'; readonly name: string; readonly bytes: Buffer; readonly changed: number }
  | { readonly kind: 'flushed'; readonly name: string; readonly size: number }
  /** All names that there are now are to be flushed, and have been. */
  | { readonly kind: 'flushing names' | 'flushed names'; readonly flush: number }
  | { readonly kind: 'remove'; readonly names: readonly string[] }
  | { readonly kind: 'asked'; readonly n: number }
  | { readonly kind: 'acked'; readonly n: number; readonly version: string };

/** What tells a file from others, and from itself before it was written to. */
export interface Mark {
  readonly inode: number;
  readonly changed: number;
}

export type MarkedFile = Mark & { readonly bytes: Buffer };

/** Notes what the stores of this process do at their port, while they do it. One store at a time. */
export class Recorder {
  readonly events: DiskEvent[] = [];
  readonly #marks: Map<string, Mark>;
  readonly #sizes: Map<string, number>;
  #clock: number;
  #flushes = 0;

  /** @param files that are there: a store is told their marks, not those of the real files */
  constructor(files: ReadonlyMap<string, MarkedFile>) {
    this.#marks = new Map(files);
    this.#sizes = new Map([...files].map(([name, { bytes }]) => [name, bytes.length]));
    this.#clock = Math.max(0, ...[...files.values()].flatMap(({ inode, changed }) => [inode, changed]));
  }

  /** @returns what ends it */
  start(): () => void {
    const port = DiskFileSystem.prototype;
    const names = [
      'identify',
      'create',
      'append',
      'flush',
      'flushDirectory',
      'remove',
    ] as const satisfies (keyof FileSystem)[];
    const real = Object.fromEntries(
      names.map((name) => [name, Reflect.get(port, name)]),
    ) as unknown as FileSystem;
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the functions below have another one
    const recorder = this;
    Object.assign(port, {
      identify(this: FileSystem, name) {
        const { size } = real.identify.call(this, name);
        const { inode, changed } = recorder.#marks.get(name) as Mark;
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
      flush(this: FileSystem, name, done) {
        real.flush.call(this, name, recorder.#flushing(name, done));
      },
      flushDirectory(this: FileSystem, done) {
        real.flushDirectory.call(this, recorder.#flushingNames(done));
      },
      remove(this: FileSystem, gone) {
        recorder.events.push({ kind: 'remove', names: gone });
        real.remove.call(this, gone);
      },
    } satisfies Partial<FileSystem>);
    return () => void Object.assign(port, real);
  }

  #created(name: string): void {
    const mark = { inode: ++this.#clock, changed: ++this.#clock };
    this.#marks.set(name, mark);
    this.events.push({ kind: 'create', name, inode: mark.inode });
  }

  #appended(name: string, bytes: Buffer): void {
    const changed = ++this.#clock;
    this.#marks.set(name, { inode: this.#marks.get(name)?.inode ?? 0, changed });
    this.#sizes.set(name, (this.#sizes.get(name) ?? 0) + bytes.length);
    this.events.push({ kind: 'append', name, bytes, changed });
  }

  /** Notes that it is done before anybody hears of it. */
  #flushing(name: string, done: IoCallback): IoCallback {
    const size = this.#sizes.get(name) ?? 0;
    return (error) => {
      if (!(error instanceof Error)) this.events.push({ kind: 'flushed', name, size });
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
