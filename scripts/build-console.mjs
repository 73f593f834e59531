// Makes dist/console of console/. All that it uses is in those files: who installs the peer needs none of it.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** What the core imports of Node.js. Any other module, or a name that worker/node.ts lacks, fails the build. */
const OF_NODE = ['buffer', 'crypto', 'net', 'timers/promises', 'zlib'];

/** @returns the files that went into it */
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
  return Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
}

/** Their licences ask that these go with every copy. */
function noticesOf(files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [...folders].sort().map((folder) => {
    const read = (file) => readFileSync(`${ROOT}${folder}/${file}`, 'utf8').trim();
    const { name, version, license } = JSON.parse(read('package.json'));
    const notices = readdirSync(`${ROOT}${folder}`).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    if (notices.length === 0) throw new Error(`${name} is bundled into the console, but has no licence file`);
    return [`=== ${name} ${version} (${license}) ===`, ...notices.map(read)].join('\n\n');
  });
}

mkdirSync(`${ROOT}dist/console`, { recursive: true });
const bundled = await Promise.all([
  bundle({ entryPoints: ['console/main.tsx', 'console/style.css'] }),
  bundle({
    entryPoints: { worker: 'console/simulate/worker/main.ts' },
    alias: Object.fromEntries(OF_NODE.map((name) => [`node:${name}`, './console/simulate/worker/node.ts'])),
  }),
]);
writeFileSync(
  `${ROOT}dist/console/LICENSES.txt`,
  `The files of this folder hold code of these packages.\n\n${noticesOf(bundled.flat()).join('\n\n')}\n`,
);
