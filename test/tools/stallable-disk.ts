import { MemoryFileSystem } from '../../src/storage/log/memory-file-system.ts';
import type { IoCallback } from '../../src/storage/log/file-system.ts';

/** An in-memory file system whose I/O a test can stall or fail. */
export class StallableDisk extends MemoryFileSystem {
  busySince: number | undefined;
  #isHeld = false;
  #failure: Error | undefined;
  /** Completes the pending operation. */
  #end: (() => void) | undefined;

  /** Stalls all operations until `release` is called. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    this.#end?.();
  }

  /**
   * Fails the pending operation. If no operation is pending, the next operation fails.
   * @param code a system error code, such as `EIO`
   */
  fail(code: string): void {
    this.#failure = Object.assign(new Error(`${code}: injected by the test`), { code });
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
        this.#end = undefined;
        this.busySince = undefined;
        done(this.#failure);
      };
      if (!this.#isHeld) this.#end();
    };
  }

  /**
   * Copies the current files to a new disk.
   * @param change a callback that can modify the bytes of each copied file, to simulate corruption
   */
  copy(change: (name: string, bytes: Uint8Array) => void = () => undefined): StallableDisk {
    const copy = new StallableDisk();
    for (const name of this.list()) {
      const { size } = this.identify(name);
      const bytes = Buffer.alloc(size);
      let offset = 0;
      while (offset < size) {
        const part = this.read(name, offset, size - offset);
        offset += part.copy(bytes, offset);
      }
      change(name, bytes);
      copy.create(name);
      copy.append(name, [bytes], () => undefined);
    }
    return copy;
  }
}
