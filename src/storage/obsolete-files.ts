import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError } from '../model/base/errors.ts';
import { getErrorCode, toDiskError } from './disk-errors.ts';
import { deleteDamagedSegments } from './keep-damaged-segments.ts';
import { parseSegmentNumber, segmentFileName } from './log/segment-frame-source.ts';
import { flushDirectory, readDiskSpace } from './optional-file-features.ts';

const POLL_MS = 200;
/** How long the log may take to delete or empty a file that no snapshot needs. */
const MAX_DELETION_WAIT_MS = 15_000;

/** Returns whether a snapshot still needs one of these segments. It throws if the log has ended. */
type PinCheck = (segments: readonly number[]) => boolean;

/** The steps of a requested compaction that look at the data directory. */
export class ObsoleteFiles {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @throws RumeurError `DISK_FULL` if the file system reports less free space */
  async checkFreeSpace(neededBytes: number): Promise<void> {
    // An unknown amount of free space counts as sufficient.
    const space = await readDiskSpace(this.#directory).catch(() => undefined);
    if (!space || space.freeBytes >= neededBytes) return;
    throw new RumeurError(
      'DISK_FULL',
      `cannot compact ${this.#directory}: that needs ${neededBytes} free bytes, and the disk has ${space.freeBytes}`,
      { hint: 'nothing was changed; free some space, and compact again' },
    );
  }

  /**
   * Waits until the log has deleted its segments up to `last`, and then deletes the damaged ones.
   * @returns the number of damaged segments
   * @throws RumeurError `DISK_FAILED`
   */
  async erase(last: number, isPinned: PinCheck): Promise<number> {
    try {
      await this.#waitForDeletion(last, isPinned);
      const damagedFiles = await deleteDamagedSegments(this.#directory);
      // Otherwise a power loss could bring the deleted files back.
      await flushDirectory(this.#directory);
      return damagedFiles;
    } catch (error) {
      throw toDiskError(error, this.#directory);
    }
  }

  async #waitForDeletion(last: number, isPinned: PinCheck): Promise<void> {
    let deadline = performance.now() + MAX_DELETION_WAIT_MS;
    for (;;) {
      const remaining = await this.#listRemaining(last);
      const [first] = remaining;
      if (first === undefined) return;
      if (isPinned(remaining)) deadline = performance.now() + MAX_DELETION_WAIT_MS;
      if (performance.now() > deadline) {
        throw new RumeurError(
          'DISK_FAILED',
          `${this.#toPath(first)} holds obsolete data, but cannot be deleted`,
          {
            hint: 'close the programs that have this file open, check its permissions, and compact again',
          },
        );
      }
      await sleep(POLL_MS);
    }
  }

  /** Lists the segments up to `last` whose files still hold any bytes. */
  async #listRemaining(last: number): Promise<number[]> {
    const remaining: number[] = [];
    for (const name of await readdir(this.#directory)) {
      const segment = parseSegmentNumber(name);
      if (segment === undefined || segment > last) continue;
      const size = await readSize(this.#toPath(segment));
      // The log empties a file that the system refuses to delete.
      if (size > 0) remaining.push(segment);
    }
    return remaining;
  }

  #toPath(segment: number): string {
    return join(this.#directory, segmentFileName(segment));
  }
}

async function readSize(path: string): Promise<number> {
  try {
    const { size } = await stat(path);
    return size;
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return 0;
    throw error;
  }
}
