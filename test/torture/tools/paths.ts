import { accessSync, constants, existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The Node.js binary for child peers. */
export const NODE = process.env['RUMEUR_NODE'] ?? process.execPath;

/** The package root, whether this file runs from the sources or from `dist/`. */
const ROOT = rootAbove(dirname(fileURLToPath(import.meta.url)));

/** Returns the path of a compiled torture file. Child processes always run the build, even under jest. */
export function compiled(file: string): string {
  const path = join(ROOT, 'dist/test/torture', file);
  if (!existsSync(path)) throw new Error(`${path} is missing; run \`npm run build\` first`);
  return path;
}

function rootAbove(folder: string): string {
  return existsSync(join(folder, 'package.json')) ? folder : rootAbove(dirname(folder));
}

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
