import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { requireProgram } from './programs.ts';

const SHARED_MEMORY = '/dev/shm';

/** Returns the path of `faketime`. Call it just before each use. */
export function requireFaketime(): string {
  removeStaleFaketimeFiles();
  return requireProgram('faketime');
}

/** Returns the value of `LD_PRELOAD` that fakes the clock of a child without a wrapper process. */
export function findFaketimeLibrary(): string {
  const args = ['-f', '+0', 'printenv', 'LD_PRELOAD'];
  return execFileSync(requireFaketime(), args, { encoding: 'utf8' }).trim();
}

/** A killed process leaves a semaphore behind, and `faketime` fails if it later gets the same process id. */
function removeStaleFaketimeFiles(): void {
  if (!existsSync(SHARED_MEMORY)) return;
  for (const name of readdirSync(SHARED_MEMORY)) {
    const pid = /^(?:faketime_shm|sem\.faketime_sem)_(\d+)$/.exec(name)?.[1];
    if (pid === undefined || existsSync(`/proc/${pid}`)) continue;
    rmSync(join(SHARED_MEMORY, name), { force: true });
  }
}
