import { MemoryFileSystem } from '../../src/storage/log/memory-file-system.js';
import type { IoCallback } from '../../src/storage/log/file-system.js';

/** The files of a store in memory, on a disk that takes as long as the test wants, and fails when it says so. */
export class HeldDisk extends MemoryFileSystem {
  busySince: number | undefined;
  #isHeld = false;
  #failure: Error | undefined;
  /** Ends what is under way. */
  #end: (() => void) | undefined;

  /** From now on nothing comes to an end. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    this.#end?.();
  }

  /** What is under way fails, or what comes next. @param code of the system */
  fail(code: string): void {
    this.#failure = Object.assign(new Error(`${code}: so said the test`), { code });
    this.release();
  }

  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    super.append(name, parts, this.#begin(done));
  }

  override flush(name: string, done: IoCallback): void {
    super.flush(name, this.#begin(done));
  }

  override flushDirectory(done: IoCallback): void {
    super.flushDirectory(this.#begin(done));
  }

  #begin(done: IoCallback): IoCallback {
    this.busySince = performance.now();
    return () => {
      this.#end = () => {
        this.#end = this.busySince = undefined;
        done(this.#failure);
      };
      if (!this.#isHeld) this.#end();
    };
  }

  /** What is in the files now, in those of another disk. @param change does harm to a file on the way */
  copy(change: (name: string, bytes: Uint8Array) => void = () => undefined): HeldDisk {
    const copy = new HeldDisk();
    for (const name of this.list()) {
      const { size } = this.identify(name);
      const bytes = Buffer.alloc(size);
      for (let at = 0; at < size;) at += this.read(name, at, size - at).copy(bytes, at);
      change(name, bytes);
      copy.create(name);
      copy.append(name, [bytes], () => undefined);
    }
    return copy;
  }
}
