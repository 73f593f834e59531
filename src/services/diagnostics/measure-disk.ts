import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { open, readdir, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { Checkup } from '../../contract/schemas/diagnostics.js';
import { toRumeurError } from '../../model/base/errors.js';

export type DiskCheckup = Pick<Checkup, 'disk' | 'diskError'>;

/** Measures the space and the flush time of a directory, with a temporary file. Never rejects. */
export async function measureDisk(directory: string): Promise<DiskCheckup> {
  try {
    const { bavail, bsize } = await statfs(directory);
    let usedBytes = 0;
    for (const name of await readdir(directory))
      // Compaction may remove a segment after it was listed.
      if (name.endsWith('.log'))
        usedBytes += (await stat(join(directory, name)).catch(() => null))?.size ?? 0;
    return { disk: { freeBytes: bavail * bsize, usedBytes, flushMs: await measureFlush(directory) } };
  } catch (error) {
    return { diskError: toRumeurError(error).message };
  }
}

/** Returns the fastest of three flushes, because one slow flush may only mean that the process was busy. */
async function measureFlush(directory: string): Promise<number> {
  const path = join(directory, `flush-test.${randomUUID()}`);
  const file = await open(path, 'wx');
  try {
    // Remove the name first, so that a crash during a slow flush leaves no file.
    await rm(path);
    let fastestMs = Infinity;
    for (let i = 0; i < 3; i++) {
      const startedAt = performance.now();
      await file.write(Buffer.alloc(4096));
      await file.datasync();
      fastestMs = Math.min(fastestMs, performance.now() - startedAt);
    }
    return Math.round(10 * fastestMs) / 10;
  } finally {
    await file.close();
  }
}
