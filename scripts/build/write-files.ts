import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../setup.ts';

const DRAFT = join(ROOT, `dist/.draft-${process.pid}`);

/** The content of each file of a build, by its absolute path. */
export type Files = Map<string, string | Uint8Array>;

/** Replaces the files that differ, each in one step, because running programs may load them at any time. */
export function writeFiles(files: Files): void {
  for (const [path, content] of files) {
    const isUnchanged = existsSync(path) && readFileSync(path).equals(Buffer.from(content));
    if (isUnchanged) continue;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(DRAFT, content);
    renameSync(DRAFT, path);
  }
}

export function removeOtherFiles(folder: string, files: Files): void {
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && !files.has(path)) rmSync(path, { force: true });
  }
}
