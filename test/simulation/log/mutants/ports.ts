import type { IoCallback, FileIdentity } from '../../../../src/storage/log/file-system.js';
import type { DiskFile } from '../disk.js';
import { SimFileSystem } from '../sim-port.js';

/** What is written while a flush runs is confirmed with it: so it is as if each flush took what was there at the one before. */
export class LaggingFlush extends SimFileSystem {
  readonly #former = new Map<DiskFile, number>();

  override flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    const former = this.#former.get(file) ?? 0;
    this.#former.set(file, file.size);
    super.flush(name, (error) => {
      file.flushed = Math.min(file.flushed, former);
      done(error);
    });
  }
}

/** The last flush of a segment is left to that of the next head. */
export class UnsealedSegments extends SimFileSystem {
  #undo = (): void => undefined;

  override flush(name: string, done: IoCallback): void {
    const file = this.file(name);
    const { flushed } = file;
    super.flush(name, (error) => {
      this.#undo = () => (file.flushed = flushed);
      done(error);
    });
  }

  override create(name: string): void {
    this.#undo();
    this.#undo = () => undefined;
    super.create(name);
  }

  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.#undo = () => undefined;
    super.append(name, parts, done);
  }
}

export class NoNames extends SimFileSystem {
  override flushDirectory(done: IoCallback): void {
    this.defer(done);
  }
}

/** After a write that was cut short the log goes on behind it. */
export class ShortWritesIgnored extends SimFileSystem {
  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    super.append(name, parts, () => done());
  }
}

/** After a flush that failed the next one says that all is well. */
export class FlushedAgain extends SimFileSystem {
  override flush(name: string, done: IoCallback): void {
    super.flush(name, (error) => (error === null ? done() : this.flush(name, done)));
  }
}

/** What a process that was killed had written counts as flushed. */
export class TrustsFormer extends SimFileSystem {
  readonly #own = new Set<string>();

  override create(name: string): void {
    this.#own.add(name);
    super.create(name);
  }

  override flush(name: string, done: IoCallback): void {
    if (this.#own.has(name)) super.flush(name, done);
    else this.defer(done);
  }

  override flushDirectory(done: IoCallback): void {
    if (this.#own.size > 0) super.flushDirectory(done);
    else this.defer(done);
  }
}

/** Files are told by their inodes and sizes alone. */
export class NoTimes extends SimFileSystem {
  override identify(name: string): FileIdentity {
    return { ...super.identify(name), changed: '0' };
  }
}

/** Knows what there is. */
export class KnownPort extends SimFileSystem {
  /** Those of the process that runs now. */
  static logs: () => readonly (readonly [number: number, size: number])[] = () => [];

  constructor(...args: ConstructorParameters<typeof SimFileSystem>) {
    super(...args);
    KnownPort.logs = () => this.logs;
  }

  get logs(): (readonly [number: number, size: number])[] {
    const names = [...this.disk.names].filter(([name]) => name.endsWith('.log'));
    return names.map(([name, { size }]) => [parseInt(name), size] as const).sort(([a], [b]) => a - b);
  }
}
