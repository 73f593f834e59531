// Builds dist/: the library with the command line, the console, and the types.
// With --update, it leaves out the types, and keeps the chunks of earlier builds, which running peers may still load.
import { existsSync, utimesSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { BUNDLED_LIST, install, ROOT } from './setup.ts';

const isUpdate = process.argv.includes('--update');
const startedAt = new Date();

// `npm pack` runs the build in a fresh clone. For a Git URL, any package manager may have installed the tools.
const packageFolders = createRequire(import.meta.url).resolve.paths('esbuild') ?? [];
const hasTools = packageFolders.some((folder) => existsSync(join(folder, 'esbuild')));
if (!hasTools) install();

console.error('Building the command line, the library and the console. This takes a few seconds.');
const { bundleLibrary } = await import('./build/bundle-library.ts');
const { bundleConsole } = await import('./build/bundle-console.ts');
const { writeTypes } = await import('./build/write-types.ts');

const packages = await Promise.all([bundleLibrary({ keepsOldChunks: isUpdate }), bundleConsole()]);
if (!isUpdate) writeTypes();

const list = join(ROOT, BUNDLED_LIST);
writeFileSync(list, JSON.stringify(packages.flat()));
// A source that was saved during the build may be missing from it.
utimesSync(list, startedAt, startedAt);
