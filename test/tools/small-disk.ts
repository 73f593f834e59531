import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requireProgram } from './programs.ts';

/** A small tmpfs mount, for tests that fill the disk. */
export class SmallDisk {
  readonly path: string;
  readonly #ballast: string[] = [];

  private constructor(path: string) {
    this.path = path;
  }

  /** Whether this process has the permission to mount. A test that needs it is skipped otherwise. */
  static canMount(): boolean {
    const disk = SmallDisk.#tryMount(1);
    disk?.unmount();
    return disk !== undefined;
  }

  /** Mounts a tmpfs of the given size. @throws unless `canMount` */
  static mount(mebibytes: number): SmallDisk {
    const disk = SmallDisk.#tryMount(mebibytes);
    if (!disk) throw new Error('cannot mount a tmpfs: skip the test unless SmallDisk.canMount()');
    return disk;
  }

  static #tryMount(mebibytes: number): SmallDisk | undefined {
    const mount = requireProgram('mount');
    const path = mkdtempSync(join(tmpdir(), 'rumeur-disk-'));
    try {
      const options = ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', path];
      execFileSync(mount, options, { stdio: 'ignore' });
      return new SmallDisk(path);
    } catch {
      rmSync(path, { recursive: true });
      return undefined;
    }
  }

  /** Fills the disk until only `freeBytes` bytes are free. */
  fill(freeBytes: number): void {
    const { bavail, bsize } = statfsSync(this.path);
    const file = join(this.path, `ballast-${this.#ballast.length}`);
    this.#ballast.push(file);
    writeFileSync(file, Buffer.alloc(Math.max(0, bavail * bsize - freeBytes)));
  }

  /** Frees the space that `fill` used. */
  release(): void {
    for (const file of this.#ballast.splice(0)) rmSync(file);
  }

  /** Remounts the disk. Switching to `ro` fails if any file is open for writing. */
  remount(mode: 'ro' | 'rw'): void {
    execFileSync('mount', ['-o', `remount,${mode}`, this.path]);
  }

  unmount(): void {
    execFileSync('umount', ['-l', this.path]);
    rmSync(this.path, { recursive: true });
  }
}
