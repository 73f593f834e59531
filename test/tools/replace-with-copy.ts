import { cpSync, renameSync, rmSync } from 'node:fs';

/** Replaces a directory with a copy of itself, as a move to another disk does. */
export function replaceWithCopy(directory: string): void {
  const original = `${directory}.original`;
  renameSync(directory, original);
  cpSync(original, directory, { recursive: true });
  rmSync(original, { recursive: true });
}
