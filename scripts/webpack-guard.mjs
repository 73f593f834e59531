// With webpack, Next.js replaces a missing optional dependency by an empty module. `ws` then believes that its
// addon `bufferutil` is installed, and fails on every frame of 32 bytes or more. Its documented switch must be
// set before it loads. An import in the sources cannot do that, because esbuild moves shared chunks ahead of it.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const GUARD_FILE = 'webpack-guard.cjs';
const GUARD = `if (typeof __webpack_require__ === 'function') process.env.WS_NO_BUFFER_UTIL = '1';\n`;
/** The entry points that load `ws` in Node.js. */
const GUARDED_ENTRIES = ['index', 'client-node', 'connectors'];

const prepend = (path, line) => writeFileSync(path, `${line}\n${readFileSync(path, 'utf8')}`);

/** Makes the guard the first import of the built entry points. Call it after bundling. */
export function addWebpackGuard(dist) {
  writeFileSync(join(dist, 'lib', GUARD_FILE), GUARD);
  for (const name of GUARDED_ENTRIES) {
    prepend(join(dist, 'lib', `${name}.js`), `import './${GUARD_FILE}';`);
    prepend(join(dist, `${name}.cjs`), `'use strict';\n${GUARD}`);
  }
}
