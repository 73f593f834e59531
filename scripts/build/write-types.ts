import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT, runOrExit } from '../setup.ts';
import { ENTRIES } from './entries.ts';
import { type Files, removeOtherFiles, writeFiles } from './write-files.ts';
import { fileURLToPath } from 'node:url';

const TYPES = join(ROOT, 'dist/types');
const TSC = fileURLToPath(new URL('bin/tsc', import.meta.resolve('typescript-7/package.json')));
const RELATIVE_IMPORT = /(?<=(?:from |import\(?\s*)['"])\.[^'"]*(?=\.ts['"])/g;

/** Writes the declarations that the entry points import, directly or not. Exits the process if the compiler fails. */
export function writeTypes(): void {
  using emitted = mkdtempDisposableSync(join(ROOT, 'dist/.types-'));
  runOrExit('The compiler', process.execPath, [TSC, '-p', 'tsconfig.types.json', '--outDir', emitted.path]);
  const files: Files = new Map();
  const modules = new Set(ENTRIES.map(({ source }) => join(source)));
  for (const module of modules) {
    const declarations = readFileSync(join(emitted.path, `${module}.d.ts`), 'utf8');
    files.set(join(TYPES, `${module}.d.ts`), declarations);
    for (const [path] of declarations.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), path));
  }
  writeFiles(files);
  removeOtherFiles(TYPES, files);
}
