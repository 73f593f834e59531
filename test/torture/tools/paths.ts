import { accessSync, constants } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The Node.js binary for child peers. */
export const NODE = process.env['RUMEUR_NODE'] ?? process.execPath;

/** Returns the path of a program in `test/torture`. */
export const locateProgram = (file: string): string => join(import.meta.dirname, '..', file);

/**
 * Returns the folder for test stores. It prefers a RAM disk, where thousands of flushes take almost no time.
 */
export function scratch(): string {
  try {
    accessSync('/dev/shm', constants.W_OK);
    return '/dev/shm';
  } catch {
    // `/dev/shm` is missing or not writable.
    return tmpdir();
  }
}
