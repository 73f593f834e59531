// With webpack, Next.js replaces a missing optional dependency by an empty module. `ws` then believes that its
// addon `bufferutil` is installed, and fails on every frame of 32 bytes or more. Its documented switch must be
// set before it loads. An import in the sources cannot do that, because esbuild moves shared chunks ahead of it.
import { join } from 'node:path';
import type { Files } from './write-files.ts';

const GUARD_FILE = 'webpack-guard.js';
const GUARD = `if (typeof __webpack_require__ === 'function') process.env.WS_NO_BUFFER_UTIL = '1';\n`;
/** The entry points that load `ws` in Node.js. */
const GUARDED_ENTRIES = ['index.js', 'client-node.js', 'connectors.js'];

/** Makes the guard the first import of the entry points among the files of the bundle. */
export function addWebpackGuard(folder: string, files: Files): void {
  files.set(join(folder, GUARD_FILE), GUARD);
  for (const entry of GUARDED_ENTRIES) {
    const path = join(folder, entry);
    files.set(path, `import './${GUARD_FILE}';\n${String(files.get(path))}`);
  }
}
