// Makes dist/console of console/. All that it uses is in those files: who installs the peer needs none of it.
import { mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { writeNotices } from './supply-chain/bundled.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** What the core imports of Node.js. Any other module, or a name that worker/node.ts lacks, fails the build. */
const OF_NODE = ['buffer', 'crypto', 'net', 'timers/promises', 'zlib'];

/** @returns what went into it */
async function bundle(options) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    outdir: 'dist/console',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    write: false,
    metafile: true,
    logLevel: 'warning',
    ...options,
  });
  for (const { path, contents } of outputFiles) writeFileSync(`${path}.gz`, gzipSync(contents, { level: 9 }));
  return metafile;
}

mkdirSync(`${ROOT}dist/console`, { recursive: true });
const metafiles = await Promise.all([
  bundle({ entryPoints: ['console/main.tsx', 'console/style.css'] }),
  bundle({
    entryPoints: { worker: 'console/simulate/worker/main.ts' },
    alias: Object.fromEntries(
      OF_NODE.map((name) => [`node:${name}`, './console/simulate/worker/node-shims.ts']),
    ),
  }),
]);
export const inConsole = writeNotices(ROOT, 'dist/console/LICENSES.txt', metafiles);
