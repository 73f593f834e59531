// Makes dist/console of console/. All that it uses is in those files: who installs the peer needs none of it.
import { mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

async function bundle(options) {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    outdir: 'dist/console',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    write: false,
    logLevel: 'warning',
    ...options,
  });
  for (const { path, contents } of outputFiles) writeFileSync(`${path}.gz`, gzipSync(contents, { level: 9 }));
}

mkdirSync(`${ROOT}dist/console`, { recursive: true });
await bundle({ entryPoints: ['console/main.tsx', 'console/style.css'] });
