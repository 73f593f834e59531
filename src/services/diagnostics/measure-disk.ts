import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Checkup } from '../../contract/schemas/diagnostics.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import { ignoreUndeletable, ignoreUnsupported, readDiskSpace } from '../../storage/optional-file-features.ts';
import { MAX_FLUSH_MS } from '../../contract/limits.ts';
import { startDiskTimer } from '../../storage/flush-times.ts';

/** A slow flush is repeated after a pause, until the test has lasted `MAX_REPEAT_MS`. */
const REPEAT_PAUSE_MS = 250;
const MAX_REPEAT_MS = 1_500;
/** One block of a typical file system. */
const TEST_WRITE_BYTES = 4096;

export type DiskCheckup = Pick<Checkup, 'disk' | 'diskError' | 'diskUntested'>;

/** Measures the space and the flush time of a directory, with a temporary file. Never rejects. */
export async function measureDisk(directory: string): Promise<DiskCheckup> {
  try {
    const space = await readDiskSpace(directory).catch(ignoreUnsupported);
    const flushMs = await measureFlush(directory);
    // A file system without a size is neither full nor broken.
    if (!space) return {};
    let usedBytes = 0;
    for (const name of await readdir(directory)) {
      if (!name.endsWith('.log')) continue;
      // Compaction may remove a segment after it was listed.
      const segment = await stat(join(directory, name)).catch(() => undefined);
      if (segment) usedBytes += segment.size;
    }
    return { disk: { freeBytes: space.freeBytes, usedBytes, flushMs } };
  } catch (error) {
    return { diskError: toRumeurError(error).message };
  }
}

/**
 * Flushes until one flush is fast, and returns the fastest time. A slow flush may only mean that the machine
 * was busy, for example with the checkups of its other peers.
 */
async function measureFlush(directory: string): Promise<number> {
  const path = join(directory, `flush-test.${randomUUID()}`);
  const file = await open(path, 'wx');
  try {
    // Remove the name first, so that a crash during a slow flush leaves no file.
    await rm(path).catch(ignoreUndeletable);
    const deadline = performance.now() + MAX_REPEAT_MS;
    let fastestMs = Infinity;
    for (;;) {
      await file.write(Buffer.alloc(TEST_WRITE_BYTES));
      const readMs = startDiskTimer();
      await file.datasync();
      fastestMs = Math.min(fastestMs, readMs());
      if (fastestMs <= MAX_FLUSH_MS) break;
      if (performance.now() + REPEAT_PAUSE_MS >= deadline) break;
      await sleep(REPEAT_PAUSE_MS);
    }
    return Math.round(10 * fastestMs) / 10;
  } finally {
    await file.close();
  }
}
