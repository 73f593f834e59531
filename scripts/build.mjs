// Makes dist/ of the sources. A package unpacked from a tarball brings its dist/ along and has no sources to build.
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BUNDLED, writeNotices } from './supply-chain/bundled.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const BUNDLE = `${ROOT}dist/bin`;
const PACKAGES = Object.keys(JSON.parse(readFileSync(`${ROOT}package.json`, 'utf8')).dependencies);
/** Those of them that `require` cannot load everywhere. */
const ONLY_MODULES = ['nanoid', '@peculiar/asn1-schema', '@peculiar/asn1-x509'];
/** The compiler leaves it where it is. */
const CLIENT = 'src/net/socket-io-client.cjs';

/**
 * What cli.js runs: our 200 modules as a few files, one for what each command alone needs, because Node opens, resolves
 * and links each module on its own. The packages we depend on stay outside, so that they can be updated without us; but
 * Zod is 99 modules, which cost every command a tenth of its time.
 */
async function bundleCommands() {
  const { build } = await import('esbuild');
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: {
      main: 'cli/main.ts',
      'playground-peer': 'cli/demo/playground/peer-main.ts',
      'watchdog-main': 'cli/lock/watchdog-main.ts',
    },
    outdir: BUNDLE,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    external: PACKAGES.filter((name) => name !== 'zod').flatMap((name) => [name, `${name}/*`]),
    // Enough for stack traces. The maps in dist/lib embed the sources of the library.
    sourcemap: true,
    sourcesContent: false,
    metafile: true,
    logLevel: 'warning',
  });
  const made = new Set(Object.keys(metafile.outputs).map((path) => basename(path)));
  for (const file of readdirSync(BUNDLE)) if (!made.has(file)) rmSync(`${BUNDLE}/${file}`);
  return writeNotices(ROOT, 'dist/bin/LICENSES.txt', [metafile]);
}

/** Compiles each module separately, with its types. Tests and benchmarks run this output; it is not published. */
function compileAll() {
  const tsc = createRequire(import.meta.url)
    .resolve('typescript-7/package.json')
    .replace('package.json', 'bin/tsc');
  return (
    spawnSync(process.execPath, [tsc, '-p', `${ROOT}tsconfig.build.json`], { stdio: 'inherit' }).status ?? 1
  );
}

/** The library for programs that are CommonJS and cannot load the other kind, as under Jest: one file, with the packages in it that are not CommonJS. */
async function bundleLibrary() {
  const { build } = await import('esbuild');
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: ['src/index.ts'],
    outfile: 'dist/index.cjs',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': '__filename' },
    bundle: true,
    format: 'cjs',
    platform: 'node',
    external: PACKAGES.filter((name) => !ONLY_MODULES.includes(name)),
    metafile: true,
    logLevel: 'warning',
  });
  return writeNotices(ROOT, 'dist/LICENSES.txt', [metafile]);
}

if (existsSync(`${ROOT}tsconfig.build.json`)) {
  // An interrupted build must not count as complete.
  rmSync(`${ROOT}dist/.built`, { force: true });
  const inCommands = await bundleCommands();
  const inLibrary = await bundleLibrary();
  const { bundleModules, copyPublicTypes } = await import('./build-package.mjs');
  await bundleModules();
  const { inConsole } = await import('./build-console.mjs');
  writeFileSync(`${ROOT}${BUNDLED}`, JSON.stringify([...inCommands, ...inLibrary, ...inConsole]));
  process.exitCode = compileAll();
  copyFileSync(`${ROOT}${CLIENT}`, `${ROOT}dist/${CLIENT}`);
  if (process.exitCode === 0) {
    copyPublicTypes();
    // setup.mjs compares the time of this file with the times of the sources.
    writeFileSync(`${ROOT}dist/.built`, '');
  }
}
