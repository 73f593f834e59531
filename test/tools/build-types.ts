import { execFileSync } from 'node:child_process';
import { ROOT } from './markdown.ts';

/** Writes dist/types, which the setup of the tests leaves out. The files of a current build stay in place. */
export function buildTypes(): void {
  execFileSync(process.execPath, ['scripts/build.ts'], { cwd: ROOT, stdio: 'pipe' });
}
